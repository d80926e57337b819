import type { Tables } from '../../tables.ts';
import { sql, values, type Statement } from '../../statement.ts';

/**
 * Locks the rows of queues with a concurrency limit, in name order. Running jobs must be counted in a separate
 * statement: this one's snapshot predates the lock (measured: 11 jobs ran under a limit of 3).
 */
export function lockQueues(t: Tables, names: readonly string[]): Statement {
  return sql`
    with limited(name) as (${values(names.map(name => [name]))})
    select q.name, q.paused, q.max_running
    from ${t.queue} q
    where q.name in (select name from limited)
    order by q.name
    for update
  `;
}
