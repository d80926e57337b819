import type { EntityManager } from '@mikro-orm/core';
import type { Kysely } from '../drivers/kysely.ts';
import { kyselyConnectionOf, type Connection7 } from '../drivers/mikro-orm.ts';
import type { CompiledStatement, SqliteDatabase } from '../drivers/sqlite.ts';
import { nativeClientOf } from '../patches/native-client.ts';
import type { Row, Statement, Value } from '../sql/statement.ts';
import {
  isUnchangedByOnQuery,
  maxStatements,
  type PreparedStatements,
  type SendOptions,
} from './prepared-statements.ts';
import { onConnection } from './raw-queries.ts';

type Compiler = Pick<SqliteDatabase, 'prepare'>;

/**
 * Caches compiled better-sqlite3 statements on MikroORM 7, because SQLite takes longer to compile them than
 * to execute them.
 */
export class SqlitePreparedStatements implements PreparedStatements {
  readonly #em: EntityManager;
  readonly #connection: Connection7 | null;
  /** Keyed by database object, because a closed ORM may reconnect with a new one. */
  readonly #compiled = new WeakMap<Compiler, Map<string, CompiledStatement>>();
  /** The database of each open transaction, which saves an asynchronous lookup per statement. */
  readonly #databases = new WeakMap<Kysely, Compiler>();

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

  async #findDatabase(transaction: Kysely | undefined): Promise<Compiler | null> {
    const client = await nativeClientOf(this.#em);
    if (!canCompile(client)) {
      return null;
    }
    if (transaction !== undefined) {
      this.#databases.set(transaction, client);
    }

    return client;
  }

  #compile(database: Compiler, sql: string): CompiledStatement {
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

function canCompile(client: Partial<Compiler> | undefined): client is Compiler {
  return typeof client?.prepare === 'function';
}

/** better-sqlite3 can't bind booleans. */
function toBindable(value: Value): unknown {
  return typeof value === 'boolean' ? Number(value) : value;
}
