import type { Micros } from '../../../core/basics/time.ts';
import type { LaneKey } from '../dialect.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { isStartable } from './may-start.ts';

/**
 * The jobs with a cancel request or no attempt left, among the first 1,000 due jobs of a lane (one queue, name, version
 * and priority). No claim can start them, so they block the jobs that are due after them.
 */
export function unstartableJobs(t: Tables, { queue, name, version, priority }: LaneKey, now: Micros): Statement {
  return sql`
    with head as ${t.syntax.materialized} (
      select j.scope_hash, j.scope, j.id, ${isStartable('j')} as is_startable
      from ${t.job} j ${t.syntax.useIndex('durable_job_claim')}
      where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
        and j.state = 'queued' and j.next_run_at <= ${now}
      order by j.next_run_at, j.created_at
      limit 1000
    )
    select scope_hash, scope, id from head where not is_startable
  `;
}
