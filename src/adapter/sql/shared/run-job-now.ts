import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';
import { hasState } from '../has-state.ts';

/** Makes a queued job due now. A job that is already due keeps its position in the queue. */
export function runJobNow(
  t: Tables,
  scopeHash: string,
  id: string,
  actor: string | null,
  now: Micros,
  condition: Statement,
): Statement {
  return sql`
    update ${t.job}
    set next_run_at = case when next_run_at > ${now} then ${now} else next_run_at end,
        changed_by = ${actor},
        revision = revision + 1
    where scope_hash = ${scopeHash} and id = ${id} and ${hasState('state', 'queued')} ${condition}
    returning state
  `;
}
