import type { Tables } from '../tables.ts';
import type { RecurringMove } from '../dialect.ts';
import { lastFired, recurringColumns } from '../shared/recurring.ts';
import { sql, type Statement } from '../statement.ts';
import { jsonRows } from './json-rows.ts';

/** Advances recurring jobs by compare-and-set, so only one concurrent caller fires each occurrence. */
export function moveRecurring(t: Tables, moves: readonly RecurringMove[]): Statement {
  return sql`
    update ${t.recurring}
    set next_fire_at = moved.new_next, last_fire_at = ${lastFired}
    from (
      select m.scope_hash as moved_scope_hash, m.id as moved_id, m.expected, m.new_next, m.new_last
      from ${jsonRows(moves, ['scope_hash', 'id', 'expected', 'new_next', 'new_last'])} as m
    ) as moved
    where scope_hash = moved.moved_scope_hash and id = moved.moved_id and next_fire_at = moved.expected and not paused
    returning ${recurringColumns}
  `;
}
