import { snapshotColumns } from '../job-columns.ts';
import { list, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** Reads the jobs with one of the ids in one of the scopes, by primary key. */
export function jobsWithId(t: Tables, scopes: readonly string[], ids: readonly string[]): Statement {
  return sql`select ${snapshotColumns()} from ${t.job} where scope_hash in (${list(scopes)}) and id in (${list(ids)})`;
}
