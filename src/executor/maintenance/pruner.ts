import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { ResolvedRetention } from '../../core/attempts/executor-options.ts';
import { finishedStates, type FinishedState } from '../../core/job/states.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { PruneBatches } from '../../core/loops/prune-batches.ts';
import type { ClockCheck } from './clock-check.ts';
import type { TaskProgress } from './maintenance.ts';

/** After this many rows, pruning yields to the other maintenance tasks. */
const maxRowsPerRun = 20_000;
const pauseMs = 600_000;
/**
 * Rows of stopped executors, and of those whose lease expired, are kept so that operators can inspect the last few
 * days.
 */
const executorsKeptMs = 7 * 86_400_000;

export interface PrunerParts {
  readonly store: Pick<JobStore, 'prune'>;
  readonly retention: ResolvedRetention;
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

    const { jobs, executors, isDone } = await this.#prune(mayContinue, time.at);
    if (isDone && time.isNow) {
      this.#pausedUntil = time.at + microsOfMs(pauseMs);
    }
    if (jobs + executors > 0) {
      logger.info({ event: 'pruned', jobs, executors }, 'pruned jobs and executors whose retention period had ended');
    }

    return isDone ? 'done' : 'backlog';
  }

  async #prune(mayContinue: () => boolean, now: Micros) {
    const { store, retention } = this.#parts;
    const policy = {
      finishedBefore: instantsBefore(retention, now),
      executorsBefore: now - microsOfMs(executorsKeptMs),
    };
    const total = { jobs: 0, executors: 0, isDone: false };
    const prune = async (limit: number) => {
      const { jobs, executors } = await store.prune({ ...policy, limit });
      total.jobs += jobs;
      total.executors += executors;

      return Math.max(jobs, executors);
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

function instantsBefore(retention: ResolvedRetention, now: Micros): Record<FinishedState, Micros | null> {
  const instants = finishedStates.map(state => {
    const keptMs = retention[state];
    return [state, keptMs === null ? null : now - microsOfMs(keptMs)] as const;
  });

  return Object.fromEntries(instants) as Record<FinishedState, Micros | null>;
}
