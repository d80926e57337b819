import { AsyncResource } from 'node:async_hooks';
import { nextTurn } from '../../core/loops/next-turn.ts';
import { isTransient } from '../sql/database-errors.ts';
import type { Run } from '../sql/statement.ts';

type Work<T> = (run: Run) => Promise<T>;

interface Entry {
  /** Cancels the call's timeout for getting a connection. Throws if the call has already timed out. */
  readonly onAcquired: () => void;
  /** The call's async context, so that the application's query hooks see the request that a statement belongs to. */
  readonly context: AsyncResource;
  readonly work: Work<unknown>;
  readonly resolve: (result: never) => void;
  readonly reject: (error: unknown) => void;
}

/** The maximum number of transactions per commit. The group holds the only connection while it runs. */
const maxGroupSize = 10;

/**
 * Group commit for single-writer databases: concurrent transactions share one commit, because on disk a commit takes
 * longer than claiming a job or storing its outcome. They run sequentially, in call order. If one fails, all are rolled
 * back and each is rerun alone. If the database is busy, all are rejected and their callers retry.
 */
export class GroupCommit {
  readonly #transaction: <T>(work: Work<T>) => Promise<T>;
  readonly #waiting: Entry[] = [];
  #sending: Promise<void> | null = null;

  constructor(transaction: <T>(work: Work<T>) => Promise<T>) {
    this.#transaction = transaction;
  }

  run<T>(work: Work<T>, onAcquired: () => void): Promise<T> {
    return new Promise((resolve, reject) => {
      const context = new AsyncResource('GroupCommit');
      const workInContext = (run: Run) => context.runInAsyncScope(work, undefined, run);
      this.#waiting.push({ onAcquired, context, work: workInContext, resolve, reject });
      this.#sending ??= this.#sendAll();
    });
  }

  async #sendAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      await nextTurn();
      // The begin and the commit run in the context of the group's first transaction.
      await this.#waiting[0]!.context.runInAsyncScope(() => this.#sendGroup());
    }
    this.#sending = null;
  }

  async #sendGroup(): Promise<void> {
    const waitingAtStart = Math.min(this.#waiting.length, maxGroupSize);
    const group: Entry[] = [];
    let step = 'begin' as 'begin' | 'work' | 'commit';

    try {
      const results = await this.#transaction(async run => {
        step = 'work';
        // Include the entries that arrived during the wait for the connection.
        group.push(...this.#waiting.splice(0, maxGroupSize).filter(admit));
        const results: unknown[] = [];
        for (const { work } of group) {
          results.push(await work(run));
        }
        step = 'commit';

        return results;
      });
      group.forEach(({ resolve }, index) => resolve(results[index] as never));
    } catch (error) {
      if (step === 'begin') {
        // Reject all that were waiting, because one by one each would wait as long again for a `begin` that fails.
        // Entries that arrived later stay queued.
        rejectAll(this.#waiting.splice(0, waitingAtStart), error);
      } else if (step === 'work' && group.length > 1 && !isTransient(error)) {
        await this.#runEach(group);
      } else {
        // A failed commit has an unknown outcome, so the work must not be rerun here.
        rejectAll(group, error);
      }
    }
  }

  async #runEach(group: readonly Entry[]): Promise<void> {
    for (const { work, resolve, reject } of group) {
      await this.#transaction(work).then(result => resolve(result as never), reject);
    }
  }
}

function rejectAll(entries: readonly Entry[], error: unknown): void {
  entries.forEach(({ reject }) => reject(error));
}

function admit({ onAcquired, reject }: Entry): boolean {
  try {
    onAcquired();
    return true;
  } catch (error) {
    reject(error);
    return false;
  }
}
