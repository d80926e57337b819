import type { ResolvedExecutorOptions } from '../core/attempts/executor-options.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { Micros } from '../core/basics/time.ts';
import type { DueLane, DueLanes } from '../core/contracts/due-lane.ts';
import type { ClaimAnswer, ClaimRequest, JobStore } from '../core/contracts/job-store.ts';
import type { Problems } from '../core/events/problems.ts';
import { AbandonedHandlers } from './attempts/abandoned-handlers.ts';
import type { HandlerList } from './attempts/handler-list.ts';
import type { LeaseKeeper } from './maintenance/lease-keeper.ts';

interface ClaimerParts<Em> {
  readonly store: Pick<JobStore, 'claim'>;
  readonly handlers: HandlerList<Em>;
  readonly options: Pick<ResolvedExecutorOptions, 'queues' | 'concurrency'>;
  readonly lease: Pick<LeaseKeeper, 'executorId' | 'isHeld'>;
  /** Called when a job that it didn't ask for may be claimed again. */
  readonly wake: () => void;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  readonly logger: Logger;
}

/** Decides which jobs an executor asks the store for. The poller decides when, and how many. */
export class Claimer<Em> {
  readonly abandoned: AbandonedHandlers;
  readonly #parts: ClaimerParts<Em>;

  constructor(parts: ClaimerParts<Em>) {
    this.#parts = parts;
    this.abandoned = new AbandonedHandlers({ ...parts, concurrency: parts.options.concurrency });
  }

  serves({ queue, ...definition }: Pick<DueLane, 'queue' | 'name' | 'version'>): boolean {
    const { handlers, options } = this.#parts;
    return handlers.has(definition) && (options.queues?.includes(queue) ?? true);
  }

  /** Null: the executor holds no lease. */
  async claim(limit: number, lanes: DueLanes): Promise<ClaimAnswer | null> {
    const { store, lease } = this.#parts;
    return lease.isHeld ? store.claim(this.#request(limit, lanes)) : null;
  }

  /** When the next job that it would claim is due. */
  async nextDueAt(): Promise<Micros | null> {
    return (await this.#parts.store.claim(this.#request(0, 'anywhere'))).nextDueAt;
  }

  #request(limit: number, lanes: DueLanes): ClaimRequest {
    const { handlers, options, lease } = this.#parts;

    return {
      executorId: lease.executorId,
      definitions: this.abandoned.withoutSuspended(handlers.definitions),
      queues: options.queues,
      limit,
      ...(lanes !== 'anywhere' && { lanes: this.abandoned.withoutSuspended(lanes) }),
    };
  }
}
