import { sql, type Run } from '../statement.ts';
import type { StepOwner } from '../steps.ts';
import type { Tables } from '../tables.ts';
import { jsonRows } from './json-rows.ts';

/** Deletes the steps of deleted jobs, and the member lists of their batches. Call it in a transaction. */
export async function deleteSteps(run: Run, t: Tables, jobs: readonly StepOwner[]): Promise<void> {
  if (jobs.length === 0) {
    return;
  }

  const steps = sql`
    from ${jsonRows(jobs, ['scope_hash', 'id', 'created_at'])} as x cross join ${t.step} s
    where s.scope_hash = x.scope_hash and s.job_id = x.id and s.job_created_at = x.created_at
  `;
  await run(sql`delete from ${t.dependency} where (scope_hash, job_id) in (select s.scope_hash, s.batch_id ${steps})`);
  await run(sql`delete from ${t.step} where rowid in (select s.rowid ${steps})`);
}
