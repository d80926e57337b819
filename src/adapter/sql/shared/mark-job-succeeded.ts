import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';

/** Marks a failed or interrupted job as succeeded. Its attempts and its last error are kept as history. */
export function markJobSucceeded(
  t: Tables,
  scopeHash: string,
  id: string,
  { resultRef, actor = null }: { readonly resultRef: string | null; readonly actor?: string | null },
  now: Micros,
  condition: Statement,
): Statement {
  return sql`
    update ${t.job}
    set state = 'succeeded',
        result_ref = ${resultRef},
        failure_reason = null,
        finished_at = ${now},
        changed_by = ${actor},
        revision = revision + 1
    where scope_hash = ${scopeHash} and id = ${id} and state in ('failed', 'interrupted') ${condition}
    returning state
  `;
}
