import type { Micros } from '../../../core/basics/time.ts';
import type { PlacedAttempts } from '../dialect.ts';
import { hasNoOtherRows } from '../shared/has-no-other-rows.ts';
import { isParent } from '../shared/is-parent.ts';
import { recordAttempts } from '../shared/record-attempts.ts';
import { prepared, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { hasState } from '../has-state.ts';

/**
 * Settles successes that have nothing to tell, where their claims have stored the jobs: without a search, and half the work of
 * `settleAttempts`. The token fences here, too. What isn't answered was cancelled, has moved, is locked or is lost, and is left to that
 * one.
 *
 * Answers one row: the tokens of what has ended, and of the parents among them.
 */
export function settleByPlace(t: Tables, { places, tokens, remains }: PlacedAttempts, now: Micros): Statement {
  // If the planner knew how many places there are, it would rather read a table of some ten thousand jobs whole. `is true` keeps the
  // tokens a hashed set: as a join they would be gone through for each job.
  const locked = sql`
    select l.ctid as place, l.attempt_token as token, l.executor_id
    from ${t.job} l
    where l.ctid = any((select ${`{"${places.join('","')}"}`}::tid[])::tid[])
      and (l.attempt_token in (select unnest(${`{${tokens.join()}}`}::text[]))) is true
      and ${hasState('l.state', 'running')} and l.cancel_requested_at is null ${remains === 'nothing' ? sql`and ${hasNoOtherRows('l')}` : sql``}
    for update of l skip locked
  `;
  if (remains === 'nothing') {
    // No job may wait for one that won't remain.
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
