import type { EntityManager } from '@mikro-orm/core';
import { hasNoPool } from '../connection/has-no-pool.ts';
import { nativeClientOf } from '../connection/native-client.ts';
import type { Row, Run } from '../sql/session.ts';

interface Pool {
  /** Whether `end()` has been called. */
  readonly ending: boolean;
  query(sql: string): Promise<{ readonly rows: Row[] }>;
}

/**
 * Sends fire-and-forget statements directly on the application's `pg` pool. Kysely (seen with 0.29.6) never releases a
 * connection that was still connecting when `orm.close()` was called, so the close would hang. A statement that fails
 * because the pool is closing is dropped silently.
 *
 * @param otherwise the fallback if the driver exposes no pool (MikroORM 6, an application-supplied Kysely)
 */
export function onPool(em: EntityManager, otherwise: Run): Run {
  const platform = em.getPlatform() as unknown as { formatQuery(sql: string, params: readonly unknown[]): string };

  return async statement => {
    const pool = (await nativeClientOf(em)) as Pool | undefined;

    if (pool === undefined) {
      return otherwise(statement);
    }

    try {
      return (await pool.query(platform.formatQuery(statement.sql, statement.params))).rows;
    } catch (error) {
      if (pool.ending) {
        return [];
      }
      throw error;
    }
  };
}

/** Whether the ORM is open. A statement after `close()` would make MikroORM 7 reconnect. */
export function isConnected(em: EntityManager): boolean {
  const connection = em.getConnection('write') as unknown as { readonly connected?: boolean };
  return connection.connected !== false && !hasNoPool(em);
}
