import { resultGraceMs } from '../../core/attempts/executor-options.ts';
import { microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type { RetentionException } from '../../core/contracts/store.ts';
import type { FinishedState } from '../../core/job/states.ts';
import { isParent } from './dependencies.ts';
import type { DependenciesBy, Prunable } from './dialect.ts';
import { list, sql, type Statement } from './statement.ts';
import { columnsOf, type TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

/**
 * Selects finished jobs to delete, except parents of awaiting jobs. Selection by state scans the index
 * `durable_job_finished` in order and stops at the limit.
 */
export function prunableJobs(t: Tables, prunable: Prunable, dependenciesBy: DependenciesBy) {
  const isNotNeeded = sql`not ${hasChild(t, dependenciesBy, sql`c.state = 'awaiting'`)}`;

  switch (prunable.of) {
    case 'state':
      return sql`
        select ${columnsOf('job', ['scope_hash', 'id', 'state'], 'j')}
        from ${t.job} j ${t.syntax.useIndex('durable_job_finished')}
        where j.state = ${prunable.state} and j.finished_at is not null and j.finished_at < ${prunable.before}
          ${prunable.from ? sql`and j.finished_at >= ${prunable.from}` : sql``} ${prunable.condition ?? sql``} and ${isNotNeeded}
        order by j.finished_at
        limit ${prunable.limit}
      `;
    case 'keys':
      // `cross join` and `is true` force key lookups. Without statistics, the plan would start from all jobs in the
      // state.
      return sql`
        select ${columnsOf('job', ['scope_hash', 'id', 'state'], 'j')}
        from (${t.syntax.rows(prunable.keys)}) as wanted
        cross join ${t.job} j ${t.syntax.useIndex('primary')}
        where j.scope_hash = wanted.column1 and j.id = wanted.column2
          and (j.state in (${list(prunable.states)}) and j.finished_at is not null) is true and ${isNotNeeded}
          ${prunable.condition ?? sql``}
      `;
  }
}

/**
 * An `and` condition that the job `j` has expired. With a plain `in`, PostgreSQL would expect few rows, and sort them all.
 *
 * @param otherwise the cutoff of the jobs that no exception names
 */
export function hasExpired(exceptions: readonly RetentionException[], otherwise: Micros | null): Statement {
  const named = [...new Set(exceptions.flatMap(({ names }) => names))];
  const cases = exceptions.reduce(
    (earlier, { names, from = 0, before }) =>
      sql`${earlier} when j.finished_at < ${before ?? 0} and j.finished_at >= ${from} and j.name in (${list(names)}) then 1`,
    sql`when j.finished_at < ${otherwise ?? 0} and j.name not in (${list(named)}) then 1`,
  );

  return sql`and (case ${cases} end) is not null`;
}

/** When the job after the first `limit` of a range finished; no row if the range ends before it. */
export function endOfPage(t: Tables, { state, from = 0, before, limit }: ExpiredPage) {
  return sql`
    select ${columnsOf('job', ['finished_at'])}
    from ${t.job} ${t.syntax.useIndex('durable_job_finished')}
    where state = ${state} and finished_at is not null and finished_at >= ${from} and finished_at < ${before}
    order by finished_at
    limit 1 offset ${limit}
  `;
}

/** An `and` condition on the job `j` that leaves out a result which a child may still read. */
export function unlessResultIsNeeded(t: Tables, dependenciesBy: DependenciesBy, now: Micros): Statement {
  return sql`and (j.result is null or not ${hasChild(t, dependenciesBy, mayReadResults(sql`c`, now))})`;
}

/** An `and` condition on the job `j` that leaves out a descendant which the retry of a failed job would bring back. */
export function unlessRetriedWithParent(t: Tables, dependenciesBy: DependenciesBy): Statement {
  return sql`and (case when j.failure_reason = 'cancelled_by_parent' and (
    select 1 ${dependenciesBy(t, 'job_id', { scopeHash: 'j.scope_hash', id: 'j.id' })} and (
      select p.state = 'failed' or p.failure_reason = 'cancelled_by_parent'
      from ${t.job} p where p.scope_hash = d.scope_hash and p.id = d.parent_id
    ) limit 1
  ) = 1 then null else 1 end) is not null`;
}

/** Whether the job with this alias is active, or may be retried within `resultGraceMs`. */
export function mayReadResults(job: Statement, now: Micros): Statement {
  const since = now - microsOfMs(resultGraceMs);
  return sql`(${job}.finished_at is null or (${job}.state <> 'succeeded' and ${job}.finished_at >= ${since}))`;
}

/** Whether a child `c` of the job `j` meets a condition. */
function hasChild(t: Tables, dependenciesBy: DependenciesBy, condition: Statement): Statement {
  // `offset 0` keeps this a lookup for each parent: as a join it may read all dependencies or all awaiting jobs.
  return sql`(${isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} and exists (
    select 1 ${dependenciesBy(t, 'parent_id', { scopeHash: 'j.scope_hash', id: 'j.id' })}
      and (select ${condition} from ${t.job} c where c.scope_hash = d.scope_hash and c.id = d.job_id)
    limit 1 offset 0
  ))`;
}

export type ExpiredRow = TableRow<'job', 'scope_hash' | 'id' | 'finished_at'>;

export interface ExpiredPage {
  readonly state: FinishedState;
  readonly from?: Micros;
  readonly before: Micros;
  readonly limit: number;
}

/**
 * A keyset page of the keys of jobs that finished in `state` before `before`, oldest first. Reads the index
 * `durable_job_finished`.
 */
export function expiredKeys(
  t: Tables,
  { state, from = 0, before, limit }: ExpiredPage,
  after: ExpiredRow | undefined,
): Statement<ExpiredRow> {
  const follows = (row: ExpiredRow) => {
    const at = Number(row.finished_at);
    return sql`and finished_at >= ${at} and (finished_at > ${at} or (scope_hash, id) > (${row.scope_hash}, ${row.id}))`;
  };

  return sql`
    select ${columnsOf('job', ['scope_hash', 'id', 'finished_at'])}
    from ${t.job} ${t.syntax.useIndex('durable_job_finished')}
    where state = ${state} and finished_at is not null and finished_at >= ${from} and finished_at < ${before}
      ${after ? follows(after) : sql``}
    order by finished_at, scope_hash, id
    limit ${limit}
  `;
}
