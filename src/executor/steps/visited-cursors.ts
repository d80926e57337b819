import { createHash } from 'node:crypto';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import type { Checkpoint } from '../../core/job/steps.ts';

/** Bounds the memory of an iteration, and so the length of the cycles that are found. */
const maxCursors = 100_000;

/** Detects a cycle in the cursors of an iteration. */
export class VisitedCursors {
  readonly #digests = new Set<string>();

  /** @throws PermanentError, because each retry would commit pages again, and so renew the job's attempts forever */
  visit({ name, value }: Checkpoint): void {
    const digest = createHash('sha256').update(String(value)).digest('binary');
    if (this.#digests.has(digest)) {
      throw new PermanentError(
        `A page of "${name}" returned the cursor of an earlier page, so the iteration would never end. Return a new ` +
          'cursor each time, and undefined after the last page.',
      );
    }

    if (this.#digests.size === maxCursors) this.#digests.clear();
    this.#digests.add(digest);
  }
}
