import type { Micros } from '../../../core/basics/time.ts';
import { unmergedKeys } from '../dedupe/jobs-of-keys.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { anyLeaseExpired } from './executors.ts';

/**
 * What a crash may have left: attempts to recover (`has_lapsed`), and `dedupe` keys to merge (`has_unmerged`). Crash
 * recovery runs only this query while all is healthy.
 */
export function crashSigns(t: Tables, now: Micros): Statement {
  return sql`
    select (${anyLeaseExpired(t, now)}) is not null as has_lapsed, (${unmergedKeys(t, '', 1)}) is not null as has_unmerged
  `;
}
