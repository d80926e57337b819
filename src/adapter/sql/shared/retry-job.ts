import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';
import { clearedOf } from './bring-jobs-back.ts';
import { deadParents, stateByParents } from './parents-of.ts';

/**
 * Requeues a finished job and clears the outcome of its last run, keeping its attempt limit and earlier attempts. It
 * becomes `awaiting` if a parent hasn't succeeded.
 */
export function retryJob(
  t: Tables,
  scopeHash: string,
  id: string,
  actor: string | null,
  at: Micros,
  condition: Statement,
): Statement {
  return sql`
    update ${t.job}
    set state = ${stateByParents(t, scopeHash, id)},
        next_run_at = ${at},
        ${clearedOf(actor)}
    where scope_hash = ${scopeHash} and id = ${id} ${condition}
      and state in ('failed', 'cancelled', 'interrupted') and attempt_count < attempt_limit
      and not exists (${deadParents(t, scopeHash, id)})
    returning state
  `;
}
