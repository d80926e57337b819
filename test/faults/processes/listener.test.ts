import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import net from 'node:net';
import { connectListener, disconnect, Listener } from '../../../src/adapter/notifications/listener.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { PostgresProxy } from '../outages/support/postgres-proxy.ts';
import { closeOrm, createOrm, dbNameOf, drivers, dropOrm, mikroOrmMajor, openOrm, postgresUrl, type TestOrm } from '../../support/orm.ts'; // prettier-ignore
import { SecureServer } from './support/secure-server.ts';
import { eventually } from './support/wait.ts';

describe.each(drivers.filter(driver => driver === 'postgresql'))('on %s, the connection for LISTEN', () => {
  let orm: TestOrm;
  beforeAll(async () => void (orm = await createOrm('postgresql', jobEntities)));
  afterAll(() => dropOrm(orm));

  test('is replaced when the network drops it silently', async () => {
    const proxy = await PostgresProxy.start();
    const log = new Log();
    const heard: Array<string | undefined> = [];
    let begun = 0;
    const tell = async (channel: string, payload: string) =>
      void (await orm.em.fork().execute('select pg_notify(?, ?)', [channel, payload]));
    const listener = new Listener({
      channel: () => Promise.resolve('told'),
      connect: stopped => connectListener(orm.em, urlOf(orm, proxy.port), stopped),
      sendHeartbeat: channel => tell(channel, ''),
      onNotification: payload => void heard.push(payload),
      onListening: () => void begun++,
      logger: log,
      heartbeatIntervalMs: 10,
    });
    listener.start();
    await eventually(() => begun === 1);

    proxy.forget();
    await eventually(() => begun === 2);
    await tell('told', 'news');

    await eventually(() => heard.length > 0);
    await listener.stop();
    expect(heard).toEqual(['news']);
    expect(log.entries).toMatchObject([
      { level: 'warn', event: 'listen_lost' },
      { level: 'info', event: 'listen_recovered' },
    ]);
    await proxy.stop();
  });

  test('sends keep-alives before firewalls drop it', async () => {
    const asked: unknown[][] = [];
    const { setKeepAlive } = net.Socket.prototype;
    net.Socket.prototype.setKeepAlive = function (...options: unknown[]) {
      asked.push(options);
      return setKeepAlive.apply(this, options as []);
    };

    try {
      await disconnect((await connectListener(orm.em, null, new AbortController().signal))!);
    } finally {
      net.Socket.prototype.setKeepAlive = setKeepAlive;
    }

    expect(asked).toEqual([[true, 60_000]]);
  });

  describe('that bypasses a pooler', () => {
    let server: SecureServer;
    let managed: TestOrm;
    beforeAll(async () => {
      server = await SecureServer.start('token');
      const ssl = { rejectUnauthorized: false };
      managed = await openOrm('postgresql', jobEntities, {
        dbName: 'postgres',
        clientUrl: server.url,
        password: () => Promise.resolve('token'),
        driverOptions: mikroOrmMajor === 6 ? { connection: { ssl } } : { ssl },
      } as never);
    });
    afterAll(async () => {
      await closeOrm(managed);
      await server.stop();
    });

    test.each(['', '?sslmode=require'])(
      'has the pool’s password function and TLS, also with "%s" in the string',
      async options => {
        const log = new Log();
        const notifications = { connectionString: server.url + options };
        const jobs = new Jobs({ orm: managed, notifications, logger: log } as never);

        const hints: string[] = [];
        const end = jobs.store.subscribe(({ kind }) => void hints.push(kind));
        await eventually(() => hints.length > 0 || log.entries.length > 0);
        await end();

        expect([hints, log.entries]).toEqual([['missed'], []]);
      },
    );
  });

  if (mikroOrmMajor === 7) {
    describe('with an application-supplied Kysely', () => {
      let behind: TestOrm;
      beforeAll(async () => {
        const kysely = (orm.em as unknown as { getKysely(): object }).getKysely();
        behind = await openOrm('postgresql', jobEntities, { dbName: dbNameOf(orm), driverOptions: kysely } as never);
      });

      test('is unavailable, which is logged once and is not an error', async () => {
        const log = new Log();
        const end = new Jobs({ orm: behind, logger: log }).store.subscribe(() => {});

        await log.until('listen_unavailable');
        await end();

        expect(log.entries).toMatchObject([{ level: 'info', event: 'listen_unavailable' }]);
      });

      test('is created from a connection string', async () => {
        const log = new Log();
        const hints: string[] = [];
        const notifications = { connectionString: urlOf(orm) };
        const jobs = new Jobs({ orm: behind, notifications, logger: log });
        const end = jobs.store.subscribe(({ kind }) => void hints.push(kind));

        await eventually(() => hints.length > 0);
        await new Jobs({ orm, notifications: true }).queues.pause('q');
        await eventually(() => hints.length === 2);
        await end();

        expect([hints, log.entries]).toEqual([['missed', 'due'], []]);
      });
    });
  }
});

function urlOf(orm: TestOrm, port?: number): string {
  const url = new URL(postgresUrl());
  url.pathname = `/${dbNameOf(orm)}`;
  url.port = String(port ?? url.port);

  return url.href;
}
