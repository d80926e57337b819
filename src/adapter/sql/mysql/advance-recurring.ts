import type { JobKeyRow, RecurringAdvance } from '../dialect.ts';
import { rowKey } from '../job-row.ts';
import { lastFired, recurringColumns } from '../recurring.ts';
import { sql, type Row, type Run } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKey } from './by-key.ts';
import { jsonRecords } from './json-table.ts';

/**
 * See `SqlDialect.advanceRecurring`. Locked rows are skipped: an application's open transaction may hold one for any
 * length of time, and must not delay the other schedules. Call it in a transaction.
 */
export async function advanceRecurring(run: Run, t: Tables, advances: readonly RecurringAdvance[]): Promise<Row[]> {
  const expected = advances.map(({ scope_hash, id, expected }) => [scope_hash, id, expected]);
  const rows = await run(sql`
    select ${recurringColumns} from ${t.recurring} ${byPrimaryKey}
    where ${hasKey(['scope_hash', 'id', 'next_fire_at'], expected)} and not paused for update skip locked
  `);
  const locked = new Set((rows as JobKeyRow[]).map(rowKey));
  const won = advances.filter(({ scope_hash, id }) => locked.has(rowKey({ scope_hash, id })));

  if (won.length > 0) {
    await run(sql`
      update ${jsonRecords(won, ['scope_hash', 'id', 'new_next', 'new_last'])} as advanced
      straight_join ${t.recurring} r ${byPrimaryKey} on r.scope_hash = advanced.scope_hash and r.id = advanced.id
      set next_fire_at = advanced.new_next, last_fire_at = ${lastFired}
    `);
  }

  return rows;
}
