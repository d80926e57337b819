// What the watch for silent connections concludes from a server's sessions, if that isn't the connection's own server.
import { afterEach, describe, expect, test } from '@jest/globals';
import { createConnection } from 'mysql2';
import fs from 'node:fs';
import path from 'node:path';
import pg from 'pg';
import { PostgresServer } from '../../scripts/postgres-server.ts';
import { rowsOf, type ThreadClient } from '../../src/adapter/drivers/mysql2.ts';
import type { PgClient, PgClientClass } from '../../src/adapter/drivers/pg.ts';
import { askMysql, identifyServer } from '../../src/adapter/silence/mysql-sessions.ts';
import { askPostgresql } from '../../src/adapter/silence/postgresql-sessions.ts';
import { PgBouncer } from '../poolers/support/pgbouncer.ts';
import { describeWith } from '../support/describe-with.ts';
import { mysqlUrl, startMysql } from '../support/mysql.ts';
import { drivers, isMysql } from '../support/orm.ts';
import { scratchRoot } from '../support/scratch.ts';
import { until } from '../support/until.ts';

const cleanups: Array<() => unknown> = [];
afterEach(async () => {
  for (const cleanUp of cleanups.splice(0).reverse()) await cleanUp();
});

function untilEndOfTest(): AbortSignal {
  const ended = new AbortController();
  cleanups.push(() => ended.abort());

  return ended.signal;
}

describe.each(drivers.filter(driver => driver === 'postgresql'))('on %s', () => {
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
});

describe.each(drivers.filter(isMysql))('on %s', flavor => {
  const open = (url: string) => createConnection(url).on('error', () => {}) as unknown as ThreadClient;
  const sessionsAt = (url: string) => askMysql(async () => () => open(url), untilEndOfTest()).sessions;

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
    expect([sessions.verdictOn(lost, 0), sessions.verdictOn(other, 600)]).toEqual(['working', 'working']);

    await rowsOf(admin, 'set global read_only = on');
    expect((await sessionsAt(promoted.url)).verdictOn(lost, 600)).toBe('unknown');
  });
});
