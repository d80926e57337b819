import type { BatchStore } from '../../../core/contracts/step-store.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import type { JobState } from '../../../core/job/states.ts';
import { batchCountsOf } from '../../../core/job/steps/step-rules.ts';
import type { BatchCounts, Checkpoint } from '../../../core/job/steps/step.ts';
import { slicesOf } from '../../../core/basics/slices.ts';
import { stateOfParent } from '../../sql/dependencies/parents-of.ts';
import type { Session } from '../../sql/session.ts';
import { sql, values } from '../../sql/statement.ts';
import type { StoreDeps } from '../store-deps.ts';

/** Stores the members of a batch as the dependencies of the batch's id. */
export class MikroOrmBatchStore implements BatchStore {
  readonly #session: Session;

  constructor({ session }: StoreDeps) {
    this.#session = session;
  }

  async addMembers(scope: string, batchId: string, ids: readonly string[]): Promise<number> {
    const { write, tables } = this.#session;
    const hash = scopeHash(scope);
    let added = 0;
    for (const slice of slicesOf(ids, 5000)) {
      const rows = await write(sql`
        insert into ${tables.dependency} (scope_hash, job_id, parent_id) ${values(slice.map(id => [hash, batchId, id]))}
        on conflict do nothing returning parent_id
      `);
      added += rows.length;
    }

    return added;
  }

  async count(scope: string, { batchId, total }: Pick<Checkpoint, 'batchId' | 'total'>): Promise<BatchCounts> {
    const { read, tables } = this.#session;
    const rows = await read(sql`
      select state, count(*) as members
      from (
        select ${stateOfParent(tables, 'cancelled')} as state from ${tables.dependency} d
        where d.scope_hash = ${scopeHash(scope)} and d.job_id = ${batchId}
      ) m
      group by state
    `);

    return batchCountsOf(
      total,
      rows.map(row => [row.state as JobState, Number(row.members)]),
    );
  }

  async hasPendingMember(scope: string, batchId: string): Promise<boolean> {
    return (await this.count(scope, { batchId, total: 0 })).pending > 0;
  }
}
