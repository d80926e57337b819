import { slicesOf } from '../../../core/basics/slices.ts';
import type { BatchStore } from '../../../core/contracts/step-store.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import type { JobState } from '../../../core/job/states.ts';
import { batchCountsOf } from '../../../core/job/steps/step-rules.ts';
import type { BatchCounts, Checkpoint } from '../../../core/job/steps/step.ts';
import { missingParents } from '../../sql/dependencies.ts';
import { sql } from '../../sql/statement.ts';
import { countMembers, insertMembers, pendingMember, type BatchKey } from '../../sql/batches.ts';
import type { TransitionDeps } from '../store-deps.ts';

const membersPerInsert = 1000;

/** Stores the members of a batch as its dependencies, so that every way in which a job ends already looks for them. */
export class MikroOrmBatchStore implements BatchStore {
  readonly #deps: Pick<TransitionDeps, 'session' | 'dialect'>;

  constructor(deps: Pick<TransitionDeps, 'session' | 'dialect'>) {
    this.#deps = deps;
  }

  async addMembers(scope: string, batchId: string, ids: readonly string[]): Promise<number> {
    const { write, tables } = this.#deps.session;
    let added = 0;
    for (const some of slicesOf(ids, membersPerInsert)) {
      added += (await write(insertMembers(tables, scopeHash(scope), batchId, some))).length;
    }

    return added;
  }

  async findUnkept(scope: string, ids: readonly string[]): Promise<string | undefined> {
    const { read, tables } = this.#deps.session;
    const hash = scopeHash(scope);
    for (const some of slicesOf(ids, membersPerInsert)) {
      const members = some.map(id => [hash, 'batch', id] as const);
      const flawed = await read(missingParents(tables, members, read.currentRead));
      const unkept = flawed.find(({ flaw }) => flaw !== 'mergeable');
      if (unkept !== undefined) return unkept.parent_id as string;
    }

    return undefined;
  }

  async count(scope: string, { batchId, total }: Pick<Checkpoint, 'batchId' | 'total'>): Promise<BatchCounts> {
    const { read, tables } = this.#deps.session;
    const rows = batchId === null ? [] : await read(countMembers(tables, keyOf(scope, batchId)));

    return batchCountsOf(
      total,
      rows.map(({ state, count }) => [state as JobState, Number(count)]),
    );
  }

  async hasPendingMember(scope: string, batchId: string): Promise<boolean> {
    const { session, dialect } = this.#deps;
    // A job that was running before it became a member may be ending in a transaction that hasn't seen the batch, and
    // so will wake nobody. The open transaction of a test would keep the locks and their timeout.
    if (!session.isTransaction) {
      await dialect.touchParents(session, [[scopeHash(scope), batchId]]);
    }

    return (await session.read(pendingMember(session.tables, keyOf(scope, batchId)))).length > 0;
  }
}

function keyOf(scope: string, batchId: string): BatchKey {
  return { scopeHash: sql`${scopeHash(scope)}`, id: sql`${batchId}` };
}
