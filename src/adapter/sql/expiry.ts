import type { Micros } from '../../core/basics/clock.ts';
import type { LaneExpiry } from '../../core/contracts/expiry.ts';
import { expiryCutoff } from '../../core/job/expiry.ts';
import { sql } from './statement.ts';
import { columnsOf } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** The SQL form of `isTooLate`, for the first jobs of a lane in the index `durable_job_claim`. */
export function lateJobs(t: Tables, { lane, expiry, limit }: LaneExpiry, now: Micros) {
  return sql`
    select ${columnsOf('job', ['scope_hash', 'scope', 'id', 'next_run_at'], 'j')}
    from ${t.job} j ${t.syntax.useIndex('durable_job_claim')}
    where j.queue = ${lane.queue} and j.name = ${lane.name} and j.version = ${lane.version} and j.priority = ${lane.priority}
      and j.state = 'queued' and j.next_run_at < ${expiryCutoff(expiry, now)}
      ${expiry.hasSteps ? sql`and j.attempt_count = 0` : sql``}
    order by j.next_run_at, j.created_at
    limit ${t.syntax.limit(limit)}
  `;
}
