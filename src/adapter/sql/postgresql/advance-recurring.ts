import type { Tables } from '../tables.ts';
import type { RecurringAdvance } from '../dialect.ts';
import { lastFired, recurringColumns } from '../recurring.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Advances recurring jobs by compare-and-set, so only one concurrent caller fires each occurrence. The condition is
 * rechecked under the lock. Locked rows are skipped: an application's open transaction may hold one for any length of
 * time, and must not delay the other schedules.
 */
export function advanceRecurring(t: Tables, advances: readonly RecurringAdvance[]): Statement {
  return sql`
    with advanced as materialized (
      select r.scope_hash as advanced_scope_hash, r.id as advanced_id, m.new_next, m.new_last
      from json_to_recordset(${JSON.stringify(advances)}::json) as m(
        scope_hash varchar, id varchar, expected bigint, new_next bigint, new_last bigint
      )
      join ${t.recurring} r on r.scope_hash = m.scope_hash and r.id = m.id and r.next_fire_at = m.expected and not r.paused
      for update of r skip locked
    )
    update ${t.recurring}
    set next_fire_at = advanced.new_next, last_fire_at = ${lastFired}
    from advanced
    where scope_hash = advanced.advanced_scope_hash and id = advanced.advanced_id
    returning ${recurringColumns}
  `;
}
