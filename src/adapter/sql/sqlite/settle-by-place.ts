import type { Micros } from '../../../core/basics/time.ts';
import type { PlacedAttempts } from '../dialect.ts';
import { hasNoOtherRows } from '../shared/has-no-other-rows.ts';
import { isParent } from '../shared/is-parent.ts';
import { recordAttempts } from '../shared/record-attempts.ts';
import { prepared, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { columnOf } from './record-owned.ts';
import { hasState } from '../has-state.ts';

/** Settle by place, first statement where everything remains: the attempts. */
export function recordByPlace(t: Tables, attempts: PlacedAttempts, now: Micros): Statement {
  const rows = sql`
    select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'succeeded', j.progress, j.progress_message, null, null,
           null, coalesce(j.started_at, j.next_run_at), ${now}
    ${ownedAtPlaces(t, attempts)}
  `;

  return prepared(recordAttempts(t, rows));
}

/**
 * Settles successes that have nothing to tell, by the rowids that their claims answered: without a search by the long key. Answers the
 * places; what isn't answered is left to `settleJobs`.
 */
export function settleByPlace(t: Tables, attempts: PlacedAttempts, now: Micros): Statement {
  const owned = sql`select j.rowid ${ownedAtPlaces(t, attempts)}`;
  if (attempts.remains === 'nothing') {
    // MikroORM 6 answers no rows for a statement that begins with `delete`.
    return prepared(sql`
      with owned(place) as (${owned})
      delete from ${t.job} where rowid in (select place from owned) returning rowid as place
    `);
  }

  const key = { scopeHash: columnOf(t.job, 'scope_hash'), id: columnOf(t.job, 'id') };
  return prepared(sql`
    update ${t.job}
    set state = 'succeeded', attempt_token = null, ${attempts.remains === 'job' ? sql`` : sql`executor_id = null,`} failure_reason = null,
        finished_at = ${now}, unique_hash = null, revision = revision + 1
    where rowid in (${owned})
    returning rowid as place, ${isParent(t, key)} as is_parent
  `);
}

/** The token fences: a VACUUM may renumber rows, and a new job may get the rowid of a deleted one. */
function ownedAtPlaces(t: Tables, { places, tokens, remains }: PlacedAttempts): Statement {
  const placeByToken = `{${tokens.map((token, index) => `"${token}":${places[index]}`).join()}}`;

  return sql`
    from json_each(${placeByToken}) as x
    cross join ${t.job} j
    where j.rowid = x.value and j.attempt_token = x.key and ${hasState('j.state', 'running')} and j.cancel_requested_at is null
      ${remains === 'everything' ? sql`` : sql`and ${hasNoOtherRows('j')}`}
  `;
}
