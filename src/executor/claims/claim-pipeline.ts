import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { DueLanes } from '../../core/contracts/claims.ts';
import type { ClaimAnswer } from '../../core/contracts/job-store.ts';
import type { LoopHealth } from '../../core/events/problems.ts';
import { nextTurn, retryUntilAborted } from '../../core/loops/waiting.ts';
import type { PollWaiter } from './poll-waiter.ts';
import type { Reconciler } from './reconciler.ts';

export interface ClaimPipelineParts {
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

export type ClaimResult =
  /** The claim reached its limit, so more jobs may be due. */
  | { readonly kind: 'full'; readonly answer: ClaimAnswer }
  /** The claim returned fewer jobs than its limit, possibly none. */
  | { readonly kind: 'partial'; readonly answer: ClaimAnswer; readonly lanes: DueLanes }
  /** The claim rejected. It may have been committed nevertheless. */
  | { readonly kind: 'failed' };

/** How a run of the pipeline ended: with the result of its last claim, or with the executor's shutdown. */
export type PipelineResult = ClaimResult | { readonly kind: 'stopped' };

/** A larger claim is no cheaper per job and has a higher latency. */
const maxClaim = 500;
const nothing: ClaimAnswer = Object.freeze({ attempts: [], nextDueAt: null, isHeldBack: false });

/**
 * Claims one job per free slot (unit of the executor's `concurrency`), up to 500 at a time, and starts their handlers
 * immediately.
 */
export class ClaimPipeline {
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
      if (answer.attempts.length !== limit) {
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
export async function releaseBefore(
  deadline: AbortSignal,
  release: () => Promise<unknown>,
  logger: Logger,
): Promise<void> {
  try {
    await retryUntilAborted(release, deadline);
  } catch (error) {
    logger.error(
      { event: 'release_failed', error },
      'could not release claimed jobs before shutdown; they stay running until they are recovered',
    );
  }
}
