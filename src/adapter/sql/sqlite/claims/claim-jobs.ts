import { attemptColumns } from '../../job-row.ts';
import type { Tables } from '../../tables.ts';
import type { Claim, Lane } from '../../dialect.ts';
import { prepared, Raw, sql, type Statement } from '../../statement.ts';
import { executorMayStart, isStartable, queueMayStart } from '../../claims/may-start.ts';
import { andSuspicionAtMost } from '../../claims/suspicion-at-most.ts';

/** A random UUIDv4, evaluated per row. */
const newToken = new Raw(
  `printf('%08x-%04x-4%03x-%04x-%012x', ${[
    'random() & 0xffffffff',
    'random() & 0xffff',
    'random() & 0xfff',
    'random() & 0x3fff | 0x8000',
    'random() & 0xffffffffffff',
  ].join(', ')})`,
);

/**
 * Starts due jobs of the given lanes (a lane is one queue, name, version and priority). The statement takes the write
 * lock before it reads, so no other process can interleave. Each lane is read separately, in index order and up to the
 * limit: sorting all due jobs would make draining a backlog quadratic.
 */
export function claimJobs(t: Tables, claim: Claim): Statement {
  const { lanes, executorId, limit, now } = claim;
  const due = lanes.map(lane => dueInLane(t, lane, claim));

  return prepared(sql`
    update ${t.job}
    set state = 'running', attempt_token = ${newToken}, executor_id = ${executorId}, attempt_count = attempt_count + 1,
        started_at = ${now}, progress = 0, progress_message = null, revision = revision + 1
    where rowid in (
      select due_rowid
      from (${due.reduce((all, lane) => sql`${all} union all ${lane}`)})
      order by priority desc, next_run_at, created_at
      limit ${limit}
    )
      and ${isStartable()}
      and ${executorMayStart(t, executorId)}
    returning ${attemptColumns}, rowid as row_id
  `);
}

function dueInLane(
  t: Tables,
  { queue, name, version, priority, hasConcurrencyLimit }: Lane,
  { now, limit, maxSuspicion }: Claim,
): Statement {
  return sql`
    select * from (
      select j.rowid as due_rowid, j.priority, j.next_run_at, j.created_at
      from ${t.job} j
      where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
        and j.state = 'queued' and j.next_run_at <= ${now} ${andSuspicionAtMost(maxSuspicion)}
        and ${queueMayStart(t, queue, hasConcurrencyLimit)}
      order by j.next_run_at, j.created_at
      limit ${limit}
    )
  `;
}
