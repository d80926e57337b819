import type { Instant } from '../../../core/input/instant.ts';
import { microsOf } from '../../../core/basics/clock.ts';
import type { JobFilter, JobOrder, SearchPosition } from '../../../core/contracts/job-queries.ts';
import { scopeHash } from '../../../core/job/option-checks.ts';
import { finishedStates, isFinished, jobStates, type JobState } from '../../../core/job/states.ts';
import { oneOf } from '../conditions.ts';
import { list, Raw, sql, type Statement } from '../statement.ts';
import { unionAll } from '../syntax.ts';
import type { Numeric } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { hasOnly } from './filters.ts';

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
type ScannedRange = Pick<IndexRange, 'index' | 'where' | 'isNewestFirst'> & {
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
    ...(filter.subject !== undefined ? [[ofSubject(filter, filter.subject)]] : []),
    ...(scope !== undefined && recurringId !== undefined ? [[ofRecurringJob(filter, scope, recurringId)]] : []),
    ...(scope !== undefined ? [[ofScope(filter, scope)]] : []),
    states === undefined && hasCreated
      ? [byCreation(filter)]
      : [...new Set(states ?? jobStates)].map(state => ofState(filter, state)),
  ];
}

/** No other index has this order, so the planner doesn't read the whole scope through the primary key instead. */
export function ofSubject(filter: JobFilter, subject: string): IndexRange {
  const { scope, states = jobStates } = filter;

  return {
    index: 'durable_job_subject',
    where: sql`
      subject = ${subject} ${scope === undefined ? sql`` : sql`and scope_hash = ${scopeHash(scope)}`}
      ${states.some(isFinished) ? sql`` : sql`and finished_at is null`}
    `,
    order: 'scope_hash, finished_at',
    isExact: hasOnly(filter, ['scope', 'subject']),
  };
}

function ofRecurringJob(filter: JobFilter, scope: string, recurringId: string): IndexRange {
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

function between(from: Instant | undefined, before: Instant | undefined): Statement {
  const [first, last] = [from && microsOf(from), before && microsOf(before) - 1];
  return sql`between ${first ?? 0} and ${last ?? Number.MAX_SAFE_INTEGER}`;
}

/** A limit higher than any real number of lanes (combinations of queue, name, version and priority). */
export const allLanes = 1_000_000;

/** Every sort order ends with the primary key, so that it is total. */
export const orders: Readonly<Record<JobOrder, Raw>> = {
  created: new Raw('created_at desc, scope_hash desc, id desc'),
  oldest: new Raw('created_at, scope_hash, id'),
  ended: new Raw('finished_at desc, scope_hash desc, id desc'),
  due: new Raw('next_run_at, created_at, scope_hash, id'),
};

export const byCreationTime = { created: new Raw('created_at desc'), oldest: new Raw('created_at') };

/** The keyset pagination condition for the rows after a cursor; begins with `and`. */
export function afterCursor(order: JobOrder, after: SearchPosition | null): Statement {
  if (after === null) {
    return sql``;
  }
  const { at, createdAt, scopeHash, id } = after;

  switch (order) {
    case 'created':
      return sql`and (created_at, scope_hash, id) < (${at}, ${scopeHash}, ${id})`;
    case 'oldest':
      return sql`and (created_at, scope_hash, id) > (${at}, ${scopeHash}, ${id})`;
    case 'ended':
      return sql`and (finished_at, scope_hash, id) < (${at}, ${scopeHash}, ${id})`;
    case 'due':
      return sql`and (next_run_at, created_at, scope_hash, id) > (${at}, ${createdAt}, ${scopeHash}, ${id})`;
  }
}

/**
 * Index ranges that together cover all matches of a filter, but not in the requested sort order. If they hold few jobs,
 * it pays to read and sort them all.
 */
export type SmallSet = readonly ScannedRange[];

/**
 * The alternative `SmallSet`s for a filter: by scope and id, by recurring job, and by state. They may not be small.
 *
 * @param scopes the hashes of all scopes, if there are at most 500 and the filter restricts the ids
 * @param begins a range condition for the id prefix; null if the database has none
 */
export function smallSetsFor(
  filter: JobFilter,
  order: JobOrder,
  { scopes, begins }: { readonly scopes: readonly string[] | null; readonly begins: Statement | null },
): SmallSet[] {
  const { scope, recurringId, states } = filter;
  const ofScopes = scope === undefined ? scopes : [scopeHash(scope)];

  return [
    ofScopes === null ? null : ofKeys(filter, ofScopes, begins),
    scope === undefined || recurringId === undefined ? null : [ofRecurringJob(filter, scope, recurringId)],
    (order === 'created' || order === 'oldest') && states !== undefined && states.length > 0
      ? [...new Set(states)].map(state => ofState(filter, state))
      : null,
  ].filter(set => set !== null);
}

/** Counts the jobs of each set up to `upTo`, as the columns `set_0`, `set_1`, … */
export function countSets(t: Tables, sets: readonly SmallSet[], upTo: number) {
  const counts = sets.map((set, index) => {
    return sql`(select count(*) from (${jobsOfSet(t, set, '1 as one', upTo)}) as few) as ${new Raw(`set_${index}`)}`;
  });

  return sql<Record<`set_${number}`, Numeric>>`select ${counts.reduce((before, count) => sql`${before}, ${count}`)}`;
}

/** Selects `columns` of at most `limit` jobs from each range of the set. */
export function jobsOfSet(t: Tables, set: SmallSet, columns: string, limit: number): Statement {
  return unionAll(
    set.map(range => {
      return sql`select * from (select ${new Raw(columns)} ${fromRange(t, range)} limit ${t.syntax.limit(limit)}) as part`;
    }),
  );
}

function ofKeys({ ids }: JobFilter, scopes: readonly string[], begins: Statement | null): SmallSet | null {
  if (scopes.length === 0 || ids?.length === 0) {
    return null;
  }
  const where = sql`scope_hash in (${list(scopes)})`;

  return ids === undefined
    ? [{ index: 'primary', where: begins === null ? where : sql`${where} and ${begins}`, order: 'scope_hash, id' }]
    : [{ index: 'primary', where: sql`${where} and id in (${list(ids)})`, order: null }];
}
