import type { EntityManager } from '@mikro-orm/core';

interface Connections {
  ensureConnection(): Promise<void>;
  /** MikroORM 7 */
  getClient?(): { connection(): { execute<T>(work: (connection: unknown) => Promise<T>): Promise<T> } };
  /** MikroORM 6 */
  getKnex(): { readonly client: KnexClient };
}

interface KnexClient {
  acquireConnection(): Promise<object>;
  releaseConnection(connection: object): Promise<void>;
}

/** Checks out one connection, without a transaction. MikroORM's driver takes it in the place of a transaction. */
export async function withConnection<T>(em: EntityManager, work: (connection: unknown) => Promise<T>): Promise<T> {
  const connections = em.getConnection('write') as unknown as Connections;
  await connections.ensureConnection();
  if (connections.getClient !== undefined) {
    return connections.getClient().connection().execute(work);
  }

  const { client } = connections.getKnex();
  const connection = await client.acquireConnection();
  const pinned = { transacting: true, acquireConnection: async () => connection, releaseConnection: async () => {} };

  try {
    return await work({ client: Object.assign(Object.create(client) as object, pinned) });
  } finally {
    await client.releaseConnection(connection);
  }
}

/** Like `withConnection`, for a connection that outlives the call. */
export function checkOut(em: EntityManager): Promise<{ connection: unknown; release: () => Promise<void> }> {
  return new Promise((resolve, reject) => {
    const released: Promise<void> = withConnection(em, connection => {
      return new Promise<void>(done => resolve({ connection, release: () => (done(), released) }));
    }).catch(reject);
  });
}
