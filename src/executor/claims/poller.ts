import type { DueLanes } from '../../core/contracts/claims.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { LoopHealth, type Problems } from '../../core/events/problems.ts';
import { ClaimPipeline, releaseBefore, type ClaimPipelineParts, type PipelineResult } from './claim-pipeline.ts';
import { PollWaiter, type PollWaiterParts, type Wait } from './poll-waiter.ts';
import { Reconciler } from './reconciler.ts';

export interface PollerParts extends ClaimPipelineParts, PollWaiterParts {
  /**
   * Ends attempts that the store lists for this executor but that it isn't running. Never called while a claim is in
   * flight.
   */
  readonly reconcile: (hasClaimFailed: boolean) => Promise<unknown>;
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
