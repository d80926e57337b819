import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import { finishedStates, isFinished, jobStates, type JobState } from '../../../core/job/states.ts';
import { microsOf } from '../../../core/basics/time.ts';
import { hasOnly } from './matching.ts';
import { oneOf } from '../one-of.ts';
import { list, Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** A range of one index of the job table, which a count or a search scans for the jobs that match a filter. */
export interface IndexRange {
  /** The index of a database that must be told. Without partial indexes, `durable_job_claim` has all unfinished jobs. */
  readonly index: string;
  readonly where: Statement;
  /** The columns of the index. Without an `order by`, the planner might scan the table. */
  readonly order: string;
  /** Whether `order` makes the scan start at the newest job. Otherwise it only selects the index. */
  readonly isNewestFirst?: true;
  /** Whether every job in the range matches the filter. */
  readonly isExact: boolean;
  /**
   * Whether the filter selects queued jobs by nothing but queue and name. They can then be counted per lane (the queued
   * jobs with one queue, name, version and priority).
   */
  readonly hasLanes?: boolean;
}

/** One index range. `order` is null if the condition is so selective that the planner picks the index anyway. */
export type ScannedRange = Pick<IndexRange, 'index' | 'where' | 'isNewestFirst'> & {
  readonly order: string | null;
  /** A table and a join operator, which precede the job table. */
  readonly joinedTo?: Statement;
};

/** The clauses from `from` to `order by` of a query that scans the range. */
export function fromRange({ job, syntax }: Tables, range: ScannedRange): Statement {
  const { index, where, order, isNewestFirst, joinedTo = sql`` } = range;
  const inOrder = order === null ? sql`` : isNewestFirst ? new Raw(`order by ${order}`) : syntax.inIndexOrder(order);

  return sql`from ${joinedTo} ${job} ${syntax.useIndex(index)} where ${where} ${inOrder}`;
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
    index: 'durable_job_recurring',
    where: sql`scope_hash = ${scopeHash(scope)} and recurring_id = ${recurringId}`,
    order: 'created_at desc',
    isNewestFirst: true,
    isExact: hasOnly(filter, ['scope', 'recurringId']),
  };
}

export function ofScope(filter: JobFilter, scope: string): IndexRange {
  return {
    index: 'primary',
    where: sql`scope_hash = ${scopeHash(scope)} ${oneOf(sql`id`, filter.ids)}`,
    order: 'scope_hash, id',
    isExact: hasOnly(filter, ['scope', 'ids']),
  };
}

function byCreation(filter: JobFilter): IndexRange {
  return {
    index: 'durable_job_listing',
    where: sql`created_at ${between(filter.createdFrom, filter.createdBefore)}`,
    order: 'created_at desc',
    isNewestFirst: true,
    isExact: hasOnly(filter, ['createdFrom', 'createdBefore']),
  };
}

/** The state is a literal: with a bound parameter, the planner couldn't use the partial indexes. */
export function ofState(filter: JobFilter, state: JobState): IndexRange {
  const isIn = new Raw(`state = '${state}'`);

  if (isFinished(state)) {
    return {
      index: 'durable_job_finished',
      where: sql`${isIn} and finished_at is not null and finished_at ${between(filter.finishedFrom, filter.finishedBefore)}`,
      order: 'finished_at desc',
      isNewestFirst: true,
      isExact: hasOnly(filter, ['states', 'finishedFrom', 'finishedBefore']),
    };
  }

  if (state === 'running' && filter.queues !== undefined && filter.queues.length > 0) {
    return {
      index: 'durable_job_claim',
      where: sql`${isIn} and queue in (${list(filter.queues)})`,
      order: activeOrders.running,
      isExact: hasOnly(filter, ['states', 'queues']),
    };
  }

  return {
    index: 'durable_job_claim',
    where: sql`${isIn}`,
    order: activeOrders[state as keyof typeof activeOrders],
    isExact: hasOnly(filter, ['states']),
    hasLanes: state === 'queued' && hasOnly(filter, ['states', 'queues', 'names']),
  };
}

/** The leading columns of the indexes `durable_job_awaiting`, `durable_job_claim` and `durable_job_running`. */
const activeOrders = {
  awaiting: 'scope_hash, id',
  queued: 'queue, name, version, priority desc',
  running: 'queue',
} satisfies Partial<Record<JobState, string>>;

function between(from: Date | undefined, before: Date | undefined): Statement {
  const [first, last] = [from && microsOf(from), before && microsOf(before) - 1];
  return sql`between ${first ?? 0} and ${last ?? Number.MAX_SAFE_INTEGER}`;
}
