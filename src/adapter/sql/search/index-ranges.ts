import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import { finishedStates, isFinished, jobStates, type JobState } from '../../../core/job/states.ts';
import { microsOf } from '../../../core/basics/time.ts';
import { hasOnly } from './matching.ts';
import { oneOf } from '../one-of.ts';
import { list, Raw, sql, type Statement } from '../statement.ts';

/** A range of one index of the job table, which a count or a search scans for the jobs that match a filter. */
export interface IndexRange {
  readonly where: Statement;
  /** The columns of the index. Without an `order by`, the planner might scan the table. */
  readonly order: Raw;
  /** Whether every job in the range matches the filter. */
  readonly isExact: boolean;
  /**
   * Whether the filter selects queued jobs by nothing but queue and name. They can then be counted per lane (the queued
   * jobs with one queue, name, version and priority).
   */
  readonly hasLanes?: boolean;
}

/**
 * The alternative access paths for a filter, most selective first. Each alternative is a list of index ranges that
 * together cover all matching jobs.
 */
export function accessPathsFor(filter: JobFilter): ReadonlyArray<readonly IndexRange[]> {
  const { scope, recurringId, createdFrom, createdBefore, finishedFrom, finishedBefore } = filter;
  const hasCreated = createdFrom !== undefined || createdBefore !== undefined;
  const hasFinished = finishedFrom !== undefined || finishedBefore !== undefined;
  const states = filter.states ?? (hasFinished ? finishedStates : undefined);

  return [
    ...(scope !== undefined && recurringId !== undefined ? [[ofRecurringJob(filter, scope, recurringId)]] : []),
    ...(scope !== undefined ? [[ofScope(filter, scope)]] : []),
    states === undefined && hasCreated
      ? [byCreation(filter)]
      : [...new Set(states ?? jobStates)].map(state => ofState(filter, state)),
  ];
}

export function ofRecurringJob(filter: JobFilter, scope: string, recurringId: string): IndexRange {
  return {
    where: sql`scope_hash = ${scopeHash(scope)} and recurring_id = ${recurringId}`,
    order: new Raw('scope_hash, recurring_id, created_at desc'),
    isExact: hasOnly(filter, ['scope', 'recurringId']),
  };
}

export function ofScope(filter: JobFilter, scope: string): IndexRange {
  return {
    where: sql`scope_hash = ${scopeHash(scope)} ${oneOf(sql`id`, filter.ids)}`,
    order: new Raw('scope_hash, id'),
    isExact: hasOnly(filter, ['scope', 'ids']),
  };
}

function byCreation(filter: JobFilter): IndexRange {
  return {
    where: sql`created_at ${between(filter.createdFrom, filter.createdBefore)}`,
    order: new Raw('created_at desc'),
    isExact: hasOnly(filter, ['createdFrom', 'createdBefore']),
  };
}

/** The state is a literal: with a bound parameter, the planner couldn't use the partial indexes. */
export function ofState(filter: JobFilter, state: JobState): IndexRange {
  const isIn = new Raw(`state = '${state}'`);

  if (isFinished(state)) {
    return {
      where: sql`${isIn} and finished_at is not null and finished_at ${between(filter.finishedFrom, filter.finishedBefore)}`,
      order: new Raw('state, finished_at desc'),
      isExact: hasOnly(filter, ['states', 'finishedFrom', 'finishedBefore']),
    };
  }

  if (state === 'running' && filter.queues !== undefined && filter.queues.length > 0) {
    return {
      where: sql`${isIn} and queue in (${list(filter.queues)})`,
      order: activeOrders.running,
      isExact: hasOnly(filter, ['states', 'queues']),
    };
  }

  return {
    where: sql`${isIn}`,
    order: activeOrders[state as keyof typeof activeOrders],
    isExact: hasOnly(filter, ['states']),
    hasLanes: state === 'queued' && hasOnly(filter, ['states', 'queues', 'names']),
  };
}

/** The leading columns of the indexes `durable_job_awaiting`, `durable_job_claim` and `durable_job_running`. */
const activeOrders = {
  awaiting: new Raw('scope_hash, id'),
  queued: new Raw('queue, name, version, priority desc'),
  running: new Raw('queue'),
} satisfies Partial<Record<JobState, Raw>>;

function between(from: Date | undefined, before: Date | undefined): Statement {
  const [first, last] = [from && microsOf(from), before && microsOf(before) - 1];
  return sql`between ${first ?? 0} and ${last ?? Number.MAX_SAFE_INTEGER}`;
}
