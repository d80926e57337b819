import type { Tables } from '../tables.ts';
import type { AttemptKeyRow } from '../attempt-rows.ts';
import { sql, type Statement } from '../statement.ts';
import { jsonRows } from './json-rows.ts';

/** Deletes the rows, if any, of attempts whose claims this transaction is undoing. */
export function deleteAttempts(t: Tables, attempts: readonly AttemptKeyRow[]): Statement {
  return sql`
    delete from ${t.attempt}
    where (scope_hash, job_id, ordinal, token) in (
      select o.scope_hash, o.id, o.ordinal, o.token from ${jsonRows(attempts, ['scope_hash', 'id', 'ordinal', 'token'])} as o
    )
  `;
}
