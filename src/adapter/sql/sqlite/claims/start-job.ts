import { attemptColumns } from '../../job-row.ts';
import type { Tables } from '../../tables.ts';
import type { Start } from '../../dialect.ts';
import { Raw, sql, type Statement } from '../../statement.ts';
import { hasState } from '../../conditions.ts';
import { executorMayStart, isStartable, queueMayStart } from '../../claims/conditions.ts';
import { keyRuleOf } from '../../claims/keyed.ts';
import { keyFragments } from './sqlite-keys.ts';

/** Starts one job by key. The update itself checks state, due time, attempts, queue and limit key, so only one caller wins. */
export function startJob(t: Tables, start: Start): Statement {
  const { scopeHash, id, executorId, token, now, lockedQueue } = start;
  const { mayStart, keep } = keyRuleOf(t, keyFragments, start);

  return sql`
    update ${t.job}
    set state = 'running', attempt_token = ${token}, executor_id = ${executorId}, attempt_count = attempt_count + 1,
        started_at = ${now}, progress = 0, progress_message = null, revision = revision + 1,
        keep = ${keep}
    where scope_hash = ${scopeHash} and id = ${id} and ${hasState('state', 'queued')}
      and next_run_at <= ${now} and ${isStartable()}
      and ${queueMayStart(t, new Raw('queue'), sql`q.name = ${lockedQueue ?? ''}`)}
      and ${mayStart} and ${executorMayStart(t, executorId)}
    returning ${attemptColumns}, limit_key, rowid as row_id
  `;
}
