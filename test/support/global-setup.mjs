import { execFileSync } from 'node:child_process';
import { PostgresServer } from '../../scripts/postgres-server.ts';
import { mysqlFlavors, startMysql, urlVariables } from './mysql.ts';
import { startPostgres } from './postgres.ts';

export default async function globalSetup({ collectCoverage } = {}) {
  if (collectCoverage) process.env.NODE_DISABLE_COMPILE_CACHE = '1'; // cached bytecode has no counters

  const builder = ['--disable-warning=ExperimentalWarning', `${import.meta.dirname}/build-bundle.mjs`];
  process.env.TEST_BUNDLE = execFileSync(process.execPath, builder, { encoding: 'utf8' }).trim();

  globalThis.__MYSQL__ = [];
  for (const flavor of mysqlFlavors.filter(each => process.env.DRIVERS?.split(',').includes(each))) {
    if (!process.env[urlVariables[flavor]]) {
      const server = await startMysql(flavor);
      globalThis.__MYSQL__.push(server);
      process.env[urlVariables[flavor]] = server.url;
    }
  }

  if (process.env.DRIVERS && !process.env.DRIVERS.split(',').includes('postgresql')) return;

  if (!process.env.TEST_PG_URL && !process.env.REQUIRE_SERVERS && !PostgresServer.isAvailable()) {
    process.env.DRIVERS = process.env.DRIVERS?.replace(/postgresql,|,?postgresql/, '') || 'sqlite';
    globalThis.__SKIPPED_POSTGRES__ = true;
    return;
  }

  const server = await startPostgres();

  globalThis.__POSTGRES__ = server;
  process.env.TEST_PG_URL = server.url;
}
