import type { Micros } from '../../../core/basics/time.ts';
import { mayReadResults } from '../../sql/retention.ts';
import { sql, type Statement } from '../../sql/statement.ts';
import { anyBatch, hasOwner } from '../../sql/batches.ts';
import type { StoreDeps } from '../store-deps.ts';
import { readIfMigrated } from './read-if-migrated.ts';

/**
 * An `and` condition on the job `j` that leaves out the members of an active job's batches, and the results that a
 * retry of their owner may read. Empty if there is no batch.
 */
export async function unlessMember(
  { session, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  now: Micros,
): Promise<Statement> {
  const { tables } = session;
  if ((await readIfMigrated({ session, dialect }, anyBatch(tables))).length === 0) {
    return sql``;
  }

  const job = { scopeHash: 'j.scope_hash', id: 'j.id' };
  const isNeeded = sql`(o.finished_at is null or (j.result is not null and ${mayReadResults(sql`o`, now)}))`;
  // PostgreSQL expects `is not null` to hold for nearly all rows. With `not`, it would plan to read every expired job.
  return sql`and (case when ${hasOwner(tables, dialect.dependenciesBy, job, isNeeded)} then null else 1 end) is not null`;
}
