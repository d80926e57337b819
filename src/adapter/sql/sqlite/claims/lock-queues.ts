import type { Tables } from '../../tables.ts';
import { sql, values, type Statement } from '../../statement.ts';

/**
 * Takes the database's write lock with a no-op update, so that no other executor starts jobs between this transaction's
 * count of the queues' running jobs and its claim.
 */
export function lockQueues(t: Tables, names: readonly string[]): Statement {
  return sql`
    with limited(name) as (${values(names.map(name => [name]))})
    update ${t.queue} set updated_at = updated_at
    where name in (select name from limited)
    returning name, paused, max_running
  `;
}
