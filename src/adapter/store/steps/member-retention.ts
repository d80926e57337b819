import { activeStates } from '../../../core/job/states.ts';
import { list, sql, type Statement } from '../../sql/statement.ts';
import { anyBatch, hasOwner } from '../../sql/steps/batch-owners.ts';
import type { StoreDeps } from '../store-deps.ts';
import { readIfMigrated } from './read-if-migrated.ts';

/**
 * An `and` condition on the job `j` that leaves out the members of an active job's batches, whose states and results it
 * may still read. Empty if there is no batch.
 */
export async function unlessMember({ session, dialect }: Pick<StoreDeps, 'session' | 'dialect'>): Promise<Statement> {
  const { tables } = session;
  if ((await readIfMigrated({ session, dialect }, anyBatch(tables))).length === 0) {
    return sql``;
  }

  const job = { scopeHash: 'j.scope_hash', id: 'j.id' };
  return sql`and not (${hasOwner(tables, dialect.dependenciesBy, job, sql`o.state in (${list(activeStates)})`)})`;
}
