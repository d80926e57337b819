import type { ResolvedExecutorOptions } from '../core/attempts/executor-options.ts';
import type { Clock, Micros } from '../core/basics/clock.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { Attempt } from '../core/contracts/attempt.ts';
import type { DueLane, DueLanes } from '../core/contracts/claims.ts';
import type { ClaimAnswer, ClaimRequest, JobStore } from '../core/contracts/job-store.ts';
import type { ExhaustiveRequest } from '../core/contracts/store.ts';
import type { EventStream } from '../core/events/event-stream.ts';
import type { Problems } from '../core/events/problems.ts';
import { AbandonedHandlers } from './attempts/stuck-handlers.ts';
import type { HandlerList } from './attempts/handler-list.ts';
import { batchableOf, claimToFill, fittingSize } from './attempts/batches/batch-claims.ts';
import { CrashIsolation } from './claims/crash-isolation.ts';
import type { LateJobs } from './claims/late-jobs.ts';
import { QueueSlots } from './claims/slots.ts';
import type { LeaseKeeper } from './maintenance/lease.ts';
import { release } from './maintenance/recovery.ts';

interface ClaimerParts<Em> {
  readonly store: Pick<JobStore, 'claim' | 'release'>;
  readonly handlers: HandlerList<Em>;
  readonly options: Pick<ResolvedExecutorOptions, 'queues' | 'concurrency' | 'queueConcurrency'>;
  readonly lease: Pick<LeaseKeeper, 'executorId' | 'isHeld' | 'isLost'>;
  readonly late: Pick<LateJobs, 'mayHaveBacklog' | 'expirePage'>;
  /** Whether the executor has attempts whose outcomes aren't stored yet. */
  readonly isBusy: () => boolean;
  readonly runsUntilIdle: boolean;
  /** How many jobs like this one may share a slot. */
  readonly batchSizeOf: (attempt: Attempt) => number;
  readonly onFillFailed: (error: unknown) => void;
  /** Called when jobs that were excluded from claims become claimable again. */
  readonly wake: (lanes?: DueLanes) => void;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  readonly events: EventStream;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface BatchedAnswer extends ClaimAnswer {
  /** Those of the attempts that share slots, by slot. */
  readonly batches: readonly Attempt[][];
}

/** Decides which jobs an executor asks the store for. `Poller`, the claim loop, decides when, and how many. */
export class Claimer<Em> {
  readonly abandoned: AbandonedHandlers;
  readonly isolation: CrashIsolation;
  /** Null if the queues share the executor's slots. */
  readonly queueSlots: QueueSlots | null;
  readonly #parts: ClaimerParts<Em>;

  constructor(parts: ClaimerParts<Em>) {
    const { queueConcurrency } = parts.options;
    this.#parts = parts;
    this.queueSlots = queueConcurrency === undefined ? null : new QueueSlots(queueConcurrency, parts.wake);
    this.abandoned = new AbandonedHandlers({ ...parts, concurrency: parts.options.concurrency });
    this.isolation = new CrashIsolation({
      ...parts,
      claim: request => parts.store.claim(request),
      release: attempts => release(parts.store, attempts, parts.events),
    });
  }

  serves({ queue, ...definition }: Pick<DueLane, 'queue' | 'name' | 'version'>): boolean {
    const { handlers, options } = this.#parts;
    return handlers.has(definition) && (options.queues?.includes(queue) ?? true);
  }

  /** Resolves with null if the executor doesn't hold its lease, or the queues in question are full. */
  async claim(limit: number, lanes: DueLanes): Promise<ClaimAnswer | null> {
    if (this.#parts.late.mayHaveBacklog) {
      await this.#parts.late.expirePage();
    }
    if (!this.#parts.lease.isHeld) {
      return null;
    }

    const request = this.#request(limit, lanes);
    return this.queueSlots?.claim(request, narrowed => this.isolation.claim(narrowed)) ?? this.isolation.claim(request);
  }

  /** Like `claim`, but `limit` counts slots, each of which may get a whole batch. */
  async claimBatches(limit: number, lanes: DueLanes): Promise<BatchedAnswer | null> {
    const { lease, batchSizeOf } = this.#parts;
    const answer = await this.claim(limit, lanes);
    if (answer === null) {
      return null;
    }

    const { executorId } = lease;
    const attempts = [...answer.attempts];
    const batches: Attempt[][] = [];
    const spare: Attempt[] = [];
    for (const claimed of batchableOf(attempts, batchSizeOf)) {
      const first = claimed[0]!;
      const size = fittingSize(claimed, batchSizeOf(first));
      const mayHaveMore = answer.attempts.length === limit || this.queueSlots?.mayHaveMoreDue(first.queue);
      const more = mayHaveMore ? await this.#fill(claimed, size) : [];
      // An outage can delay that claim until another executor has recovered the jobs of the first.
      if (lease.isLost || lease.executorId !== executorId) return this.#giveUp(answer.attempts);
      attempts.push(...more);

      const unplaced = [...claimed, ...more];
      for (const attempt of claimed) {
        if (unplaced.length > 0) batches.push(unplaced.splice(0, size));
        else spare.push(attempt);
      }
    }
    spare.forEach(attempt => this.queueSlots?.freed(attempt));

    return { ...answer, attempts, batches };
  }

  /** When the next job of these queues that this executor can claim is due. */
  async nextDueAt(queues: readonly string[] | null): Promise<Micros | null> {
    return (await this.#parts.store.claim({ ...this.#request(0, 'anywhere'), queues })).nextDueAt;
  }

  /** Never rejects, because the jobs that are claimed already must begin. */
  #fill(claimed: readonly Attempt[], size: number): Promise<Attempt[]> {
    return claimToFill(this.#parts.store, this.#request(0, 'anywhere'), claimed, size).catch((error: unknown) => {
      this.#parts.onFillFailed(error);
      return [];
    });
  }

  /** Leaves claimed attempts to recovery. */
  #giveUp(attempts: readonly Attempt[]): null {
    for (const attempt of attempts) {
      this.queueSlots?.freed(attempt);
      this.isolation.ended(attempt);
    }
    return null;
  }

  #request(limit: number, lanes: DueLanes): ClaimRequest & ExhaustiveRequest {
    const { handlers, options, lease, runsUntilIdle, isBusy } = this.#parts;

    return {
      executorId: lease.executorId,
      definitions: this.abandoned.withoutSuspended(handlers.definitions),
      queues: options.queues,
      limit,
      ...(runsUntilIdle && !isBusy() && { isExhaustive: true }),
      ...(lanes !== 'anywhere' && { lanes: this.abandoned.withoutSuspended(lanes) }),
    };
  }
}
