import path from 'node:path';
import { MysqlServer } from '../../scripts/mysql-server.ts';

/** Each commit is flushed, and torn pages are repaired, as on PostgreSQL. The binary log would flush each commit twice. */
const settings = {
  innodb_buffer_pool_size: '256M',
  innodb_flush_log_at_trx_commit: '1',
  innodb_doublewrite: 'on',
  skip_log_bin: '1',
};

const createPurchase = `
  create table bench.purchase (
    id int auto_increment primary key, customer text not null, total double not null, created_at datetime not null
  )`;

/** The versions of the servers that have run, by name. */
export const mysqlVersions = {};
const initialised = new Set();

/** Calls `work` with the address of an empty database. The server runs only meanwhile, so it disturbs no other system. */
export async function inFreshMysql(flavor, parent, work) {
  const folder = path.join(parent, flavor);
  if (!initialised.has(folder)) MysqlServer.initialise(flavor, folder);
  initialised.add(folder);
  const server = await MysqlServer.start(flavor, folder, settings);

  try {
    await query(server, 'drop database if exists bench');
    await query(server, 'create database bench');
    await query(server, createPurchase);
    const [{ version }] = await query(server, 'select version() as version');
    mysqlVersions[flavor === 'mysql' ? 'MySQL' : 'MariaDB'] = version.split('-')[0];

    return await work({ url: `${server.url}/bench`, pid: server.pid });
  } finally {
    await server.stop();
  }
}

async function query(server, statement) {
  const { createConnection } = await import('mysql2/promise');
  const connection = await createConnection(server.url);

  return (await connection.query(statement).finally(() => connection.end()))[0];
}
