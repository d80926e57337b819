import type { ResolvedRetention } from '../../core/attempts/executor-options.ts';
import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { SharedPrunePolicy, Store } from '../../core/contracts/store.ts';
import type { IdempotencyStore } from '../../core/contracts/idempotency-store.ts';
import { finishedStates, type FinishedState } from '../../core/job/states.ts';
import { PruneBatches } from '../../core/loops/prune-batches.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import type { ExecutorMetadata } from '../../core/rules/executor-metadata.ts';
import { sharedRetention, type RetentionMetadata } from './shared-retention.ts';
import type { ClockCheck, TrustedTime } from './clock-check.ts';
import type { TaskProgress } from './maintenance.ts';

/** After this many rows, pruning yields to the other maintenance tasks. */
const maxRowsPerRun = 20_000;
const pauseMs = 600_000;
/**
 * Rows of stopped executors, and of those whose lease expired, are kept so that operators can inspect the last few
 * days, and so that their retention outlasts a deployment or a weekend.
 */
const executorsKeptMs = 7 * 86_400_000;

interface PrunerParts {
  readonly store: Pick<Store, 'prune' | 'distinctExecutors'>;
  readonly retention: ResolvedRetention;
  readonly handlers?: { readonly metadata: RetentionMetadata };
  readonly clock: Clock;
  readonly logger: Logger;
  readonly clockCheck: Pick<ClockCheck, 'trustedTime'>;
}

/** Deletes jobs and executors past their retention. Runs every ten minutes, and until no backlog is left. */
export class Pruner {
  readonly #parts: PrunerParts;
  readonly #batches = new PruneBatches();
  #pausedUntil: Micros = 0;

  constructor(parts: PrunerParts) {
    this.#parts = parts;
  }

  async run(mayContinue: () => boolean): Promise<TaskProgress> {
    const { clock, clockCheck, logger } = this.#parts;
    // Checked between pruning runs too, so that a clock fault that suspends pruning is reported and cleared without
    // delay.
    const time = await clockCheck.trustedTime();
    const pauseLeft = this.#pausedUntil - clock.now();
    // A clock that was set back must not postpone pruning beyond the interval.
    if (time === null || (pauseLeft > 0 && pauseLeft <= microsOfMs(pauseMs))) {
      return 'postponed';
    }

    const policy = await this.#policyAt(time.at);
    const { jobs, executors, isDone } = await this.#prune(mayContinue, policy);
    if (isDone && time.isNow) {
      this.#pausedUntil = time.at + microsOfMs(pauseMs);
    }
    if (jobs + executors > 0) {
      logger.info({ event: 'pruned', jobs, executors }, 'pruned jobs and executors whose retention period had ended');
    }

    return isDone ? 'done' : 'backlog';
  }

  async #policyAt(now: Micros): Promise<Required<Omit<SharedPrunePolicy, 'limit'>>> {
    const { longest, exceptions, keptExecutors } = await readRetention(this.#parts, now);
    const cutoffs = finishedStates.map(state => [state, cutoffOf(longest[state], now)] as const);
    return {
      finishedBefore: Object.fromEntries(cutoffs) as Record<FinishedState, Micros | null>,
      exceptions: exceptions.map(({ ms, ...exception }) => ({ ...exception, before: cutoffOf(ms, now) })),
      executorsBefore: now - microsOfMs(executorsKeptMs),
      keptExecutors,
    };
  }

  async #prune(mayContinue: () => boolean, policy: Omit<SharedPrunePolicy, 'limit'>) {
    const { store } = this.#parts;
    const total = { jobs: 0, executors: 0, isDone: false };
    const prune = async (limit: number) => {
      const { jobs, executors, hasMore } = await store.prune({ ...policy, limit });
      total.jobs += jobs;
      total.executors += executors;

      return hasMore ? limit : Math.max(jobs, executors);
    };

    while (total.jobs + total.executors < maxRowsPerRun && mayContinue()) {
      if (!(await this.#batches.next(prune))) {
        return { ...total, isDone: true };
      }
      // SQLite is synchronous: yield to the event loop so that timers can fire.
      await nextTurn();
    }

    return total;
  }
}

async function readRetention({ store, retention, handlers }: Omit<PrunerParts, 'clock' | 'logger'>, now: Micros) {
  const own = { definitions: [], ...handlers?.metadata, retentionMs: retention };
  return sharedRetention(own, await store.distinctExecutors(now - microsOfMs(executorsKeptMs)));
}

function cutoffOf(keptMs: number, now: Micros): Micros | null {
  return keptMs === Infinity ? null : now - microsOfMs(keptMs);
}

const statisticsKeptMs = 7 * 86_400_000;

export interface AuxiliaryPrunerParts {
  readonly store: Store;
  readonly handlers: {
    readonly metadata: Pick<ExecutorMetadata, 'definitions' | 'limits'>;
    readonly hasSteps: boolean;
  };
  readonly idempotency: Pick<IdempotencyStore, 'pruneKeys'>;
  readonly retention: ResolvedRetention;
  readonly clockCheck: Pick<ClockCheck, 'trustedTime'>;
}

/** Prunes idempotency keys, unused limit keys, orphaned steps, statistics and the audit trail. */
export class AuxiliaryPruner {
  readonly #parts: AuxiliaryPrunerParts;
  readonly #keys = new PruneBatches();
  readonly #limitKeys = new PruneBatches();
  readonly #statistics = new PruneBatches();
  readonly #audit = new PruneBatches();
  readonly #steps = new PruneBatches();
  #lastLimitKey = '';
  #lastStep = '';

  constructor(parts: AuxiliaryPrunerParts) {
    this.#parts = parts;
  }

  /**
   * Prunes expired `job.once()` keys and unused limit keys. The store reads the clock itself, so the former stay until `ClockCheck` has
   * confirmed that the clock isn't ahead (`isNow`).
   */
  async pruneKeys(mayContinue: () => boolean): Promise<TaskProgress> {
    const { idempotency } = this.#parts;
    const ofOnce = await this.#prune(this.#keys, mayContinue, async ({ isNow }, limit) =>
      isNow ? idempotency.pruneKeys(limit) : 0,
    );
    const ofLimits = await this.#pruneLimitKeys(mayContinue);

    return ofOnce === 'done' ? ofLimits : ofOnce;
  }

  /** Prunes statistics after a week, the audit trail after its retention period, and the steps of deleted jobs. */
  async pruneHistory(mayContinue: () => boolean): Promise<TaskProgress> {
    const { store } = this.#parts;

    const ofStatistics = await this.#prune(this.#statistics, mayContinue, async ({ at }, limit) => {
      return store.pruneStatistics(at - microsOfMs(statisticsKeptMs), limit);
    });
    const ofAudit = await this.#prune(this.#audit, mayContinue, async ({ at }, limit) => {
      const before = cutoffOf((await readRetention(this.#parts, at)).longest.audit, at);
      return before === null ? 0 : store.pruneAudit(before, limit);
    });
    const ofSteps = await this.#pruneOrphanedSteps(mayContinue);

    return [ofStatistics, ofAudit].find(progress => progress !== 'done') ?? ofSteps;
  }

  /** Examines one page per run, so that the cost doesn't grow with the table. Such steps are rare. */
  async #pruneOrphanedSteps(mayContinue: () => boolean): Promise<TaskProgress> {
    const { store, handlers } = this.#parts;
    if (!handlers.hasSteps) {
      return 'done';
    }

    return this.#prune(this.#steps, mayContinue, async (_, limit) => {
      this.#lastStep = (await store.pruneOrphanedSteps(this.#lastStep, limit)) ?? '';
      return 0;
    });
  }

  /** Only executors with a `limit` create rows for keys, so the others needn't look for any. */
  async #pruneLimitKeys(mayContinue: () => boolean): Promise<TaskProgress> {
    const { store, handlers } = this.#parts;
    if (handlers.metadata.limits === undefined) {
      return 'done';
    }

    return this.#prune(this.#limitKeys, mayContinue, async (_, limit) => {
      this.#lastLimitKey = (await store.pruneLimitKeys(this.#lastLimitKey, limit)) ?? '';
      return this.#lastLimitKey === '' ? 0 : limit;
    });
  }

  async #prune(
    batches: PruneBatches,
    mayContinue: () => boolean,
    prune: (time: TrustedTime, limit: number) => Promise<number>,
  ): Promise<TaskProgress> {
    for (; mayContinue(); await nextTurn()) {
      const time = await this.#parts.clockCheck.trustedTime();
      if (time === null || !(await batches.next(limit => prune(time, limit)))) {
        return time?.isNow ? 'done' : 'postponed';
      }
    }

    return 'backlog';
  }
}
