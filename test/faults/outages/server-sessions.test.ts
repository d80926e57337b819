// What the watch for silent connections concludes from a server's sessions and a socket's counters, where they can mislead.
import { afterEach, describe, expect, test } from '@jest/globals';
import { createConnection } from 'mysql2';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import pg from 'pg';
import type { MysqlFlavor } from '../../../scripts/mysql-server.ts';
import { PostgresServer } from '../../../scripts/postgres-server.ts';
import { rowsOf, type ThreadClient } from '../../../src/adapter/drivers/mysql2.ts';
import { pgSocketOf, type PgClient, type PgClientClass } from '../../../src/adapter/drivers/pg.ts';
import { bytesSentBy } from '../../../src/adapter/drivers/socket.ts';
import { askMysql, identifyServer } from '../../../src/adapter/silence/mysql-sessions.ts';
import { askPostgresql } from '../../../src/adapter/silence/postgresql-sessions.ts';
import { PgBouncer } from '../../poolers/support/pgbouncer.ts';
import { SecureServer } from '../processes/support/secure-server.ts';
import { describeWith } from '../../support/describe-with.ts';
import { createUser, dropMysqlDatabase, mysqlUrl, onMysqlServer, startMysql } from '../../support/mysql.ts';
import { drivers, isMysql } from '../../support/orm.ts';
import { scratchRoot } from '../../support/scratch.ts';
import { until } from '../../support/until.ts';

const cleanups: Array<() => unknown> = [];
afterEach(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

describe.each(drivers.filter(driver => driver !== 'sqlite'))('on %s', driver => {
  return isMysql(driver) ? ofMysql(driver) : ofPostgresql();
});

function untilEndOfTest(): AbortSignal {
  const ended = new AbortController();
  cleanups.push(() => ended.abort());

  return ended.signal;
}

function ofPostgresql(): void {
  async function startServer(): Promise<{ server: PostgresServer; folder: string }> {
    const folder = fs.mkdtempSync(path.join(scratchRoot(), 'mikro-orm-jobs-pg-'));
    PostgresServer.initialise(folder);
    const server = await PostgresServer.start(folder, { fsync: 'off' });
    cleanups.push(() => server.crash().then(() => fs.rmSync(folder, { recursive: true })));

    return { server, folder };
  }

  async function connect(connectionString: string): Promise<PgClient> {
    const client = new pg.Client({ connectionString }).on('error', () => {});
    await client.connect();
    cleanups.push(() => client.end());

    return client as unknown as PgClient;
  }

  function sessionsAt(connectionString: string, age: readonly [number, number] = [0, 600]) {
    const settings = async () => ({ connectionString, password: undefined });
    const server = { Client: pg.Client as unknown as PgClientClass, settings, ageOf: () => age };

    return askPostgresql(server, untilEndOfTest()).sessions;
  }

  test("a session with the connection's id is ended only if it has its age, and isn't working", async () => {
    const { url } = (await startServer()).server;
    const [idle, busy] = [await connect(url), await connect(url)];
    const sessions = await sessionsAt(url);
    busy.query('select pg_sleep(600)').catch(() => {});
    await until(
      async () => (await idle.query(`select from pg_stat_activity where wait_event = 'PgSleep'`)).rows.length > 0,
    );

    expect(await (await sessionsAt(url, [600, 700])).end(idle)).toBe(false);
    expect(await (await sessionsAt(url, [-2, -1])).end(idle)).toBe(false);
    expect([await sessions.end(busy), await sessions.end(idle)]).toEqual([false, true]);
  });

  test('a login with another default role sees and ends its own session', async () => {
    const { url } = (await startServer()).server;
    await (
      await connect(url)
    ).query('create role owner; create role app login in role owner; alter role app set role owner');
    const ofApp = Object.assign(new URL(url), { username: 'app' }).href;
    const idle = await connect(ofApp);

    const sessions = await sessionsAt(ofApp);

    expect([sessions.verdictOn(idle, 29), await sessions.end(idle)]).toEqual(['not_working', true]);
  });

  test('a statement that is still being sent over TLS counts as traffic', async () => {
    const server = await SecureServer.start('secret');
    let near: net.Socket | undefined;
    const link = net.createServer(socket => {
      const far = net.connect(Number(new URL(server.url).port), '127.0.0.1').on('error', () => {});
      near = socket.on('error', () => {}).on('data', data => far.write(data));
      far.pipe(socket);
    });
    await once(link.listen(0, '127.0.0.1'), 'listening');
    const { port } = link.address() as net.AddressInfo;
    const { username: user } = new URL(server.url);
    const ssl = { rejectUnauthorized: false };
    const client = new pg.Client({ host: '127.0.0.1', port, user, password: 'secret', database: 'postgres', ssl });
    await client.on('error', () => {}).connect();
    const socket = pgSocketOf(client as unknown as PgClient)!;
    cleanups.push(() => (socket.destroy(), near!.destroy(), link.close(), server.stop()));
    near!.on('data', () => near!.bytesRead > 20_000_000 && near!.pause());

    client.query(`select length('${'x'.repeat(80_000_000)}')`).catch(() => {});
    const atFirst = bytesSentBy(socket);
    await until(() => near!.isPaused());

    expect(bytesSentBy(socket)).toBeGreaterThan(atFirst);
  });

  test('a standby gives no verdict', async () => {
    const { server, folder } = await startServer();
    await server.stop();
    fs.writeFileSync(path.join(folder, 'standby.signal'), '');
    // A standby doesn't log the line that `start()` waits for.
    server.start().catch(() => {});
    let client: PgClient | undefined;
    await until(async () => (client = await connect(server.url).catch(() => undefined)) !== undefined);

    expect((await sessionsAt(server.url)).verdictOn(client!, 29)).toBe('unknown');
  });

  describeWith('pgbouncer', PgBouncer.isInstalled)('behind a pooler', () => {
    test('any statement of the login that is old enough may be ours, and no session is ended', async () => {
      const bouncer = await PgBouncer.start((await startServer()).server.url);
      cleanups.push(() => bouncer.stop());
      const [ours, other] = [await connect(bouncer.url), await connect(bouncer.url)];
      expect((await sessionsAt(bouncer.url)).verdictOn(ours, 0)).toBe('not_working');

      other.query('select pg_sleep(600)').catch(() => {});
      await until(
        async () => (await ours.query(`select from pg_stat_activity where wait_event = 'PgSleep'`)).rows.length > 0,
      );
      const sessions = await sessionsAt(bouncer.url);

      expect([sessions.verdictOn(ours, 0), sessions.verdictOn(ours, 600)]).toEqual(['unknown', 'not_working']);
      expect(await sessions.end(ours)).toBe(false);
    });
  });
}

function ofMysql(flavor: MysqlFlavor): void {
  const open = (url: string) => createConnection(url).on('error', () => {}) as unknown as ThreadClient;
  const sessionsAt = (url: string, ...about: ThreadClient[]) =>
    askMysql(async () => () => open(url), untilEndOfTest(), about).sessions;

  async function connect(url: string): Promise<ThreadClient> {
    const client = open(url);
    cleanups.push(() => client.destroy());
    identifyServer(client);
    await rowsOf(client, 'select 1');

    return client;
  }

  test("an idle thread isn't working after a `kill query`", async () => {
    const [idle, admin] = [await connect(mysqlUrl(flavor)), await connect(mysqlUrl(flavor))];
    await rowsOf(admin, `kill query ${idle.threadId}`);

    expect((await sessionsAt(mysqlUrl(flavor))).verdictOn(idle, 29)).toBe('not_working');
  });

  test("a thread that is hidden in another user's procedure has no verdict, unlike one that has ended", async () => {
    const name = `routines_${process.pid}`;
    await onMysqlServer(flavor, `create database ${name}; create procedure ${name}.report() select sleep(600)`);
    const { options, drop } = await createUser(flavor, [`execute on ${name}.*`]);
    cleanups.push(drop, () => dropMysqlDatabase(flavor, name));
    const url = Object.assign(new URL(mysqlUrl(flavor)), { username: options.user, pathname: name }).href;
    const [admin, hidden, ended] = [await connect(mysqlUrl(flavor)), await connect(url), await connect(url)];
    rowsOf(hidden, 'call report()').catch(() => {});
    await rowsOf(admin, `kill ${ended.threadId}`);
    const states = `select state as state from information_schema.processlist where db = '${name}'`;
    await until(async () => (await rowsOf(admin, states)).map(({ state }) => state).join() === 'User sleep');

    const sessions = await sessionsAt(url, hidden, ended);

    expect([sessions.verdictOn(hidden, 29), sessions.verdictOn(ended, 29)]).toEqual(['unknown', 'not_working']);
  });

  test('no thread is ended through a proxy that makes up thread ids', async () => {
    const [ours, other] = [await connect(mysqlUrl(flavor)), await connect(mysqlUrl(flavor))];
    const madeUp = { get: () => other.threadId, set() {} };
    const throughProxy = () => Object.defineProperty(open(mysqlUrl(flavor)), 'threadId', madeUp);
    Object.defineProperty(ours, 'threadId', madeUp);

    const sessions = await askMysql(async () => throughProxy, untilEndOfTest(), []).sessions;

    expect(await sessions.end(ours, { evenIfWorking: true })).toBe(false);
  });

  test("after a failover, the thread with the connection's id is spared, and a replica gives no verdict", async () => {
    const lost = await connect(mysqlUrl(flavor));
    const promoted = await startMysql(flavor);
    cleanups.push(() => promoted.stop());
    const [admin, other] = [await connect(promoted.url), await connect(promoted.url)];
    Object.assign(lost, { threadId: other.threadId });
    rowsOf(other, 'select sleep(600)').catch(() => {});
    await until(async () => (await rowsOf(admin, 'show processlist')).some(({ State }) => State === 'User sleep'));
    const sessions = await sessionsAt(promoted.url);

    expect([sessions.verdictOn(lost, 600), await sessions.end(lost)]).toEqual(['not_working', false]);
    expect([sessions.verdictOn(lost, 0), sessions.verdictOn(other, 600)]).toEqual(['unknown', 'working']);

    await rowsOf(admin, 'set global read_only = on');
    expect((await sessionsAt(promoted.url)).verdictOn(lost, 600)).toBe('unknown');
  });
}
