import type { EntityManager } from '@mikro-orm/core';
import type { Kysely, RawConnection } from '../patches/native-client.ts';
import type { Row, Statement } from '../sql/statement.ts';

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
export interface KyselyConnection {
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
export function isUnchangedByOnQuery(em: EntityManager, { sql, params }: Statement): boolean {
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
