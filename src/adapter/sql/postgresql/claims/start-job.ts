import type { Tables } from '../../tables.ts';
import type { Start } from '../../dialect.ts';
import { Raw, sql, type Statement } from '../../statement.ts';
import { hasState } from '../../has-state.ts';
import { executorMayStart, isStartable, queueMayStart } from '../../claims/may-start.ts';
import { startedJobs } from './started-jobs.ts';

/** Starts one job by key. The update itself checks state, due time, attempts and queue, so only one caller wins. */
export function startJob(t: Tables, { scopeHash, id, executorId, token, now, lockedQueue }: Start): Statement {
  const update = sql`
    update ${t.job} j
    set state = 'running', attempt_token = ${token}, executor_id = ${executorId}, attempt_count = j.attempt_count + 1,
        started_at = ${now}, finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1
    where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'queued')}
      and j.next_run_at <= ${now} and ${isStartable('j')}
      and ${queueMayStart(t, new Raw('j.queue'), sql`q.name = ${lockedQueue ?? ''}`)}
      and ${executorMayStart(t, executorId)}
  `;

  return sql`with ${startedJobs(t, update)}`;
}
