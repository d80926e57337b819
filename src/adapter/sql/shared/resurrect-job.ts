import type { Resurrection } from '../../../core/contracts/repair.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';
import { afresh, clearedOf } from './bring-jobs-back.ts';
import { deadParents, stateByParents } from './parents-of.ts';
import { isSameDefinition, repairedColumns } from './repair-job.ts';

/** Requeues a finished job with a full set of attempts. It becomes `awaiting` if a parent hasn't succeeded. */
export function resurrectJob(
  t: Tables,
  scopeHash: string,
  id: string,
  how: Resurrection,
  now: Micros,
  condition: Statement,
): Statement {
  return sql`
    update ${t.job}
    set state = ${stateByParents(t, scopeHash, id)},
        next_run_at = ${now},
        ${afresh}
        ${repairedColumns(how)}
        ${clearedOf(how.actor ?? null)}
    where scope_hash = ${scopeHash} and id = ${id} ${condition}
      and state in ('failed', 'cancelled', 'interrupted')
      and ${isSameDefinition(how)}
      and not exists (${deadParents(t, scopeHash, id)})
    returning state
  `;
}
