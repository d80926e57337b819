import type { Micros } from '../../../core/basics/time.ts';
import type { PlacedAttempts } from '../dialect.ts';
import { hasNoOtherRows } from '../shared/has-no-other-rows.ts';
import { isParent } from '../shared/is-parent.ts';
import { recordAttempts } from '../shared/record-attempts.ts';
import { prepared, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { hasState } from '../has-state.ts';

/**
 * Fast path for successes without result or progress. It finds the jobs by the `ctid` that their claim returned, which
 * takes no index lookup and half the work of `settleAttempts`. The fencing token is still checked. Jobs that have a
 * cancel request, have a new `ctid`, are locked or are no longer owned are left to `settleAttempts`.
 *
 * Returns one row: the tokens of the settled attempts, and of those whose jobs have children.
 */
export function settleByPlace(t: Tables, { places, tokens, remains }: PlacedAttempts, now: Micros): Statement {
  // The subquery hides the number of row ids from the planner, which would otherwise scan a table of tens of thousands
  // of jobs. `is true` keeps the tokens in a hashed subplan: a join would loop over them for each job.
  const locked = sql`
    select l.ctid as place, l.attempt_token as token, l.executor_id
    from ${t.job} l
    where l.ctid = any((select ${`{"${places.join('","')}"}`}::tid[])::tid[])
      and (l.attempt_token in (select unnest(${`{${tokens.join()}}`}::text[]))) is true
      and ${hasState('l.state', 'running')} and l.cancel_requested_at is null ${remains === 'nothing' ? sql`and ${hasNoOtherRows('l')}` : sql``}
    for update of l skip locked
  `;
  if (remains === 'nothing') {
    // A job with `keep: 'nothing'` can't have children.
    return prepared(sql`
      with ended as (
        delete from ${t.job} j where j.ctid = any(array(select place from (${locked}) locked)) returning j.attempt_token as token
      )
      select string_agg(token, ',') as tokens, null as parents from ended
    `);
  }

  const answer = sql`
    select string_agg(token, ',') as tokens,
           string_agg(token, ',') filter (where ${isParent(t, { scopeHash: 'ended.scope_hash', id: 'ended.id' })}) as parents
    from ended
  `;
  const ended = sql`
    update ${t.job} j
    set state = 'succeeded', attempt_token = null, ${remains === 'job' ? sql`` : sql`executor_id = null,`} failure_reason = null,
        finished_at = ${now}, unique_hash = null, revision = j.revision + 1
    from (${locked}) locked
    where j.ctid = locked.place
    returning j.scope_hash, j.id, j.attempt_count, locked.token, locked.executor_id, j.progress, j.progress_message, j.started_at
  `;
  if (remains === 'job') {
    return prepared(sql`with ended as (${ended}) ${answer}`);
  }

  const attempts = sql`
    select scope_hash, id, attempt_count, token, executor_id, 'succeeded', progress, progress_message, null, null, null, started_at, ${now}::bigint
    from ended
  `;

  return prepared(sql`with ended as (${ended}), attempts as (${recordAttempts(t, attempts)}) ${answer}`);
}
