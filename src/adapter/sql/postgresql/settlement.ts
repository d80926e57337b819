import type { Micros } from '../../../core/basics/clock.ts';
import type { Keep } from '../../../core/job/option-checks.ts';
import { hasNoOtherRows, recordAttempts } from '../attempts.ts';
import { hasState } from '../conditions.ts';
import { isParent } from '../dependencies.ts';
import type { ResultRow, Successes } from '../dialect.ts';
import { prepared, preparedOnce, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { allowCommitIf } from './commit-check.ts';
import { inScope, keyLimit } from './locks.ts';

/** Comma-separated lists. */
type SettledRow = Record<'tokens' | 'parents' | 'dedupe_hashes', string | null>;

/**
 * Fast path that settles successful attempts: marks their jobs as succeeded, or deletes those with the retention option
 * `keep: 'nothing'`. The fencing token is checked. Jobs that have a cancel request, are locked, change meanwhile or are
 * no longer owned are left to the general path (`readJobs`, then `writeJobs`).
 *
 * Returns one row: the tokens of the settled attempts and of those whose jobs have children, and their `dedupe` keys.
 */
export function settleSuccesses(t: Tables, attempts: Successes, now: Micros): Statement<SettledRow> {
  const { keep, results, json, commits = false } = attempts;
  if (results !== null) {
    const also = sql`${storeResultRef}${storeJson(json && sql`${jsonOf(json)}`)}`;
    return { ...prepared(endLocked(t, lockedByKey(t, results), attempts, sql`${now}`, also, true)), commits };
  }

  const values = {
    rowIds: `{"${attempts.rowIds.join('","')}"}`,
    tokens: `{${attempts.tokens.join()}}`,
    json: json && jsonOf(json),
    now,
  };
  const statement = preparedOnce(t, `settleSuccesses ${keep} ${json !== null} ${commits}`, values, given =>
    endLocked(t, lockedByRowId(t, given, keep), attempts, given.now, storeJson(json && given.json)),
  );
  return { ...statement, commits };
}

/**
 * @param also further assignments, each ending with a comma
 * @param hasLog whether `locked` has the column `new_log`
 */
function endLocked(
  t: Tables,
  locked: Statement,
  { keep, commits }: Successes,
  now: Statement,
  also: Statement,
  hasLog = false,
): Statement<SettledRow> {
  const allowCommit = commits ? sql`, ${allowCommitIf(sql`count(*) = 1`)} as commits` : sql``;
  if (keep === 'nothing') {
    // A job with `keep: 'nothing'` can't have children.
    return sql<SettledRow>`
      with ended as (
        delete from ${t.job} j where j.ctid = any(array(select row_id from (${locked}) locked))
        returning j.attempt_token as token, j.dedupe_hash
      )
      select string_agg(token, ',') as tokens, null as parents, string_agg(dedupe_hash, ',') as dedupe_hashes${allowCommit}
      from ended
    `;
  }

  const log = hasLog ? sql`, new_log` : sql``;
  const tokens = sql`
    select string_agg(token, ',') as tokens, string_agg(dedupe_hash, ',') as dedupe_hashes,
           string_agg(token, ',') filter (where ${isParent(t, { scopeHash: 'ended.scope_hash', id: 'ended.id' })}) as parents${allowCommit}
    from ended
  `;
  const ended = sql`
    update ${t.job} j
    set state = 'succeeded', attempt_token = null, ${keep === 'job' ? sql`` : sql`executor_id = null,`} failure_reason = null,
        ${also} finished_at = ${now}, unique_hash = null, revision = j.revision + 1
    from (${locked}) locked
    where j.ctid = locked.row_id
    returning j.scope_hash, j.id, j.attempt_count, locked.token, locked.executor_id, j.progress, j.progress_message, j.result_ref,
              coalesce(j.started_at, j.next_run_at) as started_at, j.dedupe_hash${log}
  `;
  if (keep === 'job') {
    return sql<SettledRow>`with ended as (${ended}) ${tokens}`;
  }

  const rows = sql`
    select scope_hash, id, attempt_count, token, executor_id, 'succeeded', progress, progress_message, null, null, result_ref,
           started_at, ${now}::bigint${log}
    from ended
  `;

  return sql<SettledRow>`with ended as (${ended}), attempts as (${recordAttempts(t, rows, hasLog ? ['log'] : [])}) ${tokens}`;
}

/** A lookup by token needs no join, which would change the plan. The subquery parses the parameter once. */
function storeJson(byToken: Statement | null): Statement {
  return byToken === null ? sql`` : sql`result = (select ${byToken}::text::jsonb) ->> locked.token,`;
}

function jsonOf(results: NonNullable<Successes['json']>): string {
  return `{${Array.from(results, ([token, result]) => `"${token}":${JSON.stringify(result)}`).join()}}`;
}

const storeResultRef = sql`
  result_ref = locked.new_result_ref, progress = greatest(j.progress, locked.new_progress),
  progress_message = coalesce(locked.new_message, j.progress_message),
`;

/**
 * Finds the jobs by the `ctid` that was returned when they started, which takes no index lookup and halves the work.
 *
 * The subquery hides the number of row ids from the planner, which would otherwise scan a table of tens of thousands of
 * jobs. `is true` keeps the tokens in a hashed subplan: a join would loop over them for each job.
 */
function lockedByRowId(t: Tables, { rowIds, tokens }: Record<'rowIds' | 'tokens', Statement>, keep: Keep): Statement {
  return sql`
    select l.ctid as row_id, l.attempt_token as token, l.executor_id
    from ${t.job} l
    where l.ctid = any((select ${rowIds}::tid[])::tid[])
      and (l.attempt_token in (select unnest(${tokens}::text[]))) is true
      and ${hasState('l.state', 'running')} and l.cancel_requested_at is null ${andNoRowIsLeft(t, keep)}
    for update of l skip locked
  `;
}

/**
 * Excludes jobs with attempt or dependency rows that this fast path would neither update nor delete. A progress report
 * writes an attempt row. It also gives the job a new `ctid`, but that doesn't exclude the job: a later row version can
 * reuse the first `ctid`. `offset 0` keeps the check an index lookup.
 */
function andNoRowIsLeft(t: Tables, keep: Keep): Statement {
  switch (keep) {
    case 'everything':
      return sql``;
    case 'job':
      return sql`and (${hasNoOtherRows('l')} or not exists (
        select 1 from ${t.attempt} a
        where a.scope_hash = l.scope_hash and a.job_id = l.id and a.ordinal = l.attempt_count offset 0
      ))`;
    case 'nothing':
      return sql`and ${hasNoOtherRows('l')}`;
  }
}

/**
 * Finds the jobs by primary key: a handler with a final progress has usually reported progress before, which gave its
 * job a new `ctid`.
 *
 * `limit` is a planner hint that prevents a full table scan. State and cancel request are one join condition: as
 * filters, the planner would expect one matching job, and compare every running job with every result.
 */
function lockedByKey(t: Tables, results: readonly ResultRow[]): Statement {
  return sql`
    select l.ctid as row_id, r.token, l.executor_id, r.new_result_ref, r.new_progress, r.new_message, r.new_log
    from (
      select * from json_to_recordset(${JSON.stringify(results)}::json) as x(
        scope_hash varchar, id varchar, ordinal integer, token varchar, new_result_ref text, new_progress integer, new_message text,
        new_log text
      )
      limit ${keyLimit(results.length)}
    ) r
    join ${t.job} l on ${inScope('l', 'r.scope_hash')} and l.id = r.id
      and (l.attempt_token = r.token and l.attempt_count = r.ordinal and l.state = 'running' and l.cancel_requested_at is null) is true
    for update of l skip locked
  `;
}
