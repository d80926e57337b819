import type { EntityManager } from '@mikro-orm/core';
import { createHash } from 'node:crypto';
import type { Clock, Micros } from '../../core/basics/clock.ts';
import { nativeClientOf, type Kysely, type RawConnection } from '../patches/native-client.ts';
import { isPreparedStatementRejected } from '../sql/database-errors.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { list, Raw, sql, type Row, type Statement, type Value } from '../sql/statement.ts';

/** Returns null if prepared statements are disabled, so that everything is sent as plain SQL. */
export function preparedStatementsOf(
  em: EntityManager,
  dialect: SqlDialect,
  clock: Clock,
  isWanted?: boolean,
): PreparedStatements | null {
  if (isWanted === false) {
    return null;
  }

  switch (dialect.preparedStatements) {
    case 'named':
      return new PostgresqlPreparedStatements(em, clock, isWanted);
    case 'none':
      return null;
    case 'handles':
      return new SqlitePreparedStatements(em);
  }
}

/** Sends statements as prepared statements, so that the database reuses their plans. */
export interface PreparedStatements {
  send(statement: Statement, options: SendOptions): Promise<Row[]>;
  /**
   * Sends a batch of statements on a connection, those with `isPrepared` as calls of prepared statements.
   *
   * @param send sends the statements in one message
   */
  sendBatch?(
    connection: RawConnection,
    statements: readonly Statement[],
    send: (statements: readonly Statement[]) => Promise<Row[]>,
  ): Promise<Row[]>;
}

export interface SendOptions {
  /** The transaction to use. Defaults to any connection. */
  readonly on?: Kysely | undefined;
  /** Called once the connection is acquired. If it throws, nothing is sent. */
  readonly onAcquired?: () => void;
  /** The fallback that sends the statement as plain SQL if it can't be prepared. */
  readonly sendUnprepared: () => Promise<Row[]>;
}

/**
 * The low-level methods of MikroORM 7's connection. Its `execute` inlines parameter values into the SQL, so it can't
 * send prepared statements.
 */
interface KyselyConnection {
  ensureConnection(): Promise<void>;
  getClient(): Kysely;
  /** The driver's native client. Rejects for an application-supplied Kysely. Missing before 7.2. */
  getNativeClient?(): Promise<unknown>;
  /** Runs `work` and logs it like one of the ORM's own queries. */
  executeQuery<T>(query: string, work: () => Promise<T>, context: object): Promise<T>;
}

/** Null unless the connection has `getNativeClient` (MikroORM 7.2 and later). */
export function kyselyConnectionOf(em: EntityManager): KyselyConnection | null {
  const connection = em.getConnection('write') as unknown as Partial<KyselyConnection>;
  return typeof connection.getNativeClient === 'function' ? (connection as KyselyConnection) : null;
}

/**
 * Whether the application's `onQuery` hook leaves the SQL unchanged. Text that it adds may differ per call, so a
 * changed statement isn't prepared.
 */
function isUnchangedByOnQuery(em: EntityManager, { sql, params }: Statement): boolean {
  const onQuery = em.config.get('onQuery' as never) as unknown as (sql: string, params: readonly unknown[]) => string;
  return onQuery(sql, params) === sql;
}

/**
 * Runs `work` on a connection, with the ORM's query logging and exception conversion.
 *
 * @param statement if it is a function, it is called once the connection is acquired
 */
export async function onConnection<T>(
  em: EntityManager,
  connection: KyselyConnection,
  statement: Statement | (() => Statement),
  { on, onAcquired = () => {} }: Pick<SendOptions, 'on' | 'onAcquired'>,
  work: (connection: RawConnection, statement: Statement) => Promise<T>,
): Promise<T> {
  await connection.ensureConnection();
  const executor = (on ?? connection.getClient()).getExecutor();
  const showsValues = em.config.getLogger().isEnabled('query-params');

  try {
    return await executor.provideConnection(raw => {
      // `onAcquired` throws if the wait for the connection timed out. The statement is then neither sent nor logged.
      onAcquired();
      const { sql, params } = typeof statement === 'function' ? statement() : statement;
      const query = showsValues ? em.getPlatform().formatQuery(sql, params) : sql;
      return connection.executeQuery(query, () => work(raw, { sql, params }), { query: sql, params });
    });
  } catch (error) {
    throw em.getDriver().convertException(error as Error);
  }
}

/**
 * Cached plans are discarded at an interval that doubles from `initialPlanTtl` up to `maxPlanTtl`, because a plan made
 * for an empty table scans the whole table after it has grown.
 */
const initialPlanTtl: Micros = 100_000;
const maxPlanTtl: Micros = 5_000_000;
/**
 * A connection counts as idle after this time without a prepared statement. Its next statement, such as the claim of a
 * single new job, shouldn't wait a round trip for expired plans to be discarded.
 */
const idleAfter: Micros = 50_000;

/**
 * The most statements to prepare; later ones are sent as plain SQL. Each costs about 50 KB in every backend process,
 * and an application that enqueues jobs in many schemas has different SQL for each schema.
 */
const maxStatements = 100;

const backendPid = sql`select pg_backend_pid() as pid`;

/** The part of a `pg` pool used here: its clients, the backend PID reported to each, and the `Query` class. */
interface Pool {
  readonly _clients?: ReadonlyArray<{ readonly processID?: number | null }>;
  readonly Client?: { readonly Query?: QueryClass };
}

type QueryClass = new (query: NamedQuery & { values: Statement['params']; callback: QueryCallback }) => object;

type QueryCallback = (error: Error | null, result: { readonly rows: Row[] }) => void;

/** When a connection's cached plans were last reset, how long they are kept, and when its last statement ended. */
interface PlanCache {
  resetAt: Micros;
  ttl: Micros;
  usedAt: Micros;
  /** The names of the statements that were prepared for batches. */
  readonly batched: Set<string>;
}

interface NamedQuery {
  readonly name: string;
  readonly text: string;
}

/**
 * Uses named `pg` prepared statements on MikroORM 7.2 and later, because the statement that claims ten jobs takes
 * longer to parse and plan than to execute. Falls back to plain SQL if they are unavailable, behind a connection pooler
 * such as PgBouncer, or after the server has rejected one (a connection no longer knew it).
 */
export class PostgresqlPreparedStatements implements PreparedStatements {
  readonly #em: EntityManager;
  readonly #connection: KyselyConnection | null;
  readonly #clock: Clock;
  readonly #isTrusted: boolean;
  readonly #queries = new Map<string, NamedQuery>();
  readonly #plans = new WeakMap<RawConnection, PlanCache>();
  /** Null if statements can't be prepared; undefined until that has been checked. */
  #Query: QueryClass | null | undefined;

  /** @param isTrusted skips pooler detection: any pooler is assumed to support prepared statements */
  constructor(em: EntityManager, clock: Clock, isTrusted = false) {
    this.#em = em;
    this.#connection = kyselyConnectionOf(em);
    this.#clock = clock;
    this.#isTrusted = isTrusted;
    this.#Query = this.#connection === null ? null : undefined;
  }

  async send(statement: Statement, options: SendOptions): Promise<Row[]> {
    if (this.#Query === undefined) {
      this.#Query = await this.#queryClass(options.on);
    }
    const Query = this.#Query;
    const query = Query === null ? null : this.#queryFor(statement.sql);
    if (Query === null || query === null || !isUnchangedByOnQuery(this.#em, statement)) {
      return options.sendUnprepared();
    }

    try {
      return await onConnection(this.#em, this.#connection!, statement, options, connection =>
        this.#execute(connection, Query, query, statement.params),
      );
    } catch (error) {
      // A rejected prepared statement wasn't executed. Its retry and all later statements are sent as plain SQL.
      if (isPreparedStatementRejected(error)) {
        this.#Query = null;
      }
      throw error;
    }
  }

  /** A batch has no parameters, so it uses SQL's `prepare` and `execute`. Until `send` has ruled out a pooler, it doesn't. */
  async sendBatch(
    connection: RawConnection,
    statements: readonly Statement[],
    send: (statements: readonly Statement[]) => Promise<Row[]>,
  ): Promise<Row[]> {
    if (!this.#Query || !statements.some(({ isPrepared }) => isPrepared)) {
      return send(statements);
    }

    const plans = this.#plansOf(connection);
    const calls: Statement[] = [];
    try {
      if (this.#resetIfExpired(plans)) {
        await connection.executeQuery({ sql: 'discard plans', parameters: [] });
      }
      for (const statement of statements) {
        calls.push(await this.#callOf(connection, plans, statement));
      }
      return await send(calls);
    } catch (error) {
      if (isPreparedStatementRejected(error)) {
        this.#Query = null;
      }
      throw error;
    }
  }

  async #callOf(connection: RawConnection, { batched }: PlanCache, statement: Statement): Promise<Statement> {
    const query = statement.isPrepared ? this.#queryFor(statement.sql) : null;
    if (query === null) {
      return statement;
    }

    // `pg` may have prepared the same text under the plain name.
    const name = `${query.name}_batch`;
    if (!batched.has(name)) {
      await connection.executeQuery({ sql: `prepare ${name} as ${query.text}`, parameters: [] });
      batched.add(name);
    }
    return sql`execute ${new Raw(name)}(${list(statement.params)})`;
  }

  #plansOf(connection: RawConnection): PlanCache {
    const now = this.#clock.now();
    const plans = this.#plans.get(connection) ?? { resetAt: now, ttl: initialPlanTtl, usedAt: now, batched: new Set() };
    this.#plans.set(connection, plans);

    return plans;
  }

  #hasExpired({ resetAt, ttl }: PlanCache): boolean {
    return Math.abs(this.#clock.now() - resetAt) >= ttl;
  }

  /** @returns whether the plans had expired, so that the caller must discard them */
  #resetIfExpired(plans: PlanCache): boolean {
    const hasExpired = this.#hasExpired(plans);
    if (hasExpired) {
      plans.resetAt = this.#clock.now();
      plans.ttl = Math.min(2 * plans.ttl, maxPlanTtl);
    }

    return hasExpired;
  }

  async #execute(
    connection: RawConnection,
    Query: QueryClass,
    query: NamedQuery,
    values: Statement['params'],
  ): Promise<Row[]> {
    const plans = this.#plansOf(connection);
    // The server plans an unnamed statement anew, in the same round trip.
    const name = this.#hasExpired(plans) && this.#clock.now() - plans.usedAt > idleAfter ? '' : query.name;
    if (name !== '' && this.#resetIfExpired(plans)) {
      await connection.executeQuery({ sql: 'discard plans', parameters: [] });
    }

    return new Promise((resolve, reject) => {
      // Pass the callback to the constructor. Otherwise `pg` assigns one to the query later, and V8 retains a function
      // assigned that way, along with the rows, until the next full garbage collection. `executeQuery` resolves without
      // rows once the query is sent.
      const callback: QueryCallback = (error, result) => {
        plans.usedAt = this.#clock.now();
        return error ? reject(error) : resolve(result.rows);
      };
      connection.executeQuery({ sql: new Query({ ...query, name, values, callback }), parameters: [] }).catch(reject);
    });
  }

  /**
   * Names a statement by the hash of its SQL, so the name can't clash with a different statement that other code
   * prepares on the same connection. Returns null if the cache is full.
   */
  #queryFor(statement: string): NamedQuery | null {
    let query = this.#queries.get(statement);
    if (query === undefined) {
      if (this.#queries.size === maxStatements) {
        return null;
      }

      let position = 0;
      const text = statement.replaceAll('?', () => `$${++position}`);
      query = { name: `durable_job_${createHash('sha256').update(text).digest('hex').slice(0, 24)}`, text };
      this.#queries.set(statement, query);
    }

    return query;
  }

  /**
   * Returns `pg`'s `Query` class, or null behind a pooler, which may route the next statement to a backend that hasn't
   * prepared it. A pooler is detected by its made-up backend PID, which differs from `pg_backend_pid()`.
   */
  async #queryClass(on: Kysely | undefined): Promise<QueryClass | null> {
    const pool = (await nativeClientOf(this.#em)) as Pool | undefined;
    const Query = pool?.Client?.Query ?? null;
    if (Query === null || this.#isTrusted) {
      return Query;
    }

    const [row] = await onConnection(this.#em, this.#connection!, backendPid, { on }, async connection => {
      return (await connection.executeQuery({ sql: backendPid.sql, parameters: [] })).rows;
    });
    return pool!._clients?.some(({ processID }) => processID === row!.pid) ? Query : null;
  }
}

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
class SqlitePreparedStatements implements PreparedStatements {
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
