import type { Settlement } from '../core/contracts/attempt.ts';
import type { ExecutorEnvironment } from '../core/contracts/executor-environment.ts';
import type { JobStore, SettleAnswer } from '../core/contracts/job-store.ts';
import type { StepAttempt, StepEnvironment, StepMode } from '../core/contracts/step-environment.ts';
import type { MemoryStepStore } from './memory-step-store.ts';
import { MemoryTransaction } from './memory-transaction.ts';

type Store = Pick<JobStore, 'settle' | 'status'> & { readonly steps: MemoryStepStore };

/** Runs handlers without a database: they get no EntityManager, and their transactions hold only staged jobs. */
export class MemoryEnvironment implements ExecutorEnvironment<undefined>, StepEnvironment<undefined> {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  async check(): Promise<{ readonly connections: null }> {
    return { connections: null };
  }

  /** With a database, this throws inside an application's transaction. Here it never does, because it needs no connection. */
  refuseTransaction(): void {}

  run<T>(work: (em: undefined) => Promise<T>): Promise<T> {
    return work(undefined);
  }

  /** Runs `work`, then `settle`, which records the attempt's outcome. If either fails, the staged jobs are dropped. */
  transactional<T>(
    em: undefined,
    work: (em: undefined) => Promise<T>,
    settle: (store: Pick<JobStore, 'settle'>, result: T) => Promise<void>,
  ): Promise<T> {
    const store = {
      steps: this.#store.steps,
      settle: (settlements: readonly Settlement[]) => this.#settleAllOrNone(settlements),
    };

    return new MemoryTransaction().run(async () => {
      const result = await work(em);
      await settle(store, result);

      return result;
    });
  }

  /** Settlements aren't rolled back, so the successes of a batch must not be written unless all of them can be. */
  async #settleAllOrNone(settlements: readonly Settlement[]): Promise<SettleAnswer[]> {
    const statuses = settlements.length > 1 ? await this.#store.status(settlements) : undefined;

    return statuses?.some(status => status !== 'active')
      ? statuses.map(status => (status === 'active' ? { answer: 'settled', state: 'succeeded' } : { answer: 'lost' }))
      : this.#store.settle(settlements);
  }

  stepMode(_: unknown, { checkpoints }: StepAttempt): StepMode<undefined> {
    return {
      step: async ({ work }) => {
        const step = await work();
        if (!(await checkpoints.write(step))) throw await checkpoints.refusalOf(step);

        return step;
      },
      transaction: ({ work, checkpoint }) => {
        const transaction = new MemoryTransaction();

        return transaction.run(async () => {
          const result = await work(undefined);
          await checkpoint({ steps: this.#store.steps.inHandlerTransaction(transaction) }, result);

          return result;
        });
      },
      complete: (transactional, work) => transactional(() => work(undefined)),
    };
  }

  resolvesTo(): boolean {
    return true;
  }
}
