import type { ResolvedExecutorOptions } from '../../core/attempts/executor-options.ts';
import type { Clock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { IdempotencyStore } from '../../core/contracts/idempotency-store.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import type { AuditQueries } from '../../core/contracts/audit-queries.ts';
import type { StatisticsQueries } from '../../core/contracts/statistics-queries.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { Problems } from '../../core/events/problems.ts';
import type { ClockCheck } from './clock-check.ts';
import { Maintenance, type MaintenancePart } from './maintenance.ts';
import type { AttemptStatistics } from './attempt-statistics.ts';
import { pruneHistory } from './prune-history.ts';
import { pruneKeys } from './prune-keys.ts';
import { Pruner } from './pruner.ts';
import type { SchedulesAhead } from './schedules-ahead.ts';
import { recoverLapsed } from './recover-lapsed.ts';
import { resolveAwaiting, turnsPerSweep } from './resolve-awaiting.ts';
import type { UnservedWarning } from './unserved-warning.ts';

export interface MaintenanceParts {
  readonly store: JobStore & AuditQueries & StatisticsQueries;
  readonly idempotency: IdempotencyStore;
  readonly options: Pick<ResolvedExecutorOptions, 'retention' | 'maintenanceIntervalMs'>;
  readonly clockCheck: ClockCheck;
  readonly schedulesAhead: SchedulesAhead;
  readonly unserved: UnservedWarning;
  readonly statistics: AttemptStatistics;
  readonly clock: Clock;
  readonly events: EventStream;
  readonly problems: Pick<Problems, 'report' | 'clear'>;
  readonly logger: Logger;
}

/** What every executor does for all of them, and writes of itself, from time to time. */
export function maintenanceOf(parts: MaintenanceParts, stopping: AbortSignal): Maintenance {
  return new Maintenance(
    sharedWork(parts, stopping),
    parts.options.maintenanceIntervalMs,
    parts.events,
    parts.problems,
  );
}

function sharedWork(parts: MaintenanceParts, stopping: AbortSignal): MaintenancePart[] {
  const { store, idempotency, options, clockCheck, schedulesAhead, unserved, events, statistics } = parts;
  const { retention } = options;
  const pruner = new Pruner({ ...parts, retention, isClockRight: () => clockCheck.look() });

  return [
    { name: 'recover_lapsed', every: 1, run: () => recoverLapsed(store, events) },
    { name: 'fire', every: 1, run: () => schedulesAhead.putBack() },
    { name: 'resolve', every: turnsPerSweep, run: () => resolveAwaiting(store) },
    { name: 'prune', every: 1, run: () => pruner.run(stopping) },
    { name: 'prune_keys', every: 120, run: async () => clockCheck.isRight && pruneKeys(idempotency, stopping) },
    {
      name: 'prune_history',
      every: 240,
      run: async () => clockCheck.isRight && pruneHistory({ ...parts, retention }, stopping),
    },
    { name: 'statistics', every: 1, run: () => statistics.writeInTime() },
    { name: 'unserved', every: 1, run: () => unserved.run() },
  ];
}
