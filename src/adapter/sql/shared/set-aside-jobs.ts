import type { Micros } from '../../../core/basics/time.ts';
import type { LaneKey, SqlDialect } from '../dialect.ts';
import { hasState } from '../has-state.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { isStartable } from './is-startable.ts';
import { stateUnlessCancelled } from './state-unless-cancelled.ts';

/**
 * Fails or cancels the jobs that aren't startable among the first 1,000 due jobs of a lane, so that they don't block
 * the jobs behind them.
 */
export function setAsideJobs(
  t: Tables,
  { place, lockUnlessLocked }: Pick<SqlDialect, 'place' | 'lockUnlessLocked'>,
  { queue, name, version, priority }: LaneKey,
  now: Micros,
): Statement {
  return sql`
    with head as materialized (
      select j.${place} as place
      from ${t.job} j
      where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
        and j.state = 'queued' and j.next_run_at <= ${now}
      order by j.next_run_at, j.created_at
      limit 1000 ${lockUnlessLocked}
    )
    update ${t.job}
    set state = ${stateUnlessCancelled(sql`'failed'`)},
        failure_reason = case when cancel_requested_at is null then 'attempts_exhausted' else 'cancel_requested' end,
        attempt_token = null, executor_id = null, result_ref = null, unique_hash = null, finished_at = ${now}, revision = revision + 1
    where ${place} in (select place from head) and ${hasState('state', 'queued')} and not ${isStartable()}
    returning scope_hash, scope, id, state
  `;
}
