import type { Logger } from '../../core/basics/logger.ts';
import { microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type { Attempt, RunningAttempt } from '../../core/contracts/attempt.ts';
import type { Store } from '../../core/contracts/store.ts';
import { isRecovered } from '../../core/rules/attempt-status.ts';
import { attemptFields } from '../../core/events/events.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { LeaseKeeper } from './lease.ts';
import { recover, release } from './recovery.ts';

/** How many fencing tokens of attempts whose handlers have begun are remembered. They take under 1 MB. */
const maxRemembered = 10_000;

interface UnknownAttemptsParts {
  readonly store: Pick<Store, 'running' | 'release' | 'recover' | 'attempts'>;
  readonly lease: Pick<LeaseKeeper, 'executorId' | 'isLost'>;
  /** Whether the attempt's handler is running, or its outcome is still to be written. */
  readonly knows: (token: string) => boolean;
  /** Requests a call of `reconcile()`. */
  readonly onFound: () => void;
  readonly limit: number;
  readonly events: EventStream;
  readonly logger: Logger;
}

/**
 * Ends attempts that the store lists as running for this executor although it isn't running them. There are two causes:
 *
 * - A claim was committed and its response was lost. The handler never began, so the attempt is released.
 * - A failover lost the outcome. The handler has run, so the attempt is recovered according to `onInterrupt`.
 *
 * Releasing an attempt of the second kind would run its job twice, so it takes proof that the handler never began.
 */
export class UnknownAttempts {
  readonly #parts: UnknownAttemptsParts;
  /** A ring buffer of the attempts whose handlers began most recently, as two arrays: tokens and start times. */
  readonly #begunTokens: string[] = [];
  readonly #begunTimes: Micros[] = [];
  #begunCount = 0;
  /** The latest start among the attempts that the ring buffer has dropped. */
  #forgottenUpTo: Micros | null = null;
  #suspects: ReadonlySet<string> = new Set();
  /** Tokens whose attempt row was deleted. The store can't end these attempts, which is reported once. */
  readonly #unrecoverable = new Set<string>();

  constructor(parts: UnknownAttemptsParts) {
    this.#parts = parts;
  }

  /**
   * Records the attempt as begun, so that it is never released. Call it for every attempt before its handler begins.
   */
  begin({ token, startedAt }: Attempt): void {
    const index = this.#begunCount++ % maxRemembered;
    const dropped = this.#begunTimes[index];
    if (dropped !== undefined) {
      this.#forgottenUpTo = Math.max(this.#forgottenUpTo ?? dropped, dropped);
    }
    this.#begunTokens[index] = token;
    this.#begunTimes[index] = startedAt;
  }

  /**
   * Checks the attempts that the store lists as running. A token must be unknown twice in a row, because a claim or
   * outcome write in flight can explain the first time.
   */
  observe(attempts: ReadonlyArray<{ readonly token: string }>): void {
    const unknown = attempts.map(({ token }) => token).filter(token => this.#isUnknown(token));
    if (unknown.some(token => this.#suspects.has(token))) {
      this.#parts.onFound();
    }
    this.#suspects = new Set(unknown);
  }

  /** Queries the running attempts for `observe()`, for an executor that has no lease and thus no renewals. */
  async poll(): Promise<void> {
    const { store, lease, limit } = this.#parts;
    if (this.#begunCount > 0) {
      this.observe(await store.running({ executorId: lease.executorId, limit }));
    }
  }

  /**
   * Must not be called while a claim is in flight, whose attempts would be unknown. An outcome write in flight is
   * harmless: its token stays known until it is committed, and the store refuses the token from then on.
   *
   * @param hasClaimFailed whether any claim of this executor may have been committed without a response
   */
  async reconcile(hasClaimFailed: boolean): Promise<void> {
    const { store, lease, limit, events } = this.#parts;
    const { executorId } = lease;
    const listed = await store.running({ executorId, limit, withStartedAt: true });
    const unknown = listed.filter(({ token }) => this.#isUnknown(token));
    // Attempts under a lost lease are recovered like those of any dead executor.
    if (unknown.length === 0 || lease.isLost || lease.executorId !== executorId) {
      return;
    }

    const unbegun = hasClaimFailed ? await this.#neverBegun(unknown) : new Set<RunningAttempt>();
    await release(store, [...unbegun], events);
    await this.#recover(unknown.filter(attempt => !unbegun.has(attempt)));
  }

  #isUnknown(token: string): boolean {
    return !this.#parts.knows(token) && !this.#unrecoverable.has(token);
  }

  async #neverBegun(attempts: readonly RunningAttempt[]): Promise<Set<RunningAttempt>> {
    const begun = new Set(this.#begunTokens);
    const unbegun = new Set<RunningAttempt>();

    for (const attempt of attempts) {
      if (!begun.has(attempt.token) && (await this.#isRecent(attempt))) {
        unbegun.add(attempt);
      }
    }
    return unbegun;
  }

  /** Whether the ring buffer would still have the attempt, had it begun. */
  async #isRecent(attempt: RunningAttempt): Promise<boolean> {
    return this.#forgottenUpTo === null || ((await this.#startOf(attempt)) ?? -Infinity) > this.#forgottenUpTo;
  }

  async #startOf({ scope, id, attempt, startedAt }: RunningAttempt): Promise<Micros | undefined> {
    if (startedAt !== undefined) {
      return startedAt;
    }

    const stored = (await this.#parts.store.attempts({ scope, id })).find(each => each.attempt === attempt);
    return stored && microsOfMs(stored.startedAt.getTime());
  }

  async #recover(attempts: readonly RunningAttempt[]): Promise<void> {
    const { store, events, logger } = this.#parts;
    const answers = await recover(store, attempts, 'lease_lapsed', events);

    for (const [index, attempt] of attempts.entries()) {
      if (answers[index] === 'attempt_missing') {
        this.#unrecoverable.add(attempt.token);
      } else if (isRecovered(answers[index])) {
        logger.warn(
          { event: 'outcome_lost', ...attemptFields(attempt) },
          'the database listed a finished attempt as running, as after a failover; the job was recovered according to `onInterrupt`',
        );
      }
    }
  }
}
