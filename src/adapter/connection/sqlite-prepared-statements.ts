import type { EntityManager } from '@mikro-orm/core';
import { nativeClientOf } from './native-client.ts';
import {
  isUnchangedByOnQuery,
  kyselyConnectionOf,
  onConnection,
  type KyselyConnection,
  type PreparedStatements,
  type SendOptions,
} from './prepared-statements.ts';
import type { Row } from '../sql/session.ts';
import type { Statement, Value } from '../sql/statement.ts';

/** The part of better-sqlite3 that the library uses. libsql has the same API. */
interface Database {
  prepare(sql: string): CompiledStatement;
}

interface CompiledStatement {
  readonly reader: boolean;
  all(values: readonly unknown[]): Row[];
  run(values: readonly unknown[]): unknown;
}

/** Bounds the cache: some statements have different SQL for each length of a list. */
const maxStatements = 100;

/**
 * Caches compiled better-sqlite3 statements on MikroORM 7.2 and later, because SQLite takes longer to compile them than
 * to execute them.
 */
export class SqlitePreparedStatements implements PreparedStatements {
  readonly #em: EntityManager;
  readonly #connection: KyselyConnection | null;
  /** Keyed by database object, because a closed ORM may reconnect with a new one. */
  readonly #compiled = new WeakMap<Database, Map<string, CompiledStatement>>();

  constructor(em: EntityManager) {
    this.#em = em;
    this.#connection = kyselyConnectionOf(em);
  }

  async send(statement: Statement, options: SendOptions): Promise<Row[]> {
    const database = isUnchangedByOnQuery(this.#em, statement) ? await this.#database() : null;
    if (database === null) {
      return options.sendUnprepared();
    }

    return onConnection(this.#em, this.#connection!, statement, options, async () => {
      const compiled = this.#compile(database, statement.sql);
      const values = statement.params.map(toBindable);

      return compiled.reader ? compiled.all(values) : (compiled.run(values), []);
    });
  }

  async #database(): Promise<Database | null> {
    const client = await nativeClientOf(this.#em);
    return isDatabase(client) ? client : null;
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

function isDatabase(client: Partial<Database> | undefined): client is Database {
  return typeof client?.prepare === 'function';
}

/** better-sqlite3 can't bind booleans. */
function toBindable(value: Value): unknown {
  return typeof value === 'boolean' ? Number(value) : value;
}
