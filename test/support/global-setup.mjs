import { PostgresServer } from '../../scripts/postgres-server.ts';
import { startPostgres } from './postgres.ts';

export default async function globalSetup() {
  if (process.env.DRIVERS && !process.env.DRIVERS.split(',').includes('postgresql')) return;

  if (!process.env.TEST_PG_URL && !process.env.REQUIRE_SERVERS && !PostgresServer.isAvailable()) {
    process.env.DRIVERS = 'sqlite';
    globalThis.__SKIPPED_POSTGRES__ = true;
    return;
  }

  const server = await startPostgres();

  globalThis.__POSTGRES__ = server;
  process.env.TEST_PG_URL = server.url;
}
