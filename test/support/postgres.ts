import fs from 'node:fs';
import path from 'node:path';
import pg from 'pg';
import { PostgresServer } from '../../scripts/postgres-server.ts';
import { scratchRoot } from './scratch.ts';

export interface RunningPostgres {
  readonly url: string;
  stop(): Promise<void>;
}

/** The server that TEST_PG_URL names, or one of our own in a temporary folder. Throws when neither can be reached. */
export async function startPostgres(): Promise<RunningPostgres> {
  const given = process.env.TEST_PG_URL;

  return given ? reach(given) : startOwn();
}

async function reach(url: string): Promise<RunningPostgres> {
  const client = new pg.Client({ connectionString: url });

  try {
    await client.connect();
  } catch (cause) {
    throw new Error('TEST_PG_URL is set, but there is no PostgreSQL that answers.', { cause });
  }
  await client.end();

  return { url, stop: async () => {} };
}

async function startOwn(): Promise<RunningPostgres> {
  const folder = fs.mkdtempSync(path.join(scratchRoot(), 'mikro-orm-jobs-pg-'));
  PostgresServer.initialise(folder);
  const server = await PostgresServer.start(folder, { max_connections: '200', fsync: 'off', full_page_writes: 'off' });

  return {
    url: server.url,
    stop: async () => {
      await server.stop();
      fs.rmSync(folder, { recursive: true, force: true });
    },
  };
}
