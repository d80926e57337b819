import type { Tables } from '../tables.ts';
import type { RecurringAdvance } from '../dialect.ts';
import { lastFired, recurringColumns } from '../recurring.ts';
import { sql, type Statement } from '../statement.ts';
import { jsonRows } from './json-rows.ts';

/** Advances recurring jobs by compare-and-set, so only one concurrent caller fires each occurrence. */
export function advanceRecurring(t: Tables, advances: readonly RecurringAdvance[]): Statement {
  return sql`
    update ${t.recurring}
    set next_fire_at = advanced.new_next, last_fire_at = ${lastFired}
    from (
      select m.scope_hash as advanced_scope_hash, m.id as advanced_id, m.expected, m.new_next, m.new_last
      from ${jsonRows(advances, ['scope_hash', 'id', 'expected', 'new_next', 'new_last'])} as m
    ) as advanced
    where scope_hash = advanced.advanced_scope_hash and id = advanced.advanced_id and next_fire_at = advanced.expected and not paused
    returning ${recurringColumns}
  `;
}
