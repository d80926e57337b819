import type { ExecutorEnvironment } from '../core/contracts/executor-environment.ts';
import type { JobStore } from '../core/contracts/job-store.ts';

/** Runs handlers without a database: they get no EntityManager and no transaction to roll back. */
export class MemoryEnvironment implements ExecutorEnvironment<undefined> {
  readonly #store: Pick<JobStore, 'settle'>;

  constructor(store: Pick<JobStore, 'settle'>) {
    this.#store = store;
  }

  async check(): Promise<{ readonly connections: null }> {
    return { connections: null };
  }

  /** With a database, this throws inside an application's transaction. Here it never does, because there are none. */
  refuseTransaction(): void {}

  run<T>(work: (em: undefined) => Promise<T>): Promise<T> {
    return work(undefined);
  }

  /** Runs `work`, then `settle`, which records the attempt's outcome. If either fails, nothing is rolled back. */
  async transactional<T>(
    em: undefined,
    work: (em: undefined) => Promise<T>,
    settle: (store: Pick<JobStore, 'settle'>, result: T) => Promise<void>,
  ): Promise<T> {
    const result = await work(em);
    await settle(this.#store, result);

    return result;
  }
}
