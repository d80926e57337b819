import type { MikroORM, Options } from '@mikro-orm/core';

/** The part of a Kysely connection that is used here. */
export interface Reserved {
  executeQuery(query: { readonly sql: string; readonly parameters: readonly unknown[] }): Promise<unknown>;
}

/** The part of knex that is used here. */
interface Knex {
  readonly client: { acquireConnection: () => Promise<{ query(sql: string): Promise<unknown> }> };
}

/**
 * Rolls back the transaction that the connection's previous use left open, and begins a read-only one. No setting
 * outlives the transaction, so a pooler can't leak it to other clients.
 */
const begin = 'rollback; begin read only; set local statement_timeout = 10000';

/**
 * The fallback for poolers that reject startup parameters: begins a read-only transaction whenever a connection is
 * acquired from the pool, through MikroORM 7's `onReserveConnection`.
 */
export function readOnlyOptions(configuration: { get(option: never): unknown }): Partial<Options> {
  const host = configuration.get('onReserveConnection' as never) as
    ((connection: unknown) => Promise<void>) | undefined;
  const onReserveConnection = async (connection: Reserved) => {
    await host?.(connection);
    await connection.executeQuery({ sql: begin, parameters: [] });
  };

  // Close idle connections quickly: each holds an open transaction, and so a server connection of the pooler.
  return { onReserveConnection, pool: { min: 0, max: 2, idleTimeoutMillis: 500 } } as unknown as Partial<Options>;
}

/** The MikroORM 6 equivalent of `readOnlyOptions()`. Call it after connecting. */
export function beginReadOnlyWithKnex(orm: MikroORM): void {
  const connection = orm.em.getConnection() as unknown as { getKnex?(): Knex };
  if (connection.getKnex === undefined) {
    return;
  }

  const { client } = connection.getKnex();
  const acquire = client.acquireConnection.bind(client);
  client.acquireConnection = async () => {
    const acquired = await acquire();
    await acquired.query(begin);
    return acquired;
  };
}
