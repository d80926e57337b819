import { TransactionEndedError } from '../core/basics/errors.ts';
import { AsyncVariable } from '../core/loops/async-context.ts';
import type { MemoryDatabase } from './tables/memory-database.ts';
import type { StoredJob } from './tables/rows.ts';

/** A write that waits for the commit. */
export interface Write {
  readonly database: MemoryDatabase;
  /** The jobs that it inserts. */
  readonly jobs: readonly StoredJob[];
  readonly apply: () => void;
}

/** A transaction, or one of its savepoints. */
export interface Level {
  readonly transaction: MemoryTransaction;
  /** The number of savepoints around the calling code. */
  readonly depth: number;
}

/** The transaction of the calling code's `job.transactional()`, batch or step. */
export const handlerTransaction = new AsyncVariable<MemoryTransaction>();

/** The writes of one transaction. The tables don't have them until it commits, so no executor can see them. */
export class MemoryTransaction {
  #writes: Array<Write & { depth: number }> = [];
  #state: 'open' | 'committed' | 'rolledBack' = 'open';

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  /** Commits if `work` resolves, and rolls back if it rejects. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    try {
      const result = await handlerTransaction.run(this, work);
      this.commit();
      return result;
    } finally {
      this.rollBack();
    }
  }

  /** @throws TransactionEndedError after a rollback */
  add(write: Write, depth = 0): void {
    if (this.#state === 'rolledBack') throw rolledBackError();
    if (this.#state === 'committed') return write.apply();

    this.#writes.push({ ...write, depth });
    write.database.transactions.add(this);
  }

  jobsIn(database: MemoryDatabase): StoredJob[] {
    return this.#writes.flatMap(write => (write.database === database ? write.jobs : []));
  }

  /** Releases the savepoint at this depth, or commits the transaction. */
  commit(depth = 0): void {
    if (depth === 0) return this.#end('committed').forEach(write => write.apply());

    for (const write of this.#writes) write.depth = Math.min(write.depth, depth - 1);
  }

  /** Rolls back the savepoint at this depth, or the transaction. */
  rollBack(depth = 0): void {
    if (depth === 0) this.#end('rolledBack');
    this.#writes = this.#writes.filter(write => write.depth < depth);
  }

  #end(state: 'committed' | 'rolledBack'): Write[] {
    if (this.#state === 'open') this.#state = state;
    this.#writes.forEach(({ database }) => database.transactions.delete(this));

    return this.#writes.splice(0);
  }
}

export function rolledBackError(): TransactionEndedError {
  return new TransactionEndedError('It was rolled back, so nothing was staged. Await every `stage()` in it.');
}
