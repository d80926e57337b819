import { dateOf, type Micros } from '../../../core/basics/clock.ts';
import type { JobFilter, JobQueries } from '../../../core/contracts/job-queries.ts';
import type { SubjectFilter } from '../../../core/contracts/store.ts';
import type { FailureReason, JobState } from '../../../core/job/states.ts';
import { storedFailureOf } from '../../../core/job/stored-fields.ts';
import type { JobDetails } from '../../../core/job/snapshot.ts';
import { scopeHash } from '../../../core/job/option-checks.ts';
import { traceContextOf } from '../../../core/job/trace-context.ts';
import type { LaneKey, SqlDialect } from '../dialect.ts';
import { groupedError } from '../grouped-error.ts';
import { numberOrNull, snapshotColumns, toSnapshot, type SnapshotRow } from '../job-row.ts';
import { list, Raw, sql, type Selected, type Statement } from '../statement.ts';
import { isStepOf } from '../steps.ts';
import { unionAll } from '../syntax.ts';
import { columnsOf, type CountRow, type Flag, type Numeric, type TableRow, type TableRows } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { matching, type BatchLookups } from './filters.ts';
import { fromRange, jobsOfSet, ofSubject, orders, type IndexRange, type SmallSet } from './ranges.ts';
import type { SearchStatements, SoughtKey } from './search-statements.ts';

export function countJobs(t: Tables, filter: JobFilter, search: SearchStatements) {
  const group = columnsOf('job', ['queue', 'name', 'version', 'state']);

  return sql<Selected<typeof group> & CountRow>`
    select ${group}, count(*) as count
    ${fromMatching(t, filter, search)}
    group by ${group}
    order by ${group}
  `;
}

export function countJobsByReason(t: Tables, filter: JobFilter, search: SearchStatements) {
  return sql<{ failure_reason: FailureReason; count: Numeric }>`
    select ${columnsOf('job', ['failure_reason'])}, count(*) as count
    ${fromMatching(t, filter, search)} and failure_reason is not null
    group by failure_reason
    order by failure_reason
  `;
}

/** The jobs of a subject or a batch are read through their index, instead of testing every job of the scope. */
function fromMatching(t: Tables, filter: JobFilter, search: SearchStatements): Statement {
  if (filter.subject !== undefined) {
    const jobs = jobsOfSet(t, [ofSubject(filter, filter.subject)], '*', Number.MAX_SAFE_INTEGER);
    return sql`from (${jobs}) as of_subject where 1 = 1 ${matching(t, filter, search)}`;
  }

  const members = memberSetOf(t, search, filter);

  return members === null
    ? sql`from ${t.job} where 1 = 1 ${matching(t, filter, search)}`
    : sql`
        from (${jobsOfSet(t, members.jobs, '*', Number.MAX_SAFE_INTEGER)}) as members
        where 1 = 1 ${matching(t, { ...filter, batchOf: undefined }, search)}
      `;
}

/** @param lock see `readLatest` */
export function readIdsOfSubject(t: Tables, filter: SubjectFilter, dialect: SqlDialect, limit: number, lock: Raw) {
  const range = ofSubject(filter, filter.subject);
  const noFailureJobs = filter.names === undefined ? sql`and failure is null` : sql``;
  const mayReturn = sql`and (state <> 'cancelled' or failure_reason = 'cancelled_by_parent')`;
  const where = sql`${range.where} ${conditionOf(t, filter, dialect)} ${noFailureJobs} ${mayReturn}`;

  return sql`select ${columnsOf('job', ['id'])} ${fromRange(t, { ...range, where })} limit ${t.syntax.limit(limit)} ${lock}`;
}

/** The number of due jobs and the earliest due time per queue. Jobs scheduled for later aren't backlog. */
export function dueByQueue(t: Tables, now: Micros) {
  const group = columnsOf('job', ['queue']);

  return sql<Selected<typeof group> & { due: Numeric; first_due_at: Numeric }>`
    select ${group}, count(*) as due, min(next_run_at) as first_due_at
    from ${t.job}
    where state = 'queued' and next_run_at <= ${now}
    group by ${group}
  `;
}

/**
 * Lists executors with their numbers of running jobs. The jobs are counted in one pass: the index of running jobs
 * begins with the queue, so a count for each executor would scan all of it.
 */
export function readExecutors(t: Tables, options: Parameters<JobQueries['executors']>[0]) {
  const { onlyActive, skipsMetadata, skipsRunning } = options;
  const isCounted = skipsRunning ? sql`1 = 0` : sql`j.state = 'running'`;

  return sql<TableRows['executor'] & { running: Numeric }>`
    with held as ${t.syntax.materialized} (
      select j.executor_id, count(*) as running from ${t.job} j where ${isCounted} group by j.executor_id
    )
    select e.id, e.name, e.host, e.state, e.lease_until, e.started_at, coalesce(held.running, 0) as running,
      ${skipsMetadata ? sql`null` : sql`e.metadata`} as metadata
    from ${t.executor} e left join held on held.executor_id = e.id
    where ${!onlyActive} or e.state = 'active'
    order by e.started_at desc, e.id
  `;
}

/** The primary key, the sort columns, and the fields other than the error by which dead letters are grouped. */
const briefColumns = columnsOf('job', ['scope_hash', 'scope', 'id', 'name', 'version', 'state', 'failure_reason']).and(
  columnsOf('job', ['metadata', 'created_at', 'next_run_at', 'finished_at']),
);

export type BriefRow = Selected<typeof briefColumns> & TableRow<'job', 'last_error'> & { readonly job_count?: Numeric };

/**
 * Wraps the search queries to return a few columns of the first `listed` jobs that failed alike, and to count the others
 * in `job_count`. The last two jobs within a query's limit are never merged, because they mark the end of a page.
 */
export function briefSearch(search: SearchStatements, filter: JobFilter, listed: number): SearchStatements<BriefRow> {
  // The caller rechecks the metadata of each row.
  const texts = ['last_error', ...(filter.metadata === undefined ? [] : ['metadata'])];
  const digests = texts.map(name => search.digest(new Raw(name))).reduce((all, each) => sql`${all}, ${each}`);
  const columns = sql`${briefColumns}, ${groupedError('last_error')} as last_error`;
  const each = (found: Statement, order: Raw) =>
    sql<BriefRow>`select ${columns} from (${found}) as found order by ${order}`;
  const merged = (found: Statement, order: Raw, limit: number) => sql<BriefRow>`
    select ${briefColumns}, last_error, case when nth = ${listed} then total - nth + 1 else 1 end as job_count
    from (
      select placed.*, row_number() over alike as nth,
        count(*) over (alike rows between unbounded preceding and unbounded following) as total
      from (
        select ${columns}, row_number() over (order by ${order}) as place
        from (${found}) as found
      ) as placed
      window alike as (
        partition by ${digests}, case when place < ${limit - 1} then 0 else place end, name, version, state, failure_reason
        order by place
      )
    ) as counted
    where nth <= ${listed}
    order by place
  `;
  // A subject has few jobs, for which the sorts cost more than they save.
  const briefly = filter.subject === undefined ? merged : each;

  return {
    ...search,
    created: (t, part, order) => briefly(search.created(t, part, order), orders[order], part.limit),
    ended: (t, states, part) => briefly(search.ended(t, states, part), orders.ended, part.limit),
    due: async (run, t, part) => briefly(await search.due(run, t, part), orders.due, part.limit),
    readSmallSet: (t, set, order, part) => briefly(search.readSmallSet(t, set, order, part), order, part.limit),
  };
}

/** The first `limit` jobs of an index range. */
export interface RangeHead extends IndexRange {
  readonly limit: number;
}

type RangeCountRow = { readonly looked_at: Numeric; readonly matches: Numeric };

export type GroupRow = RangeCountRow & { readonly state: JobState; readonly is_later: Flag; readonly has_failed: Flag };

/**
 * One row per range, with its `position` in `ranges`. An exact range is counted in its index alone.
 *
 * @param matching conditions that begin with `and`
 */
export function countEachRange(t: Tables, ranges: readonly RangeHead[], matching: Statement) {
  return unionAll(
    ranges.map((range, index) => {
      const count = countInRange(t, range, range.isExact ? sql`` : matching, { offset: 0, limit: range.limit });
      return sql<
        RangeCountRow & { position: Numeric }
      >`select ${new Raw(String(index))} as position, looked_at, matches from (${count}) as of_range`;
    }),
  );
}

/**
 * Counts the jobs of the ranges (`looked_at`), and those that meet `matching` (`matches`), by state, by whether they
 * are due after `now`, and by whether they have failed. It reads their rows, because no index has `failure_count`.
 */
export function countGroups(t: Tables, ranges: readonly RangeHead[], matching: Statement, now: Micros) {
  const parts = ranges.map(range => {
    return sql`select * from (
      select state, next_run_at > ${now} as is_later, failure_count > 0 as has_failed, (1 = 1 ${matching}) as is_match
      ${fromRange(t, range)}
      limit ${t.syntax.limit(range.limit)}
    ) as part`;
  });

  return sql<GroupRow>`
    select state, is_later, has_failed, count(*) as looked_at, count(case when is_match then 1 end) as matches
    from (${unionAll(parts)}) as parts
    group by state, is_later, has_failed
  `;
}

/** The jobs of a lane that are due after `now`, earliest first. */
export function laterInLane({ queue, name, version, priority }: LaneKey, now: Micros): IndexRange {
  return {
    index: 'durable_job_claim',
    where: sql`
      queue = ${queue} and name = ${name} and version = ${version} and priority = ${priority} and state = 'queued'
      and next_run_at > ${now}
    `,
    order: 'next_run_at',
    isExact: false,
  };
}

/**
 * Counts the jobs in a slice of an index range (`looked_at`), and those that meet `matching` (`matches`).
 *
 * @param matching conditions that begin with `and`
 */
export function countInRange(
  t: Tables,
  range: IndexRange,
  matching: Statement,
  { offset, limit }: { readonly offset: number; readonly limit: number },
) {
  return sql<RangeCountRow>`
    select count(*) as looked_at, count(case when is_match then 1 end) as matches
    from (
      select (1 = 1 ${matching}) as is_match
      ${fromRange(t, range)}
      limit ${t.syntax.limit(limit)} offset ${offset}
    ) as part
  `;
}

/** The members of the batches of one job. */
interface MemberSet {
  readonly jobs: SmallSet;
  /** Selects their number as `total`, including those that were deleted. */
  readonly size: Statement<{ total: Numeric }>;
}

/** The filter `batchOf` as an access path. Null without a scope, within which ids are indexed. */
export function memberSetOf(t: Tables, lookups: BatchLookups, { scope, batchOf }: JobFilter): MemberSet | null {
  if (scope === undefined || batchOf === undefined) {
    return null;
  }

  const hash = scopeHash(scope);
  // By kind, because a condition on `batch_id` would offer the planner the index of all batches.
  const batches = sql`
    select s.scope_hash, s.batch_id, s.total from ${t.step} s where ${isStepOf(t, [hash, batchOf])} and s.kind = 'batch'
  `;

  return {
    jobs: [{ index: 'primary', order: null, ...lookups.membersOf(t, batches) }],
    size: sql<{ total: Numeric }>`select coalesce(sum(total), 0) as total from (${batches}) batches`,
  };
}

const smallDetails = [
  'trace_parent', 'trace_state', 'timeout_ms', 'retry_until', 'executor_id', 'keep', 'failure', 'copy_of', 'retry_policy',
] as const; // prettier-ignore
const detailColumns = columnsOf('job', ['payload', 'payload_override', 'result', ...smallDetails]);

export function readDetails(t: Tables, [scopeHash, id]: SoughtKey) {
  return sql`
    select ${snapshotColumns()}, ${detailColumns}
    from ${t.job}
    where scope_hash = ${scopeHash} and id = ${id}
  `;
}

/** Like `readDetails()`, without the result, and with an empty payload if the payloads exceed `maxBytes`. */
export function readPayloads(
  t: Tables,
  byteLength: SqlDialect['byteLength'],
  [scopeHash, id]: SoughtKey,
  maxBytes: number,
) {
  const fits = sql`${byteLength(sql`payload`)} + coalesce(${byteLength(sql`payload_override`)}, 0) <= ${maxBytes}`;

  return sql<SnapshotRow & Selected<typeof detailColumns>>`
    select ${snapshotColumns()}, ${columnsOf('job', smallDetails)}, null as result,
      case when ${fits} then payload else '' end as payload,
      case when ${fits} then payload_override end as payload_override
    from ${t.job}
    where scope_hash = ${scopeHash} and id = ${id}
  `;
}

export function toDetails(row: SnapshotRow & Selected<typeof detailColumns>): JobDetails {
  const retryUntil = numberOrNull(row.retry_until);
  const failure = storedFailureOf(row.failure);

  return Object.freeze({
    ...toSnapshot(row),
    payload: row.payload,
    repairedPayload: row.payload_override,
    ...(row.result !== null && { result: row.result }),
    trace: traceContextOf({ traceParent: row.trace_parent, traceState: row.trace_state }),
    timeoutMs: numberOrNull(row.timeout_ms),
    retryUntil: retryUntil === null ? null : dateOf(retryUntil),
    // With `keep: 'job'`, a succeeded job still has its `executor_id`.
    executorId: row.state === 'running' ? row.executor_id : null,
    ...(row.keep !== null && { keep: row.keep }),
    ...(failure !== null && { failure }),
    ...(row.copy_of !== null && { copyOf: row.copy_of }),
  });
}

/** Reads the parent ids of the given jobs of a scope, by primary key. */
export function dependenciesOf(t: Tables, scopeHash: string, ids: readonly string[]) {
  return sql`select ${columnsOf('dependency', ['job_id', 'parent_id'])} from ${t.dependency} where scope_hash = ${scopeHash} and job_id in (${list(ids)})`;
}

/** Reads the jobs with one of the ids in one of the scopes, by primary key. */
export function jobsWithId(t: Tables, scopes: readonly string[], ids: readonly string[]): Statement<SnapshotRow> {
  return sql`select ${snapshotColumns()} from ${t.job} where scope_hash in (${list(scopes)}) and id in (${list(ids)})`;
}

/**
 * The `onlyIf` filter, which a job must still match for an operator action to change it, as a condition that begins
 * with `and`; empty without a filter. `is true` hides its terms from the planner, which could otherwise scan a partial
 * index instead of looking up the keys.
 */
export function conditionOf(t: Tables, onlyIf: JobFilter | undefined, { search }: SqlDialect): Statement {
  return onlyIf === undefined ? sql`` : sql`and (1 = 1 ${matching(t, onlyIf, search)}) is true`;
}
