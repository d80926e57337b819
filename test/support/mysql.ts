import type { Connection } from 'mysql2/promise';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { MysqlServer, type MysqlFlavor } from '../../scripts/mysql-server.ts';
import { scratchRoot } from './scratch.ts';

export const mysqlFlavors: readonly MysqlFlavor[] = ['mysql', 'mariadb'];

/** The environment variable with the URL of each server. */
export const urlVariables = { mysql: 'TEST_MYSQL_URL', mariadb: 'TEST_MARIADB_URL' } as const;

/** Only durability and monitoring differ from the defaults: isolation level, SQL mode and collation are under test. */
const fast = {
  max_connections: '900',
  innodb_flush_log_at_trx_commit: '0',
  innodb_doublewrite: 'off',
  performance_schema: 'off',
};

export async function startMysql(flavor: MysqlFlavor): Promise<{ url: string; stop(): Promise<void> }> {
  // InnoDB syncs the files of each new table, whatever its settings.
  const folder = fs.mkdtempSync(path.join(scratchRoot(), `mikro-orm-jobs-${flavor}-`));
  MysqlServer.initialise(flavor, folder);
  const server = await MysqlServer.start(flavor, folder, flavor === 'mysql' ? { ...fast, skip_log_bin: '1' } : fast);

  return {
    url: server.url,
    stop: async () => {
      await server.crash();
      fs.rmSync(folder, { recursive: true, force: true });
    },
  };
}

export function mysqlUrl(flavor: MysqlFlavor): string {
  const url = process.env[urlVariables[flavor]];
  if (!url) throw new Error(`${urlVariables[flavor]} is not set: the global set-up starts the servers in DRIVERS.`);

  return url;
}

/** Runs one statement outside any database. */
export function onMysqlServer(flavor: MysqlFlavor, sql: string): Promise<unknown> {
  return withMysqlConnection(flavor, async server => (await server.query(sql))[0]);
}

export async function withMysqlConnection<T>(
  flavor: MysqlFlavor,
  work: (server: Connection) => Promise<T>,
): Promise<T> {
  const { createConnection } = await import('mysql2/promise');
  const connection = await createConnection({ uri: mysqlUrl(flavor), multipleStatements: true });

  try {
    return await work(connection);
  } finally {
    await connection.end();
  }
}

/** Creates a user with these grants, such as `select on shop.*`. `options` are for MikroORM. */
export async function createUser(flavor: MysqlFlavor, grants: readonly string[]) {
  const user = `user_${randomUUID().slice(0, 8)}`;
  await onMysqlServer(flavor, [`create user ${user}`, ...grants.map(grant => `grant ${grant} to ${user}`)].join(';'));

  return { options: { user }, drop: () => onMysqlServer(flavor, `drop user ${user}`) };
}

/** Ends the database's connections first, because an open transaction would block the drop. */
export async function dropMysqlDatabase(
  flavor: MysqlFlavor,
  name: string,
  keep?: (server: Connection, name: string) => Promise<boolean>,
): Promise<void> {
  await withMysqlConnection(flavor, async server => {
    const [open] = await server.query(`select id from information_schema.processlist where db = '${name}'`);
    for (const { id } of open as Array<{ id: number }>) {
      // It may have ended since.
      await server.query(`kill ${id}`).catch(() => {});
    }

    if (!(await keep?.(server, name))) await server.query(`drop database if exists ${name}`);
  });
}
