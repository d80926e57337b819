import type { Claim } from '../../dialect.ts';
import { sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { claimJobs } from './claim-jobs.ts';
import { lockQueues } from './lock-queues.ts';

/**
 * The statements of a transaction that claims from the lanes of one queue with a concurrency limit. None needs the
 * result of another, so they can be sent together. The claim counts the running jobs itself. Only at READ COMMITTED
 * does its snapshot include the claims that were committed during the wait for the lock.
 *
 * The server commits these statements even if the process has exited meanwhile, which leaves jobs `interrupted` that
 * never began. So a long wait for the lock fails with a lock timeout.
 */
export function claimWithinLimit(t: Tables, claim: Claim, queue: string): Statement[] {
  return [
    ...batchSettings,
    lockQueues(t, [queue]),
    { ...claimJobs(t, claim, freeCapacityOf(t, queue)), isPrepared: false },
  ];
}

export const batchSettings = [
  sql`set transaction isolation level read committed`,
  sql`set local lock_timeout = '500ms'`,
];

/** How many more jobs of a locked queue may run. Null, which is no limit, if the concurrency limit has been removed. */
export function freeCapacityOf(t: Tables, queue: string): Statement {
  return sql`
    select greatest(0, q.max_running - (select count(*) from ${t.job} j where j.queue = q.name and j.state = 'running'))
    from ${t.queue} q
    where q.name = ${queue} and q.max_running is not null
  `;
}
