import { settlesWithin } from '../../core/loops/waiting.ts';

/** Most transactions end within this time. Waiting for them avoids deadlocks between the steps of one job. */
const patienceMs = 250;

/** By driver: the commit that is using the spare connection of its pool. */
const spareUsers = new WeakMap<object, Promise<unknown>>();

/**
 * Lets the parallel steps of an attempt take turns on the one connection that the pool's budget counts for it.
 *
 * The callback of a transaction may await a plain step, whose commit can't wait for that transaction to end. So one
 * commit per pool at a time may use one of the two connections that the budget keeps for short statements.
 */
export class ConnectionTurns {
  readonly #pool: object | null;
  #lastTurn: Promise<unknown> = Promise.resolve();
  #transaction: { readonly ended: Promise<unknown>; isLong: boolean } | null = null;

  /** @param pool identifies the pool; null if the database has one connection */
  constructor(pool: object | null) {
    this.#pool = pool;
  }

  /** Runs a transactional step or page. The executor starts only one at a time. */
  async transaction<T>(transact: () => Promise<T>): Promise<T> {
    const { result, ended } = await this.#inTurn(async () => {
      const result = transact();
      const ended = settled(result).then(() => (this.#transaction = null));
      this.#transaction = { ended, isLong: false };

      return { result, ended };
    });

    return ended.then(() => result);
  }

  /**
   * Runs the write with which a plain step ends.
   *
   * @param joinTransaction called instead if a long transaction holds the only connection
   */
  commit<T>(write: () => Promise<T>, joinTransaction?: () => T): Promise<T> {
    return this.#inTurn(async () => {
      const [pool, transaction] = [this.#pool, this.#transaction];
      if (transaction === null) return write();

      transaction.isLong ||= !(await settlesWithin(transaction.ended, patienceMs));
      if (pool === null) {
        return this.#transaction !== null && joinTransaction ? joinTransaction() : transaction.ended.then(write);
      }

      while (this.#transaction !== null && spareUsers.has(pool)) {
        await Promise.race([transaction.ended, spareUsers.get(pool)]);
      }

      const result = write();
      if (this.#transaction !== null) {
        // When the transaction ends, the commit counts as the attempt's connection.
        const freed = Promise.race([settled(result), transaction.ended]).then(() => spareUsers.delete(pool));
        spareUsers.set(pool, freed);
      }
      return result;
    });
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#lastTurn.then(work);
    this.#lastTurn = settled(result);

    return result;
  }
}

function settled(promise: Promise<unknown>): Promise<unknown> {
  return promise.catch(() => {});
}
