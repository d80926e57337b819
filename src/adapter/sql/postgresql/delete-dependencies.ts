import { dependenciesBy } from './dependencies-by.ts';
import type { RowKey } from '../job-row.ts';
import { sql, values, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** Deletes the dependencies of these jobs on their parents. `lateral` forces a lookup for each job. */
export function deleteDependencies(t: Tables, jobs: readonly RowKey[]): Statement {
  const ofJob = dependenciesBy(t, 'job_id', { scopeHash: 'jobs.column1', id: 'jobs.column2' }, sql`d.ctid`);

  return sql`
    delete from ${t.dependency}
    where ctid = any(array(select d.ctid from (${values(jobs)}) as jobs cross join lateral (${ofJob}) d))
  `;
}
