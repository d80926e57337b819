import { freeLostConnections } from '../../src/adapter/patches/free-lost-connections.ts';
import { nativeClientOf } from '../../src/adapter/patches/native-client.ts';
import type { TestOrm } from './orm.ts';

let calls = 0;

/** Surrounds a statement with block and line comments, which differ for each call. */
export function commented(sql: string): string {
  return `/* call='${++calls}' */ -- shop\n${sql} /* call='${calls}' */ -- shop`;
}

/** What an agent does with a query object. OpenTelemetry's copies it. */
export const agents = {
  copies: (query: object, text: object) => ({ ...query, ...text }),
  changes: (query: object, text: object) => Object.assign(query, text),
  clones: (query: object, text: object) => Object.assign(Object.create(Object.getPrototypeOf(query)), query, text),
};

type Client = Record<string, (query: unknown, ...rest: unknown[]) => unknown>;

interface Pool {
  on?(event: string, listener: (...args: unknown[]) => void): void;
}

/** Adds comments in the driver's clients, as a tracing agent does. It wraps the library's patches, so that they see them. */
export async function commentInClients(orm: TestOrm, agent = agents.copies): Promise<void> {
  await orm.em.fork().transactional(async () => {});
  await freeLostConnections(orm.em as never);
  const knex = (orm.em.getConnection() as { getKnex?(): { client: { pool: Pool } } }).getKnex?.();
  const pool: Pool = knex?.client.pool ?? (await nativeClientOf(orm.em as never))!;
  const wrapped = new WeakSet<Client>();

  const comment = (query: unknown) => {
    if (typeof query === 'string') return commented(query);
    const { text, sql } = query as { text?: string; sql: string };
    return agent(query as object, text === undefined ? { sql: commented(sql) } : { text: commented(text) });
  };
  const wrap = (client: Client) => {
    if (wrapped.has(client)) return;
    wrapped.add(client);
    for (const method of client.query ? ['query'] : client.all ? ['all', 'run'] : ['prepare']) {
      const send = client[method]!.bind(client);
      client[method] = (query, ...rest) => send(comment(query), ...rest);
    }
  };

  if (pool.on === undefined) wrap(pool as Client);
  else pool.on(knex ? 'acquireSuccess' : 'acquire', (...args) => wrap(args.at(-1) as Client));
}
