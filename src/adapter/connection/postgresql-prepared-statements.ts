import type { EntityManager } from '@mikro-orm/core';
import { createHash } from 'node:crypto';
import type { Clock } from '../../core/basics/clock.ts';
import type { Micros } from '../../core/basics/time.ts';
import { isPreparedStatementRejected } from '../sql/database-errors.ts';
import { nativeClientOf, type Kysely, type RawConnection } from '../patches/native-client.ts';
import {
  isUnchangedByOnQuery,
  kyselyConnectionOf,
  onConnection,
  type KyselyConnection,
  type PreparedStatements,
  type SendOptions,
} from './prepared-statements.ts';
import { list, Raw, sql, type Row, type Statement } from '../sql/statement.ts';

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
