import type { Micros } from '../../core/basics/clock.ts';
import type { StoredAttempt } from './stored-attempt.ts';

/** An index of the attempts table: the start times of each limit key. */
export class KeyStarts {
  readonly #byKey = new Map<string, Map<string, Micros>>();

  of(limitKey: string): Micros[] {
    return [...(this.#byKey.get(limitKey)?.values() ?? [])];
  }

  index(before: StoredAttempt | undefined, after: StoredAttempt | undefined): void {
    if (before?.limitKey !== undefined) {
      const starts = this.#byKey.get(before.limitKey)!;
      starts.delete(before.token);
      if (starts.size === 0) {
        this.#byKey.delete(before.limitKey);
      }
    }

    if (after?.limitKey !== undefined) {
      const starts = this.#byKey.get(after.limitKey) ?? new Map<string, Micros>();
      this.#byKey.set(after.limitKey, starts.set(after.token, after.startedAt));
    }
  }
}
