import { Migration } from '@mikro-orm/migrations';
import { UnsupportedDriverError } from '../src/core/basics/errors.ts';
import { lockTablesFor } from './lock-job-tables.ts';
import { waitForWriteLock } from './wait-for-write-lock.ts';

export type Dialect = 'postgresql' | 'mysql' | 'sqlite';

type Statements = Partial<Record<Dialect, (schema?: string) => string[]>>;

/** A migration with separate statements for each database. `schema` is set if the application's tables are in one. */
export abstract class JobMigration extends Migration {
  constructor(...args: ConstructorParameters<typeof Migration>) {
    super(...args);

    // MikroORM has no asynchronous hook before a migration's statements, but it awaits `up()` and `down()`.
    for (const direction of ['up', 'down'] as const) {
      const addStatements = this[direction].bind(this);
      this[direction] = () => {
        const added = addStatements();

        return this.ctx !== undefined && this.#dialect() === 'sqlite'
          ? Promise.resolve(added).then(() => this.#waitForWriteLock())
          : added;
      };
    }
  }

  /** Adds nothing for a database that has no statements. */
  protected addFor(statements: Statements): void {
    const dialect = this.#dialect();
    const own = statements[dialect]?.(this.#schema());
    if (own === undefined) return;

    for (const sql of dialect === 'postgresql' ? this.#besideLiveTraffic(own) : own) this.addSql(sql);
  }

  /**
   * Like `addFor`, but keeps MySQL's statements on one connection. Without a transaction, the migrator would spread them over
   * the pool.
   *
   * @internal
   */
  protected async alterFor(statements: Required<Statements>): Promise<void> {
    if (this.#dialect() !== 'mysql') return this.addFor(statements);
    if (this.#isTransactional()) return this.addFor({ mysql: schema => withScopedTimeout(statements.mysql(schema)) });

    await this.driver.getConnection().transactional(async transaction => {
      try {
        for (const sql of statements.mysql(this.#schema())) await this.driver.execute(sql, [], 'all', transaction);
      } catch (error) {
        await this.#restoreLockTimeout(statements, transaction);
        throw error;
      }
    });
  }

  /** Sends the last statement of `alterOnMysql`, which a failure skips. Its own error would hide that of the migration. */
  async #restoreLockTimeout({ mysql }: Required<Statements>, transaction: unknown): Promise<void> {
    await Promise.allSettled([this.driver.execute(mysql().at(-1)!, [], 'all', transaction)]);
  }

  #besideLiveTraffic(statements: readonly string[]): string[] {
    const { allOrNothing } = this.config.get('migrations');
    const isTransactional = this.#isTransactional();
    const locks = lockTablesFor(statements, this.#schema(), isTransactional && allOrNothing !== false);
    const all = [...locks, ...statements.map(skipIfExists)];

    // Locks last until the end of the transaction. PostgreSQL runs the statements of one query in one transaction.
    return isTransactional ? all : [all.join(';\n')];
  }

  #isTransactional(): boolean {
    return this.config.get('migrations').transactional !== false && this.isTransactional();
  }

  #waitForWriteLock(): Promise<void> {
    const table = this.driver.getPlatform().quoteIdentifier(this.config.get('migrations').tableName!);

    return waitForWriteLock(sql => this.execute(sql), this.ctx as object, table);
  }

  #dialect(): Dialect {
    const platform = this.driver.getPlatform();
    if (platform.getDefaultSchemaName() === 'public') return 'postgresql';
    if (platform.getDefaultCharset() === 'utf8mb4') return 'mysql';
    if (platform.getSchemaHelper()?.supportsSchemaConstraints() === false) return 'sqlite';

    throw new UnsupportedDriverError(this.driver.constructor.name);
  }

  /**
   * The entities' own schema wins, as it does in the library's statements. Undefined for the default one: then
   * `migrator.up({ schema })` decides by its search path.
   */
  #schema(): string | undefined {
    const own = [...this.driver.getMetadata()].find(meta => meta.className === 'DurableJob')?.schema;
    const schema = own && own !== '*' ? own : this.config.get('schema');

    return schema === this.driver.getPlatform().getDefaultSchemaName() ? undefined : schema;
  }
}

/**
 * On MariaDB, applies the lock timeout of `alterOnMysql` to each change instead of the session, where a failure would leave
 * it. MySQL has no such syntax. A `finally` isn't possible: the migrator sends these statements, after the `use` of
 * `migrator.up({ schema })`, and doesn't report their failure to the migration.
 */
function withScopedTimeout([setup, ...changes]: readonly string[]): string[] {
  const forOneStatement = `/*M! set statement ${/lock_wait_timeout = \d+/.exec(setup!)![0]} for */ `;

  return [
    setup!,
    'set lock_wait_timeout = coalesce(/*M! @durable_job_ddl_wait, */ @@lock_wait_timeout)',
    ...changes.map(sql => (sql.startsWith('execute ') ? forOneStatement + sql : sql)),
  ];
}

/** To keep the locks short on large tables, an operator may add a column and build its indexes concurrently beforehand. */
function skipIfExists(statement: string): string {
  return statement.replaceAll(/\b(add column|create index) "/g, '$1 if not exists "');
}
