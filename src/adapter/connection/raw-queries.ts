import type { EntityManager } from '@mikro-orm/core';
import type { Kysely, RawConnection } from '../drivers/kysely.ts';
import type { Connection7, OrmConnection } from '../drivers/mikro-orm.ts';
import type { PgClient, PgQuery } from '../drivers/pg.ts';
import type { Statement, Value } from '../sql/statement.ts';
import { sendHidden } from './query-log.ts';

export interface AcquireOptions {
  /** The transaction to use. Defaults to any connection. */
  readonly on?: Kysely | undefined;
  /** Called once the connection is acquired. If it throws, nothing is sent. */
  readonly onAcquired?: () => void;
}

/**
 * Runs `work` on a connection, bypassing the ORM's `execute()` but keeping its query logging and exception conversion.
 *
 * @param statement if it is a function, it is called once the connection is acquired
 */
export async function onConnection<T>(
  em: EntityManager,
  connection: Connection7,
  statement: Statement | (() => Statement),
  { on, onAcquired }: AcquireOptions,
  work: (connection: RawConnection, statement: Statement) => Promise<T>,
): Promise<T> {
  if (on === undefined) await connection.ensureConnection();
  const executor = (on ?? connection.getClient()).getExecutor();

  try {
    return await executor.provideConnection(raw => {
      // `onAcquired` throws if the wait for the connection timed out. The statement is then neither sent nor logged.
      onAcquired?.();
      const built = typeof statement === 'function' ? statement() : statement;
      return logged(em, connection, built, () => work(raw, built));
    });
  } catch (error) {
    throw em.getDriver().convertException(error as Error);
  }
}

export function logged<T>(
  em: EntityManager,
  connection: OrmConnection,
  { sql, params, isHidden }: Statement,
  work: () => Promise<T>,
): Promise<T> {
  const query = em.config.getLogger().isEnabled('query-params') ? em.getPlatform().formatQuery(sql, params) : sql;
  return isHidden
    ? sendHidden(em, { sql, params }, log => connection.executeQuery(query, work, { query: sql, params, ...log }))
    : connection.executeQuery(query, work, { query: sql, params });
}

/** Applies the application's `onQuery` hook, as the ORM's `execute()` would. */
export function sqlAfterOnQuery(em: EntityManager, { sql, params }: Statement): string {
  const onQuery = em.config.get('onQuery' as never) as unknown as (sql: string, params: readonly unknown[]) => string;
  return onQuery(sql, params);
}

/**
 * Sends a `Query` of `pg`, whose callback gets the result.
 *
 * To add its comment, OpenTelemetry's instrumentation (seen with 0.79) passes a plain copy on. `pg` runs that and calls
 * the callback, but returns undefined, which Kysely fails to destructure. That error must not count as the query's.
 */
export function sendQuery(
  connection: RawConnection | PgClient,
  query: PgQuery,
  onUnsent: (error: Error) => void,
): void {
  if (!('executeQuery' in connection)) {
    return void connection.query(query);
  }

  // `pg` replaces the values of a copy with these parameters.
  connection.executeQuery({ sql: query, parameters: query.values ?? [] }).catch((error: Error) => {
    if (error.name !== 'TypeError' || !/destructure|\bcommand\b/.test(error.message)) onUnsent(error);
  });
}

/** A parameter in the text format of PostgreSQL's protocol. */
export function toText(value: Value): string | null {
  return value === null ? null : String(value);
}
