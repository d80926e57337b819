import { writeAssets } from '../../scripts/dashboard-assets.mjs';
import { installMikroOrm } from '../../scripts/install-mikro-orm.mjs';
import { PostgresServer } from '../../scripts/postgres-server.ts';
import { bundleForChildren } from './child.ts';
import { mysqlFlavors, startMysql, urlVariables } from './mysql.ts';
import { startPostgres } from './postgres.ts';
import { v8Flags } from './v8-flags.ts';

export default async function globalSetup({ collectCoverage } = {}) {
  if (collectCoverage) process.env.NODE_DISABLE_COMPILE_CACHE = '1'; // cached bytecode has no counters
  if (process.env.TEST_COMPAT) installMikroOrm(process.env.TEST_COMPAT.replace('mikro-orm-', ''));
  writeAssets();
  bundleForChildren();
  process.execArgv.push(...v8Flags); // the workers inherit them

  globalThis.__MYSQL__ = await startMysqlServers(process.env);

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

/** Starts the MySQL and MariaDB servers that `env.DRIVERS` names and `env` has no URL for, and adds their URLs to it. */
export async function startMysqlServers(env) {
  const servers = [];
  for (const flavor of mysqlFlavors.filter(each => env.DRIVERS?.split(',').includes(each))) {
    if (!env[urlVariables[flavor]]) {
      const server = await startMysql(flavor);
      servers.push(server);
      env[urlVariables[flavor]] = server.url;
    }
  }

  return servers;
}
