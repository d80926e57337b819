import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import { keyText } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import { eventAttempt } from '../../core/events/events.ts';
import type { Problems } from '../../core/events/problems.ts';
import { Backoff } from '../../core/loops/waiting.ts';

/** Short at first, because during a rolling deployment another process can already run the job. */
const firstDelayMs = 5000;
const longestDelayMs = 600_000;
/** How long after its due time a job that hasn't come back counts as resolved. */
const graceMs = 60_000;

interface UnknownWorkflowsParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly problems?: Problems | undefined;
}

/**
 * Postpones and reports the jobs whose stored steps or payload don't fit the deployed definition, as after a rollback.
 * Failing them would run the compensation of healthy workflows.
 */
export class UnknownWorkflows {
  readonly #parts: UnknownWorkflowsParts;
  readonly #jobs = new Map<string, { readonly backoff: Backoff; readonly expiry: NodeJS.Timeout }>();

  constructor(parts: UnknownWorkflowsParts) {
    this.#parts = parts;
  }

  /** @returns when to try the job again */
  postpone(attempt: Attempt, error: unknown): Micros {
    const { clock, logger, problems } = this.#parts;
    const key = keyText(attempt);
    const known = this.#jobs.get(key);
    const backoff = known?.backoff ?? new Backoff(firstDelayMs, longestDelayMs);
    const delayMs = backoff.next();

    clearTimeout(known?.expiry);
    this.#jobs.set(key, { backoff, expiry: setTimeout(() => this.#forget(key), delayMs + graceMs).unref() });
    problems?.report(
      'workflow_unknown',
      "Workflows are waiting, because their stored steps or payloads don't fit the deployed code. The log names them.",
    );
    if (known === undefined) {
      logger.error(
        { event: 'workflow_unknown', ...eventAttempt(attempt), error },
        "a workflow doesn't fit the deployed definition; it waits without using attempts, until code that knows it is deployed",
      );
    }

    return clock.now() + microsOfMs(delayMs);
  }

  #forget(key: string): void {
    this.#jobs.delete(key);
    if (this.#jobs.size === 0) this.#parts.problems?.clear('workflow_unknown');
  }
}
