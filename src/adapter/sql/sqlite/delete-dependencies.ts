import type { RowKey } from '../job-row.ts';
import { sql, values, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** Deletes the dependencies of these jobs on their parents. */
export function deleteDependencies(t: Tables, jobs: readonly RowKey[]): Statement {
  return sql`
    delete from ${t.dependency} where (scope_hash, job_id) in (${values(jobs)})
  `;
}
