import type { Kysely, RawConnection } from './prepared-statements.ts';

interface Connection {
  getClient(): Kysely;
}

const ends = /^\s*(commit|end|rollback)\s*;?\s*$/i;

/**
 * Tracks whether SQLite is in a transaction when the driver doesn't expose that, as with an application-supplied
 * dialect. It watches the statements sent and, after an error, which may have aborted the transaction, probes with
 * `begin`. It also turns a rollback outside a transaction into a no-op.
 */
export class WatchedTransactions {
  inTransaction = false;
  readonly #connection: Connection;
  readonly #client: Kysely;

  /** @param transaction the open transaction, if any. It holds the only connection, which is reached through it. */
  static async of(connection: Connection, transaction: Kysely | undefined): Promise<WatchedTransactions> {
    const watched = new WatchedTransactions(connection);
    await (transaction ?? watched.#client).getExecutor().provideConnection(async sqlite => {
      watched.inTransaction = transaction !== undefined && !(await canBegin(sqlite));
      watched.#watch(sqlite);
    });

    return watched;
  }

  private constructor(connection: Connection) {
    this.#connection = connection;
    this.#client = connection.getClient();
  }

  /** False once the ORM has been reopened, which replaces its client. */
  get open(): boolean {
    return this.#connection.getClient() === this.#client;
  }

  #watch(sqlite: RawConnection): void {
    const executeQuery = sqlite.executeQuery.bind(sqlite);

    sqlite.executeQuery = async (query, options) => {
      const text = String(query.sql);
      if (text === 'rollback' && !this.inTransaction) {
        return { rows: [] };
      }

      try {
        const result = await executeQuery(query, options);
        this.inTransaction = text === 'begin' || (this.inTransaction && !ends.test(text));

        return result;
      } catch (error) {
        this.inTransaction &&= !(await canBegin({ executeQuery }));
        throw error;
      }
    };
  }
}

/** Probes with `begin`, which succeeds only outside a transaction. */
async function canBegin(sqlite: RawConnection): Promise<boolean> {
  try {
    await sqlite.executeQuery({ sql: 'begin', parameters: [] });
  } catch {
    return false;
  }

  await sqlite.executeQuery({ sql: 'rollback', parameters: [] });
  return true;
}
