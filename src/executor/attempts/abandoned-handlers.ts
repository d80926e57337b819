import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { Problems } from '../../core/events/problems.ts';

type Definition = Pick<Attempt, 'name' | 'version'>;

interface AbandonedHandlersParts {
  readonly concurrency: number;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  readonly logger: Logger;
  /** Called when the jobs of a definition (job name + version) may be claimed again. */
  readonly wake: () => void;
}

/**
 * Counts the handlers that are still running after the executor abandoned them, `abortGrace` after their timeout. Each
 * keeps its memory and sockets, so no jobs are claimed for a definition that reaches `#limit` (at least 100) until half
 * of them have ended. Other definitions keep running.
 */
export class AbandonedHandlers {
  readonly #parts: AbandonedHandlersParts;
  readonly #limit: number;
  readonly #counts = new Map<string, number>();
  readonly #suspended = new Set<string>();

  constructor(parts: AbandonedHandlersParts) {
    this.#parts = parts;
    this.#limit = Math.max(100, 10 * parts.concurrency);
  }

  withoutSuspended<T extends Definition>(all: readonly T[]): readonly T[] {
    return this.#suspended.size === 0 ? all : all.filter(each => !this.#suspended.has(labelOf(each)));
  }

  /** @param handler settles when the handler ends, which may be never */
  add(attempt: Attempt, handler: Promise<unknown>): void {
    const label = labelOf(attempt);
    const remove = () => this.#remove(label);
    handler.then(remove, remove);

    if (this.#count(label, 1) >= this.#limit && !this.#suspended.has(label)) {
      this.#suspended.add(label);
      this.#report();
      const { name, version } = attempt;
      this.#parts.logger.error(
        { event: 'definition_suspended', name, version, abandoned: this.#limit },
        'too many abandoned handlers of a definition are still running; this executor claims no more of its jobs until half have ended',
      );
    }
  }

  #remove(label: string): void {
    if (this.#count(label, -1) <= this.#limit / 2 && this.#suspended.delete(label)) {
      this.#report();
      this.#parts.wake();
    }
  }

  #count(label: string, change: number): number {
    const count = (this.#counts.get(label) ?? 0) + change;
    this.#counts.set(label, count);

    return count;
  }

  #report(): void {
    if (this.#suspended.size === 0) {
      return this.#parts.problems.clear('definition_suspended');
    }

    this.#parts.problems.report(
      'definition_suspended',
      `It claims no jobs of ${[...this.#suspended].join(', ')} because ${this.#limit} handlers ignored their timeout and have not ended. ` +
        'Pass `job.signal` to the call that hangs, and restart the process.',
    );
  }
}

function labelOf({ name, version }: Definition): string {
  return `${name}@${version}`;
}
