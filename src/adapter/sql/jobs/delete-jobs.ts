import type { Tables } from '../tables.ts';
import type { Command } from '../statement.ts';

/** Deletes jobs that this transaction has just inserted, so no other transaction has seen them. */
export function deleteJobs(t: Tables, keys: ReadonlyArray<readonly [scopeHash: string, id: string]>): Command {
  return t.syntax.delete({ table: t.job, key: ['scope_hash', 'id'], chosen: t.syntax.rows(keys) });
}
