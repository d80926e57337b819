import { list, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** Reads the parent ids of the given jobs of a scope, by primary key. */
export function dependenciesOf(t: Tables, scopeHash: string, ids: readonly string[]): Statement {
  return sql`select job_id, parent_id from ${t.dependency} where scope_hash = ${scopeHash} and job_id in (${list(ids)})`;
}
