import type { Micros } from '../../../core/basics/time.ts';
import { sql, type Row, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The job of a step. It may have been deleted, and another may have its key. */
export interface StepOwner extends Row {
  readonly scope_hash: string;
  readonly id: string;
  readonly created_at: Micros;
}

/**
 * Reads the next `limit` steps in key order, and returns their jobs in that order, each with its number of `steps` on
 * this page and whether it `is_deleted`.
 */
export function pageOfStepOwners(t: Tables, after: StepOwner, limit: number): Statement {
  const isAfter = t.syntax.compare(['scope_hash', 'job_id', 'job_created_at'], '>', [
    after.scope_hash,
    after.id,
    after.created_at,
  ]);

  return sql`
    select p.scope_hash, p.job_id as id, p.job_created_at as created_at, count(*) as steps,
           (
             (select j.created_at from ${t.job} j where j.scope_hash = p.scope_hash and j.id = p.job_id) = p.job_created_at
           ) is not true as is_deleted
    from (
      select scope_hash, job_id, job_created_at from ${t.step} ${t.syntax.useIndex('primary')}
      where ${isAfter}
      order by scope_hash, job_id, job_created_at
      limit ${t.syntax.limit(limit)}
    ) p
    group by p.scope_hash, p.job_id, p.job_created_at
    order by p.scope_hash, p.job_id, p.job_created_at
  `;
}
