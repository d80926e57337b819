import type { AttemptRef } from '../../../core/contracts/attempt.ts';
import { attemptKey } from '../job-row.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Reads the status of attempts by key and fencing token: the attempt's outcome, whether it still owns its job, and the
 * job's cancel request. An attempt whose token is still on the job's row owns the job, and is reported as `running`
 * regardless of its own row, which may not exist. Reads no payload.
 */
export function attemptStatuses(t: Tables, attempts: readonly AttemptRef[]): Statement {
  const rows = attempts.map(attemptKey).map(({ scope_hash, id, ordinal, token }) => [scope_hash, id, ordinal, token]);

  return sql`
    with asked(scope_hash, id, ordinal, token) as (${t.syntax.rows(rows)})
    select asked.scope_hash, asked.id, asked.ordinal, asked.token,
           case when j.attempt_token = asked.token and j.attempt_count = asked.ordinal then 'running' else a.state end as attempt_state, a.failure_reason, a.error, a.result_ref,
           j.state as job_state, j.attempt_count, j.attempt_token as owner, j.cancel_requested_at, j.failure_reason as job_reason
    from asked
    left join ${t.job} j on j.scope_hash = asked.scope_hash and j.id = asked.id
    left join ${t.attempt} a on a.scope_hash = asked.scope_hash and a.job_id = asked.id and a.ordinal = asked.ordinal
      and a.token = asked.token
  `;
}
