// The parts of the SQLite drivers that the library uses. All are public.

/** The single connection of better-sqlite3 or libsql, which MikroORM 7 exposes. */
export interface SqliteDatabase extends SqliteState {
  exec(sql: string): unknown;
  prepare(sql: string): CompiledStatement;
}

export interface SqliteState {
  /** False after `orm.close()`. A reopened ORM has a new database object. */
  readonly open: boolean;
  readonly inTransaction: boolean;
}

export interface CompiledStatement {
  /** Whether it returns rows. */
  readonly reader: boolean;
  all(values: readonly unknown[]): Array<Record<string, unknown>>;
  run(values: readonly unknown[]): unknown;
}

export function isSqlite(client: object): client is SqliteDatabase {
  const { inTransaction, exec, prepare } = client as Partial<SqliteDatabase>;
  return typeof inTransaction === 'boolean' && typeof exec === 'function' && typeof prepare === 'function';
}

/** A connection of `sqlite3` 5, the driver of MikroORM 6. */
interface Sqlite3Database {
  /** Runs later statements in the order they were sent. In the other drivers, it copies the whole database. */
  serialize(): void;
  parallelize(): void;
}

export function isSqlite3(client: object | undefined): client is Sqlite3Database {
  return (client as Partial<Sqlite3Database> | undefined)?.parallelize !== undefined;
}
