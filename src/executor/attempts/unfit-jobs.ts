import type { Outcome } from '../../core/attempts/settlement.ts';
import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import { loggableError } from '../../core/basics/error-text.ts';
import { keyText } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { Store } from '../../core/contracts/store.ts';
import { eventAttempt } from '../../core/events/events.ts';
import type { Problems } from '../../core/events/problems.ts';
import { payloadWaitOf, refusalText } from '../../core/attempts/refused-payload.ts';
import { expiryMessage, expiryOf } from '../../core/job/expiry.ts';
import { hasSteps } from '../../core/job/steps.ts';

/** Short at first, because during a rolling deployment another process can already run the job. */
const shortestDelay: Micros = 5_000_000;
const longestDelay: Micros = 600_000_000;
/** The least time between two tries that one executor schedules, so that a backlog leaves its slots to other jobs. */
const spacing: Micros = 50_000;
/** How long after its due time a job that hasn't come back counts as resolved. */
const graceMs = 60_000;
const logEvery = microsOfMs(60_000);

const problemTexts = {
  payload_refused: 'Jobs are waiting, because the deployed schema refuses their payloads.',
  workflow_unknown: "Workflows are waiting, because their stored steps or payloads don't fit the deployed code.",
};

type Code = keyof typeof problemTexts;

interface UnfitJobsParts {
  readonly store: Pick<Store, 'get'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly problems?: Problems | undefined;
}

interface Waiting {
  readonly since: Micros;
  readonly expiry: NodeJS.Timeout;
}

/**
 * Postpones and reports the jobs whose payload or stored steps don't fit the deployed definition, as during a rolling
 * deployment or after a rollback. Failing them would run the `onFailure` job or the compensation of healthy work.
 */
export class UnfitJobs {
  readonly #parts: UnfitJobsParts;
  readonly #waiting = { payload_refused: new Map<string, Waiting>(), workflow_unknown: new Map<string, Waiting>() };
  /** By name and version. */
  readonly #loggedAt = new Map<string, Micros>();
  #lastTurn: Micros = 0;

  constructor(parts: UnfitJobsParts) {
    this.#parts = parts;
  }

  /** The outcome of an attempt whose payload couldn't be parsed. Never rejects. */
  async refuse(attempt: Attempt, definition: object, error: unknown): Promise<Outcome & { kind: 'payload_invalid' }> {
    const invalid = { kind: 'payload_invalid', error } as const;
    // No release reads such a row, but a workflow that has begun must not compensate for it.
    if (isCorrupt(attempt) && !(hasSteps(definition) && attempt.attempt > 1)) return invalid;

    // Without the stored wait, a new one begins, which is safer than failing the job.
    const job = await this.#parts.store.get(attempt).catch(() => null);
    const now = this.#parts.clock.now();
    const wait = payloadWaitOf(job, attempt, definition, now);
    if (now >= wait.until) return invalid;

    const code = hasSteps(definition) ? 'workflow_unknown' : 'payload_refused';
    const nextRunAt = Math.min(this.postpone(code, attempt, error, wait.since), wait.until);
    return { ...invalid, wait: { nextRunAt, error: refusalText(error, wait) } };
  }

  /** The outcome of a job with `expiresAfter` whose refusals have moved it past its deadline, or null. Never rejects. */
  async expire(attempt: Attempt, definition: object): Promise<(Outcome & { kind: 'payload_invalid' }) | null> {
    const job = await this.#parts.store.get(attempt).catch(() => null);
    const isLate = attempt.startedAt > payloadWaitOf(job, attempt, definition, attempt.startedAt).expiresAt;

    return isLate ? { kind: 'payload_invalid', error: new Error(expiryMessage(expiryOf(definition)!)) } : null;
  }

  /**
   * The delay is a tenth of the wait so far. That gives a new process among many old ones about 50 chances in an hour.
   *
   * @param since when the wait began, if that is stored
   * @returns when to try the job again
   */
  postpone(code: Code, attempt: Attempt, error: unknown, since?: Micros): Micros {
    const { clock, problems } = this.#parts;
    const [waiting, key, now] = [this.#waiting[code], keyText(attempt), clock.now()];
    const known = waiting.get(key);
    since ??= known?.since ?? now;

    this.#lastTurn = Math.min(Math.max(this.#lastTurn + spacing, now), now + longestDelay);
    const delay = Math.min(Math.max((now - since) / 10, shortestDelay, this.#lastTurn - now), longestDelay);
    const delayMs = Math.round(delay / 1000);

    clearTimeout(known?.expiry);
    waiting.set(key, { since, expiry: setTimeout(() => this.#forget(code, key), delayMs + graceMs).unref() });
    problems?.report(code, `${problemTexts[code]} See the executor's log.`);
    if (known === undefined) this.#log(code, attempt, error, now);

    return now + microsOfMs(delayMs);
  }

  #log(event: Code, attempt: Attempt, error: unknown, now: Micros): void {
    const definition = `${attempt.name}\0${attempt.version}`;
    if (now < (this.#loggedAt.get(definition) ?? -Infinity) + logEvery) return;

    this.#loggedAt.set(definition, now);
    this.#parts.logger.error(
      { event, ...eventAttempt(attempt), error: loggableError(error) },
      "a job doesn't fit the deployed definition; it waits for another release, without using attempts. " +
        'At most one job of a definition is logged per minute',
    );
  }

  #forget(code: Code, key: string): void {
    this.#waiting[code].delete(key);
    if (this.#waiting[code].size === 0) this.#parts.problems?.clear(code);
  }
}

function isCorrupt({ unreadable, payload }: Attempt): boolean {
  try {
    JSON.parse(payload);
    return unreadable !== undefined;
  } catch {
    return true;
  }
}
