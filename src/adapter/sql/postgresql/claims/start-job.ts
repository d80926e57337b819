import type { Tables } from '../../tables.ts';
import type { Start } from '../../dialect.ts';
import { Raw, sql, type Statement } from '../../statement.ts';
import { hasState } from '../../conditions.ts';
import { executorMayStart, isStartable, queueMayStart } from '../../claims/conditions.ts';
import { keyRuleOf } from '../../claims/keyed.ts';
import { keyFragments } from './postgresql-keys.ts';
import { startedJobs } from './started-jobs.ts';

/** Starts one job by key. The update itself checks state, due time, attempts, queue and limit key, so only one caller wins. */
export function startJob(t: Tables, start: Start): Statement {
  const { scopeHash, id, executorId, token, now, lockedQueue } = start;
  const { mayStart, keep } = keyRuleOf(t, keyFragments, start);

  const update = sql`
    update ${t.job} j
    set state = 'running', attempt_token = ${token}, executor_id = ${executorId}, attempt_count = j.attempt_count + 1,
        started_at = ${now}, finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1,
        keep = ${keep}
    where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'queued')}
      and j.next_run_at <= ${now} and ${isStartable('j')}
      and ${queueMayStart(t, new Raw('j.queue'), sql`q.name = ${lockedQueue ?? ''}`)}
      and ${mayStart} and ${executorMayStart(t, executorId)}
  `;

  return sql`with ${startedJobs(t, update)}`;
}
