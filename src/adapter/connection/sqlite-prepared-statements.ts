import type { EntityManager } from '@mikro-orm/core';
import { nativeClientOf, type Kysely } from '../patches/native-client.ts';
import type { Row, Statement, Value } from '../sql/statement.ts';
import {
  isUnchangedByOnQuery,
  kyselyConnectionOf,
  maxStatements,
  onConnection,
  type KyselyConnection,
  type PreparedStatements,
  type SendOptions,
} from './prepared-statements.ts';

/** The part of better-sqlite3 that the library uses. libsql has the same API. */
interface Database {
  prepare(sql: string): CompiledStatement;
}

interface CompiledStatement {
  readonly reader: boolean;
  all(values: readonly unknown[]): Row[];
  run(values: readonly unknown[]): unknown;
}

/**
 * Caches compiled better-sqlite3 statements on MikroORM 7.2 and later, because SQLite takes longer to compile them than
 * to execute them.
 */
export class SqlitePreparedStatements implements PreparedStatements {
  readonly #em: EntityManager;
  readonly #connection: KyselyConnection | null;
  /** Keyed by database object, because a closed ORM may reconnect with a new one. */
  readonly #compiled = new WeakMap<Database, Map<string, CompiledStatement>>();
  /** The database of each open transaction, which saves an asynchronous lookup per statement. */
  readonly #databases = new WeakMap<Kysely, Database>();

  constructor(em: EntityManager) {
    this.#em = em;
    this.#connection = kyselyConnectionOf(em);
  }

  async send(statement: Statement, options: SendOptions): Promise<Row[]> {
    const { on } = options;
    const database = isUnchangedByOnQuery(this.#em, statement)
      ? ((on && this.#databases.get(on)) ?? (await this.#findDatabase(on)))
      : null;
    if (database === null) {
      return options.sendUnprepared();
    }
    if (statement.sql.startsWith('pragma ')) {
      // A pragma takes effect when it is compiled, so it isn't cached. A transaction holds the only connection, so
      // there it can skip the ORM's query path, which takes far longer than the pragma.
      return on === undefined ? options.sendUnprepared() : execute(database.prepare(statement.sql), statement);
    }

    return onConnection(this.#em, this.#connection!, statement, options, async () =>
      execute(this.#compile(database, statement.sql), statement),
    );
  }

  async #findDatabase(transaction: Kysely | undefined): Promise<Database | null> {
    const client = await nativeClientOf(this.#em);
    if (!isDatabase(client)) {
      return null;
    }
    if (transaction !== undefined) {
      this.#databases.set(transaction, client);
    }

    return client;
  }

  #compile(database: Database, sql: string): CompiledStatement {
    const known = this.#compiled.get(database) ?? new Map<string, CompiledStatement>();
    let compiled = known.get(sql);

    if (compiled === undefined) {
      if (known.size === maxStatements) {
        known.clear();
      }
      compiled = database.prepare(sql);
      known.set(sql, compiled);
      this.#compiled.set(database, known);
    }

    return compiled;
  }
}

function execute(compiled: CompiledStatement, { params }: Statement): Row[] {
  const values = params.map(toBindable);
  return compiled.reader ? compiled.all(values) : (compiled.run(values), []);
}

function isDatabase(client: Partial<Database> | undefined): client is Database {
  return typeof client?.prepare === 'function';
}

/** better-sqlite3 can't bind booleans. */
function toBindable(value: Value): unknown {
  return typeof value === 'boolean' ? Number(value) : value;
}
