import type { Logger } from '../../core/basics/logger.ts';
import { attemptFields } from '../../core/events/events.ts';
import type { SteppedAttempt } from './step-parts.ts';

const blockedAfterMs = 60_000;

/** Reports steps that may wait for each other. It only warns, because a slow callback looks the same as a deadlock. */
export class BlockedSteps {
  readonly #run: SteppedAttempt;
  readonly #logger: Logger;
  readonly #suspects: () => string[] | null;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  /** @param suspects returns the names of the running steps, or null if nothing waits for a step or branch */
  constructor(run: SteppedAttempt, logger: Logger, suspects: () => string[] | null) {
    this.#run = run;
    this.#logger = logger;
    this.#suspects = suspects;
  }

  /** Call when steps or branches overlap. Sequential steps need no timer. */
  start(): void {
    // Jest's legacy fake timers have no `refresh()`.
    clearTimeout(this.#timer);
    if (!this.#isStopped) this.#timer = setTimeout(() => this.#warn(), blockedAfterMs).unref();
  }

  /** Call when a step, page or branch begins or ends. */
  progressed(): void {
    if (this.#timer !== undefined) this.start();
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #warn(): void {
    const steps = this.#suspects();
    if (steps === null || this.#run.isOver) return;

    this.stop();
    this.#logger.warn(
      { event: 'steps_blocked', ...attemptFields(this.#run.attempt), steps },
      'parallel steps have made no progress for a minute, and may be waiting for each other; await steps only outside ' +
        'the callbacks of other steps, let no branch wait for another, and give the job a `timeout`',
    );
  }
}
