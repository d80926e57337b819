import type { ResolvedExecutorOptions } from '../../core/attempts/executor-options.ts';
import { microsOfMs, msBetween, type Clock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { RecurringStore } from '../../core/contracts/recurring-store.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { IdempotencyStore } from '../../core/contracts/idempotency-store.ts';
import type { ExecutorLoop } from '../../core/events/events.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { Problems } from '../../core/events/problems.ts';
import type { AttemptStatistics } from './attempt-statistics.ts';
import { ClockCheck } from './clock-check.ts';
import { DeclaredSchedules, pruneUndeclared, ScheduleRepair } from './declared-schedules.ts';
import type { LeaseKeeper } from './lease.ts';
import { Maintenance, type MaintenancePart, type TaskProgress } from './maintenance.ts';
import { MemberSweep, MergeSweep, resolveAwaiting, turnsPerSweep } from './sweeps.ts';
import { AuxiliaryPruner, Pruner, type AuxiliaryPrunerParts } from './pruner.ts';
import { recoverLapsed } from './recovery.ts';
import { ScheduleRefresh, type ScheduleRefreshParts } from './schedule-refresh.ts';
import { Scheduler } from './scheduler.ts';
import type { UnknownAttempts } from './unknown-attempts.ts';
import { UnservedWarning } from './unserved-warning.ts';

/** Added to the wait for another executor's lease to expire, because timers may fire early. */
const lapseSlackMs = 50;

interface BackgroundTasksParts {
  readonly store: Store;
  readonly recurring: RecurringStore;
  readonly idempotency: IdempotencyStore;
  readonly options: ResolvedExecutorOptions;
  readonly lease: Pick<LeaseKeeper, 'isOverdue' | 'executorId'>;
  readonly handlers: ScheduleRefreshParts['handlers'] & AuxiliaryPrunerParts['handlers'];
  readonly unknown: Pick<UnknownAttempts, 'poll'>;
  readonly statistics: Pick<AttemptStatistics, 'flushIfDue'>;
  readonly clock: Clock;
  readonly events: EventStream;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  readonly logger: Logger;
}

/**
 * An executor's periodic work: tasks that any executor may do for all (recovery, pruning, firing recurring jobs), and
 * its own, such as writing its statistics.
 *
 * Every executor therefore reads jobs that it doesn't run:
 *
 * - Crash recovery reads each running job, twice at the start and in each maintenance run. A job's executor may have
 *   stopped or been deleted, which no expired lease shows.
 * - A lease renewal checks the executor's jobs for cancel requests. No index begins with the executor, so it may read
 *   each running job, twice if the executor is busy.
 * - Pruning of executors may read each running job every ten minutes, because an executor's row stays while it holds a
 *   job.
 * - `resolveAwaiting` reads each `awaiting` job and its parents, because a crash just after a parent has finished
 *   leaves no other trace.
 * - The warning `jobs_unserved` counts up to 10,000 due and 10,000 delayed jobs per lane.
 *
 * On PostgreSQL, crash recovery and `resolveAwaiting` also run whenever the connection for notifications opens.
 */
export class BackgroundTasks {
  readonly clockCheck: ClockCheck;
  readonly scheduleRepair: ScheduleRepair;
  readonly unserved: UnservedWarning;
  readonly scheduler: Scheduler;
  readonly maintenance: Maintenance;
  readonly #refresh: ScheduleRefresh;
  readonly #parts: BackgroundTasksParts;
  readonly #stopping: AbortSignal;

  constructor(parts: BackgroundTasksParts, stopping: AbortSignal) {
    const { leaseMs, clockSkewMs, maintenanceIntervalMs } = parts.options;
    this.#parts = parts;
    this.#stopping = stopping;
    this.clockCheck = new ClockCheck({ ...parts, leaseMs });
    this.scheduleRepair = new ScheduleRepair({ ...parts, clockSkewMs });
    this.unserved = new UnservedWarning({ ...parts, graceMs: maintenanceIntervalMs / 3 });
    const declared = new DeclaredSchedules(parts.handlers.schedules, parts);
    this.#refresh = new ScheduleRefresh(parts);
    this.scheduler = new Scheduler({
      ...parts,
      store: parts.recurring,
      declared,
      templateOf: this.#refresh.templateOf,
      intervalMs: 2 * maintenanceIntervalMs,
    });
    this.maintenance = new Maintenance(this.#steps(), maintenanceIntervalMs, parts.events, parts.problems);
  }

  /** Resolves once `stopping` is aborted and both loops have ended. Never rejects. */
  async run(): Promise<void> {
    await Promise.all([this.maintenance.run(this.#stopping), this.scheduler.run(this.#stopping)]);
  }

  /** Instead of `run()`: runs the tasks that due jobs may depend on, and fires the due recurring jobs. Never rejects. */
  async catchUp(): Promise<void> {
    await this.maintenance.runOnce(name => !canWait(name), this.#stopping);
    await this.scheduler.fireOnce(this.#stopping);
  }

  /**
   * Instead of `run()`: prunes and refreshes schedules once. If the executor is stopping, it still prunes one batch of each kind, because runs
   * that always end by their timeout would otherwise never prune. Never rejects.
   */
  prune(): Promise<void> {
    return this.maintenance.runOnce(canWait, this.#stopping);
  }

  #steps(): MaintenancePart[] {
    const { store, options, unknown, statistics, handlers, events } = this.#parts;
    const pruning = { ...this.#parts, retention: options.retention, clockCheck: this.clockCheck };
    const [pruner, auxiliaryPruner] = [new Pruner(pruning), new AuxiliaryPruner(pruning)];
    const merges = new MergeSweep(store);
    const sweep = new MemberSweep({ jobs: store, events });
    const members: MaintenancePart = {
      name: 'cancel_members',
      every: 1,
      run: mayContinue => sweep.run(mayContinue),
    };

    return [
      { name: 'recover_lapsed', every: 1, run: () => this.#recoverLapsed(merges) },
      ...(options.leaseMs === null ? [{ name: 'reconcile', every: 1, run: () => unknown.poll() }] : []),
      { name: 'fire', every: 1, run: () => this.#maintainSchedules() },
      { name: 'resolve', every: turnsPerSweep, run: () => resolveAwaiting(store) },
      { name: 'recover_merges', every: 1, run: mayContinue => merges.run(mayContinue) },
      ...(handlers.hasSteps ? [members] : []),
      { name: 'prune', every: 1, run: mayContinue => this.#prune(pruner, mayContinue) },
      { name: 'prune_keys', every: 120, run: mayContinue => auxiliaryPruner.pruneKeys(mayContinue) },
      { name: 'prune_history', every: 240, run: mayContinue => auxiliaryPruner.pruneHistory(mayContinue) },
      { name: 'statistics', every: 1, run: () => statistics.flushIfDue() },
      { name: 'unserved', every: 1, run: () => this.unserved.run() },
      {
        name: 'refresh_schedules',
        every: 1,
        run: mayContinue => this.#refresh.run(mayContinue, this.scheduler.isEmpty),
      },
    ];
  }

  async #maintainSchedules(): Promise<void> {
    this.scheduler.redeclare();
    await this.scheduleRepair.run();
  }

  async #prune(pruner: Pruner, mayContinue: () => boolean): Promise<TaskProgress> {
    const progress = await pruner.run(mayContinue);
    await pruneUndeclared(this.scheduler.undeclared, { ...this.#parts, clockCheck: this.clockCheck });

    return progress;
  }

  /**
   * Recovers the jobs of executors whose lease has expired. If a lease that isn't being renewed expires before the next
   * run of the maintenance loop, moves that run forward to the expiry.
   */
  async #recoverLapsed(merges: MergeSweep): Promise<void> {
    const { store, options, lease, clock, events } = this.#parts;
    // After a blocked event loop this executor would declare itself dead, ahead of the renewal that saves its jobs.
    if (lease.isOverdue) {
      return;
    }

    await recoverLapsed(store, events, {
      // A lease that is being renewed always has more than the `lease` option left, so it ends beyond this horizon.
      horizon: clock.now() + microsOfMs(Math.min(options.maintenanceIntervalMs, options.leaseMs ?? 0)),
      onNextLapse: at => this.maintenance.runAgainWithin(msBetween(clock.now(), at) + lapseSlackMs),
      onLostMerge: () => merges.request(),
    });
  }
}

function canWait(name: ExecutorLoop): boolean {
  return name.startsWith('prune') || name === 'refresh_schedules';
}
