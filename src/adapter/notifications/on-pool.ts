import type { EntityManager } from '@mikro-orm/core';
import { hasNoPool } from '../connection/has-no-pool.ts';
import { nativeClientOf } from '../connection/native-client.ts';
import type { Row, Run } from '../sql/session.ts';

interface Pool {
  /** Whether it was told to end. */
  readonly ending: boolean;
  query(sql: string): Promise<{ readonly rows: Row[] }>;
}

/**
 * Sends statements that nobody waits for on the host's pool itself. Kysely never gives a connection back that was still connecting when
 * `orm.close()` came (seen with 0.29.6), and the close would wait for it forever. What a close overtook is given up in silence.
 *
 * @param otherwise where the driver gives no pool (MikroORM 6, a Kysely that the host made itself)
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

/** Whether the ORM is open: a statement after its end would make MikroORM 7 connect again. */
export function isConnected(em: EntityManager): boolean {
  const connection = em.getConnection('write') as unknown as { readonly connected?: boolean };
  return connection.connected !== false && !hasNoPool(em);
}
