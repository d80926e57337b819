import { createConnection } from 'mysql2/promise';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import pg from 'pg';
import { MysqlServer, type MysqlFlavor } from '../../../scripts/mysql-server.ts';
import { asNobody, PostgresServer } from '../../../scripts/postgres-server.ts';
import { scratchRoot } from '../../support/scratch.ts';
import type { ServerDriver } from './shop.ts';

/** A server with two unprivileged users, whose password is `secret`: `plain`, and `tls`, who must use TLS. */
export interface DatabaseServer {
  readonly url: string;
  createDatabase(name: string): Promise<unknown>;
  stop(): Promise<void>;
}

export async function startDatabase(driver: ServerDriver): Promise<DatabaseServer> {
  const folder = fs.mkdtempSync(path.join(scratchRoot(), 'mikro-orm-jobs-silent-'));
  const server = await (driver === 'postgresql' ? startPostgres(folder) : startMysql(driver, folder));

  return { ...server, stop: () => server.stop().finally(() => fs.rmSync(folder, { recursive: true })) };
}

async function startPostgres(folder: string): Promise<DatabaseServer> {
  const access = [
    'host all postgres all trust',
    'hostssl all tls all scram-sha-256',
    'host all plain all scram-sha-256',
  ];
  PostgresServer.initialise(folder);
  createCertificate(asNobody(folder));
  fs.writeFileSync(path.join(folder, 'pg_hba.conf'), access.join('\n'));

  const server = await PostgresServer.start(folder, { ssl: 'on', fsync: 'off', max_connections: '500' });
  const admin = new pg.Client({ connectionString: server.url });
  await admin.connect();
  await admin.query("create user plain password 'secret'; create user tls password 'secret' in role plain");

  return {
    url: server.url,
    createDatabase: name => admin.query(`create database ${name} owner plain`),
    stop: () => admin.end().finally(() => server.stop()),
  };
}

async function startMysql(flavor: MysqlFlavor, folder: string): Promise<DatabaseServer> {
  MysqlServer.initialise(flavor, folder);
  createCertificate({ cwd: folder });

  const server = await MysqlServer.start(flavor, folder, {
    ssl_cert: path.join(folder, 'server.crt'),
    ssl_key: path.join(folder, 'server.key'),
    max_connections: '500',
    innodb_flush_log_at_trx_commit: '0',
    // The default of 50 s would end the test's lock wait.
    innodb_lock_wait_timeout: '600',
    // MariaDB's anonymous user of `localhost` would match first.
    skip_name_resolve: flavor === 'mariadb' ? 'on' : 'off',
  });
  const admin = await createConnection({ uri: server.url, multipleStatements: true });
  await admin.query("create user plain identified by 'secret'; create user tls identified by 'secret' require ssl");

  return {
    url: server.url,
    createDatabase: name => admin.query(`create database ${name}; grant all on ${name}.* to plain, tls`),
    stop: () => admin.end().finally(() => server.crash()),
  };
}

function createCertificate(owner: ReturnType<typeof asNobody>): void {
  const request = 'req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=managed -keyout server.key -out server.crt';
  execFileSync('openssl', request.split(' '), { ...owner, stdio: 'pipe' });
}
