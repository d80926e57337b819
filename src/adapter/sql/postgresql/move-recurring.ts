import type { Tables } from '../tables.ts';
import type { RecurringMove } from '../dialect.ts';
import { lastFired, recurringColumns } from '../shared/recurring.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Advances recurring jobs by compare-and-set, so only one concurrent caller fires each occurrence. Rows are locked in
 * key order, because several executors find the same ones due at once. The condition is rechecked under the lock.
 */
export function moveRecurring(t: Tables, moves: readonly RecurringMove[]): Statement {
  return sql`
    with moved as materialized (
      select r.scope_hash as moved_scope_hash, r.id as moved_id, m.new_next, m.new_last
      from json_to_recordset(${JSON.stringify(moves)}::json) as m(
        scope_hash varchar, id varchar, expected bigint, new_next bigint, new_last bigint
      )
      join ${t.recurring} r on r.scope_hash = m.scope_hash and r.id = m.id and r.next_fire_at = m.expected and not r.paused
      order by r.scope_hash, r.id
      for update of r
    )
    update ${t.recurring}
    set next_fire_at = moved.new_next, last_fire_at = ${lastFired}
    from moved
    where scope_hash = moved.moved_scope_hash and id = moved.moved_id
    returning ${recurringColumns}
  `;
}
