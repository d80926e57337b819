import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { DueLanes } from '../../core/contracts/claims.ts';
import type { ClaimAnswer } from '../../core/contracts/job-store.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { LoopHealth, type Problems } from '../../core/events/problems.ts';
import { nextTurn, retryUntilAborted } from '../../core/loops/waiting.ts';
import { PollWaiter, type PollWaiterParts, type Wait } from './poll-waiter.ts';

interface PollerParts extends ClaimPipelineParts, PollWaiterParts {
  /**
   * Ends attempts that the store lists for this executor but that it isn't running. Never called while a claim is in
   * flight.
   */
  readonly reconcile: (hasClaimFailed: boolean) => Promise<unknown>;
  /** Whether a `job.transactional()` is about to commit. */
  readonly isCommitting?: () => boolean;
  readonly events: Pick<EventStream, 'emit'>;
  readonly problems?: Pick<Problems, 'report' | 'clear'>;
}

/**
 * The claim loop. It runs one step at a time (reconcile, claim or wait), so `reconcile` never mistakes the attempts of
 * a claim in flight for ones that the executor isn't running.
 */
export class Poller {
  readonly #parts: PollerParts;
  readonly #health: LoopHealth;
  readonly #waiter: PollWaiter;
  readonly #reconciler: Reconciler;
  readonly #pipeline: ClaimPipeline;

  constructor(parts: PollerParts) {
    this.#parts = parts;
    this.#health = new LoopHealth('claim', parts.events, parts.problems);
    this.#waiter = new PollWaiter(parts);
    this.#reconciler = new Reconciler(parts.reconcile);
    this.#pipeline = new ClaimPipeline(parts, this.#waiter, this.#reconciler, this.#health);
  }

  /** Signals that jobs may be due in these lanes (queue + name + version + priority). */
  wake(lanes: DueLanes): void {
    this.#waiter.wake(lanes);
  }

  /** Schedules `reconcile`. Call it when the store lists an attempt for this executor that it isn't running. */
  requestReconcile(): void {
    this.#reconciler.request();
    this.#waiter.wakeForSlot();
    this.#waiter.wake('anywhere');
  }

  /** Call when a claim to fill a batch has failed. It may have been committed nevertheless. */
  fillFailed(error: unknown): void {
    this.#reconciler.claimFailed();
    this.#health.failed(error);
    this.requestReconcile();
  }

  /** An attempt of this executor has ended. */
  slotFreed(): void {
    this.#waiter.jobEndedHere();
  }

  /** `freeSlots` may have grown although no attempt has ended. */
  limitRaised(): void {
    this.#waiter.wakeForSlot();
  }

  /** A notification says that a job that counted against the concurrency limit of a queue or key has ended, in any process. */
  capacityFreed(): void {
    this.#waiter.jobEndedElsewhere();
  }

  /** Polls until `stopping` is aborted, then releases unstarted attempts, retrying until `deadline` is. Never rejects. */
  async run(stopping: AbortSignal, deadline: AbortSignal): Promise<void> {
    while (!stopping.aborted) {
      const slots = this.#parts.freeSlots();
      let wait: Wait | null;

      if (this.#reconciler.isPending) {
        wait = await this.#reconcile();
      } else if (slots > 0) {
        wait = this.#waitAfter(await this.#pipeline.run(slots, stopping, deadline));
      } else {
        wait = this.#waiter.afterNoSlot();
      }

      if (wait !== null) {
        await this.#waiter.wait(wait, stopping);
      }
      // Commits share a flush, so their replies arrive together. One claim then fills all their slots.
      if (this.#parts.freeSlots() > 0 && this.#parts.isCommitting?.()) await nextTurn();
    }

    this.#waiter.close();
    if (this.#reconciler.isPending) {
      await releaseBefore(deadline, () => this.#reconciler.run(), this.#parts.logger);
    }
  }

  async #reconcile(): Promise<Wait | null> {
    try {
      await this.#reconciler.run();
      // If another job may start, a claim follows, and its result decides whether the loop has recovered.
      if (this.#parts.freeSlots() <= 0) {
        this.#health.worked();
      }
      return null;
    } catch (error) {
      this.#health.failed(error);
      return this.#waiter.afterError();
    }
  }

  #waitAfter(result: PipelineResult): Wait | null {
    switch (result.kind) {
      case 'full':
      case 'stopped':
        return null;
      case 'partial':
        return this.#waiter.afterPartialClaim(result.lanes, result.answer);
      case 'failed':
        return this.#waiter.afterError();
    }
  }
}

interface ClaimPipelineParts {
  /** Resolves with null if claiming isn't allowed now; the claim loop is woken when it is allowed again. */
  readonly claim: (limit: number, lanes: DueLanes) => Promise<ClaimAnswer | null>;
  /** Starts the handler of a claimed attempt without waiting for it. */
  readonly begin: (attempt: Attempt) => void;
  /** Returns claimed attempts to the queue before their handlers have started. */
  readonly release: (attempts: readonly Attempt[]) => Promise<unknown>;
  /** How many more attempts may begin. */
  readonly freeSlots: () => number;
  readonly logger: Logger;
}

type ClaimResult =
  /** The claim reached its limit, so more jobs may be due. */
  | { readonly kind: 'full'; readonly answer: ClaimAnswer }
  /** The claim returned fewer jobs than its limit, possibly none. */
  | { readonly kind: 'partial'; readonly answer: ClaimAnswer; readonly lanes: DueLanes }
  /** The claim rejected. It may have been committed nevertheless. */
  | { readonly kind: 'failed' };

/** How a run of the pipeline ended: with the result of its last claim, or with the executor's shutdown. */
type PipelineResult = ClaimResult | { readonly kind: 'stopped' };

/** A larger claim is no cheaper per job and has a higher latency. */
const maxClaim = 500;
const nothing: ClaimAnswer = Object.freeze({ attempts: [], nextDueAt: null, isHeldBack: false });

/**
 * Claims one job per free slot (unit of the executor's `concurrency`), up to 500 at a time, and starts their handlers
 * immediately.
 */
class ClaimPipeline {
  readonly #parts: ClaimPipelineParts;
  readonly #waiter: PollWaiter;
  readonly #reconciler: Reconciler;
  readonly #health: LoopHealth;

  constructor(parts: ClaimPipelineParts, waiter: PollWaiter, reconciler: Reconciler, health: LoopHealth) {
    this.#parts = parts;
    this.#waiter = waiter;
    this.#reconciler = reconciler;
    this.#health = health;
  }

  /**
   * Claims up to `slots` jobs. While 500 more fit, their claim is in flight as the handlers start. Resolves
   * when no claim is in flight, and every claimed attempt has begun or, after `stopping`, has been released.
   */
  async run(slots: number, stopping: AbortSignal, deadline: AbortSignal): Promise<PipelineResult> {
    let inFlight = this.#send(slots);

    for (;;) {
      const result = await inFlight;
      if (result.kind === 'failed') {
        return result;
      }

      const { attempts } = result.answer;
      const next = result.kind === 'full' && !stopping.aborted ? this.#sendNext(attempts.length) : null;
      if (next !== null) {
        // Yield, so that the handlers started below don't delay sending the next claim.
        await nextTurn();
      }

      const isStopping = stopping.aborted;
      if (isStopping) {
        await releaseBefore(deadline, () => this.#parts.release(attempts), this.#parts.logger);
      } else {
        attempts.forEach(attempt => this.#parts.begin(attempt));
        // SQLite is synchronous: yield to the event loop so that timers can fire.
        await nextTurn();
      }

      if (next === null) {
        return isStopping ? { kind: 'stopped' } : result;
      }
      inFlight = next;
    }
  }

  /**
   * Sends the next claim early only if a full batch of 500 fits. A smaller one waits until the claimed attempts have
   * started, when many more slots may be free.
   */
  #sendNext(unbegun: number): Promise<ClaimResult> | null {
    const slots = this.#parts.freeSlots() - unbegun;
    return slots >= maxClaim && !this.#reconciler.isPending ? this.#send(slots) : null;
  }

  async #send(slots: number): Promise<ClaimResult> {
    const limit = Math.min(slots, maxClaim);
    const lanes = this.#waiter.takeLanes(limit);

    try {
      const answer = await this.#parts.claim(limit, lanes);
      if (answer === null) {
        // No query was sent, so this counts as neither a success nor a failure of the claim loop.
        return { kind: 'partial', answer: nothing, lanes };
      }
      this.#waiter.claimed(lanes, answer);
      this.#health.worked();
      if (answer.attempts.length < limit) {
        return { kind: 'partial', answer, lanes };
      }

      this.#waiter.backlogFound();
      return { kind: 'full', answer };
    } catch (error) {
      this.#reconciler.claimFailed();
      this.#waiter.claimFailed();
      this.#health.failed(error);

      return { kind: 'failed' };
    }
  }
}

/** Retries `release` until the shutdown deadline. Never rejects. */
async function releaseBefore(deadline: AbortSignal, release: () => Promise<unknown>, logger: Logger): Promise<void> {
  try {
    await retryUntilAborted(release, deadline);
  } catch (error) {
    logger.error(
      { event: 'release_failed', error },
      'could not release claimed jobs before shutdown; they stay running until they are recovered',
    );
  }
}

/**
 * Whether the store may list attempts for this executor that it isn't running.
 *
 * - `in_sync`: there is no sign of one, and no claim has ever failed.
 * - `unknown_attempt`: the store has listed one. No claim has ever failed, so the attempt has run and its stored
 *   outcome was lost, as in a database failover.
 * - `claim_in_doubt`: a claim has failed, and may have been committed nevertheless.
 * - `late_commit_possible`: reconciled after a failed claim. The state never returns to `in_sync`, because a claim
 *   whose connection broke may commit after the reconciliation.
 */
type State = 'in_sync' | 'unknown_attempt' | 'claim_in_doubt' | 'late_commit_possible';

const transitions: Readonly<Record<State, { readonly requested: State; readonly reconciled: State }>> = {
  in_sync: { requested: 'unknown_attempt', reconciled: 'in_sync' },
  unknown_attempt: { requested: 'unknown_attempt', reconciled: 'in_sync' },
  claim_in_doubt: { requested: 'claim_in_doubt', reconciled: 'late_commit_possible' },
  late_commit_possible: { requested: 'claim_in_doubt', reconciled: 'late_commit_possible' },
};

/**
 * Tracks when the executor must reconcile, that is, end the attempts that the store lists for it but that it isn't
 * running, and whether a failed claim may have left them.
 */
export class Reconciler {
  readonly #reconcile: (hasClaimFailed: boolean) => Promise<unknown>;
  #state: State = 'in_sync';

  constructor(reconcile: (hasClaimFailed: boolean) => Promise<unknown>) {
    this.#reconcile = reconcile;
  }

  /** While this is true, no new claim may be sent. */
  get isPending(): boolean {
    return this.#state === 'unknown_attempt' || this.#state === 'claim_in_doubt';
  }

  claimFailed(): void {
    this.#state = 'claim_in_doubt';
  }

  /** Sets `isPending`. Call it when the store lists a running attempt for this executor that has no handler here. */
  request(): void {
    this.#state = transitions[this.#state].requested;
  }

  /** Must not be called while a claim is in flight. If it rejects, the state doesn't change. */
  async run(): Promise<void> {
    await this.#reconcile(this.#state === 'claim_in_doubt' || this.#state === 'late_commit_possible');
    this.#state = transitions[this.#state].reconciled;
  }
}
