import { sql, type Statement } from '../statement.ts';
import type { StepOwner } from '../steps.ts';
import type { Tables } from '../tables.ts';
import { dependenciesBy } from './dependencies-by.ts';
import { hasKey, keyLimit } from './key-joins.ts';

/**
 * The CTEs that delete the steps of the jobs in the CTE `prunable`, and the member lists of their batches.
 *
 * @param condition further conditions on the step `s` and its job `x`, each beginning with `and`
 */
export function stepDeletion(t: Tables, condition = sql``): Statement {
  const members = dependenciesBy(t, 'job_id', { scopeHash: 'b.scope_hash', id: 'b.batch_id' }, sql`d.ctid`);

  return sql`
    steps as (
      delete from ${t.step} s using prunable x where ${hasKey('s', 'x', 'job_id')} ${condition}
      returning s.scope_hash, s.batch_id
    ),
    members as (
      delete from ${t.dependency} where ctid = any(array(
        select d.ctid from steps b cross join lateral (${members}) d where b.batch_id is not null
      ))
    )
  `;
}

/** Does nothing under row-level security, where a job that the role can't see may exist. */
export function deleteOrphanedSteps(t: Tables, jobs: readonly StepOwner[]): Statement {
  return sql`
    with prunable as materialized (
      select * from json_to_recordset(${JSON.stringify(jobs)}::json) as x(scope_hash varchar, id varchar, created_at bigint)
      where not row_security_active(${t.job.sql}::text)
      limit ${keyLimit(jobs.length)}
    ),
    ${stepDeletion(t, sql`and (s.job_created_at = x.created_at) is true`)}
    select 1
  `;
}
