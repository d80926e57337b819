import type { AttemptRef } from '../../core/contracts/attempt.ts';
import { attemptKey } from './job-row.ts';
import { sql } from './statement.ts';
import { columnsOf } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** The logs of a job's attempts, newest first. Skips the rows of an earlier job with the same key, like `readAttempts`. */
export function readLogs(t: Tables, scopeHash: string, id: string, limit: number) {
  return sql`
    select ${columnsOf('attempt', ['ordinal', 'log'], 'a')} from ${t.attempt} a
    where a.scope_hash = ${scopeHash} and a.job_id = ${id} and a.log is not null and (
      select a.ordinal < j.attempt_count or (a.ordinal = j.attempt_count and a.token = coalesce(j.attempt_token, a.token))
      from ${t.job} j where j.scope_hash = ${scopeHash} and j.id = ${id}
    )
    order by a.ordinal desc
    limit ${limit}
  `;
}

export function replaceLog(t: Tables, attempt: AttemptRef, log: string) {
  const { scope_hash, id, ordinal, token } = attemptKey(attempt);

  return t.syntax.update({
    table: t.attempt,
    key: ['scope_hash', 'job_id', 'ordinal'],
    set: { log },
    where: sql`scope_hash = ${scope_hash} and job_id = ${id} and ordinal = ${ordinal} and token = ${token}`,
    isOnlyCounted: true,
  });
}
