import type { MikroORM } from '@mikro-orm/core';

/** The parts of a `pg` client that the CLI uses. */
export interface Client {
  readonly host: string;
  readonly database: string;
  readonly processID?: number | null;
  query(sql: string): Promise<{ readonly rows: ReadonlyArray<Readonly<Record<string, unknown>>> }>;
  on(event: 'notification', listener: () => void): void;
}

interface Pool7 {
  connect?(): Promise<Client & { release(): void }>;
}

interface Connection6 {
  getKnex?(): {
    readonly client: { acquireConnection(): Promise<Client>; releaseConnection(client: Client): Promise<void> };
  };
}

/**
 * Borrows a `pg` client from the pool. Returns null if the driver exposes none: MikroORM 7.0 and 7.1, or a custom
 * dialect.
 */
export async function withClient<T>(orm: MikroORM, work: (client: Client) => Promise<T>): Promise<T | null> {
  const connection = orm.em.getConnection() as unknown as Connection6 & { getNativeClient?(): Promise<Pool7> };
  if (connection.getKnex !== undefined) {
    const { client: knex } = connection.getKnex();
    const client = await knex.acquireConnection();
    return work(client).finally(() => knex.releaseConnection(client));
  }

  const pool = await connection.getNativeClient?.().catch(() => undefined);
  const client = await pool?.connect?.();
  return client === undefined ? null : work(client).finally(() => client.release());
}
