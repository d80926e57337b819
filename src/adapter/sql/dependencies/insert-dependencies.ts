import { isMergeableRow } from '../dedupe/jobs-of-keys.ts';
import type { Tables } from '../tables.ts';
import { sql, values, type Raw, type Statement } from '../statement.ts';

export type Dependency = readonly [scopeHash: string, jobId: string, parentId: string];

/** Inserts the dependencies of jobs that this transaction has just inserted. */
export function insertDependencies(t: Tables, dependencies: readonly Dependency[]): Statement {
  return sql`insert into ${t.dependency} (scope_hash, job_id, parent_id) ${values(dependencies)}`;
}

/**
 * Selects the dependencies whose parent doesn't exist, is deleted on success (`keep: 'nothing'`) or is mergeable.
 *
 * @param currentRead see `Run.currentRead`. Only for the parents that the snapshot lacks.
 */
export function missingParents(t: Tables, dependencies: readonly Dependency[], currentRead?: Raw): Statement {
  // A subquery, because a join may compare each job with each dependency if the statistics show an empty table.
  const parent = sql`from ${t.job} p where p.scope_hash = wanted.scope_hash and p.id = wanted.parent_id`;
  const flaw = sql`case when p.keep = 'nothing' then 'unkept' when ${isMergeableRow('p')} then 'mergeable' else 'none' end`;
  const seen = sql`(select ${flaw} ${parent})`;
  const found = currentRead === undefined ? seen : sql`coalesce(${seen}, (select ${flaw} ${parent} ${currentRead}))`;

  return sql`
    with wanted(scope_hash, job_id, parent_id) as (${t.syntax.rows(dependencies)})
    select wanted.scope_hash, wanted.job_id, wanted.parent_id, ${found} as flaw
    from wanted
    where coalesce(${found}, 'missing') <> 'none'
  `;
}
