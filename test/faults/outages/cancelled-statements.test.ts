import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { PostgresDialect } from 'kysely';
import { randomUUID } from 'node:crypto';
import net from 'node:net';
import pg from 'pg';
import type { MysqlFlavor } from '../../../scripts/mysql-server.ts';
import { defineJob, Jobs, type RunningJob } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { entities } from '../../executor/support/world.ts';
import { PgBouncer } from '../../poolers/support/pgbouncer.ts';
import { describeWith } from '../../support/describe-with.ts';
import { countLockWaits, untilBlocked } from '../../support/lock-waits.ts';
import { startMysql } from '../../support/mysql.ts';
import {
  closeOrm,
  createOrm,
  createTables,
  dbNameOf,
  drivers,
  dropOrm,
  isMysql,
  mikroOrmMajor,
  openOrm,
  postgresUrl,
  serverUrl,
  type TestOrm,
} from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { SecureServer } from '../processes/support/secure-server.ts';
import { CancelProxy } from './support/cancel-proxy.ts';

type Server = 'postgresql' | MysqlFlavor;
type Job = RunningJob<null, EntityManager>;

/** Its timeout leaves time for its statement to arrive, even on a loaded machine. */
const slow = defineJob<null>()({ name: 'slow', maxAttempts: 1, timeout: '2s' });
const edit = (em: EntityManager, id = 'locked') => em.nativeUpdate(Note, { id }, { text: 'edited' });
const editInTransaction = (job: Job) => job.transactional(async em => void (await edit(em)));
const withDriver = (options: object) => ({ driverOptions: mikroOrmMajor === 6 ? { connection: options } : options });
const tls = withDriver({ ssl: { rejectUnauthorized: false } });

/** An application whose handler waits for a row lock of the administrator. */
class Scene implements AsyncDisposable {
  readonly log = new Log();
  readonly cleanups = new AsyncDisposableStack();
  readonly #driver: Server;
  admin!: TestOrm;
  orm!: TestOrm;
  unlock!: () => Promise<void>;

  private constructor(driver: Server) {
    this.#driver = driver;
  }

  /** @param secure the server, instead of the usual one */
  static async open(driver: Server, secure?: SecureServer): Promise<Scene> {
    const scene = new Scene(driver);
    if (secure === undefined) {
      scene.admin = scene.cleanups.adopt(await createOrm(driver, entities), dropOrm);
    } else {
      const options = { ...tls, clientUrl: secure.adminUrl, dbName: `shop_${randomUUID().slice(0, 8)}` };
      scene.admin = scene.cleanups.adopt(await openOrm(driver, entities, options), closeOrm);
      await scene.admin.schema.ensureDatabase();
      await createTables(scene.admin);
    }

    return scene;
  }

  async proxy(url = serverUrl(this.#driver)): Promise<CancelProxy> {
    return this.cleanups.adopt(await CancelProxy.start(url), proxy => proxy.stop());
  }

  async lock(id: string): Promise<() => Promise<void>> {
    const em = this.admin.em.fork();
    await em.insert(Note, { id, text: '' });
    await em.begin();
    await edit(em, id);

    return async () => void (em.isInTransaction() && (await em.rollback()));
  }

  /** Opens the application and starts a job. `ended` resolves with the error or the result of `run`. */
  async start(options: object, run: (job: Job) => Promise<unknown>): Promise<{ ended: Promise<unknown> }> {
    const dbName = dbNameOf(this.admin);
    this.orm = this.cleanups.adopt(await openOrm(this.#driver, entities, { dbName, ...options }), closeOrm);
    this.unlock = await this.lock('locked');
    const jobs = new Jobs({ orm: this.orm, logger: this.log, notifications: false });
    const ended = latch<unknown>();
    const handler = jobs.handler(slow, job => run(job).then(ended.open, ended.open));
    const executor = jobs.executor({ handlers: [handler], concurrency: 1, abortGrace: 10, lease: false });
    this.cleanups.defer(() => this.unlock().then(() => executor.stop()));

    await jobs.submit(slow.create(null));
    await executor.start();

    return { ended: ended.opened };
  }

  /** Resolves once a statement has waited for the lock, and no longer does. */
  async expectCancel(options: object, run: (job: Job) => Promise<unknown> = editInTransaction): Promise<void> {
    await this.start(options, run);
    await untilBlocked(this.admin);
    await until(async () => (await countLockWaits(this.admin)) === 0 || this.failures.length > 0);

    expect(this.failures).toEqual([]);
  }

  get failures(): string[] {
    return this.log.of('side_connection_failed').map(({ error }) => (error as Error).message);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cleanups.disposeAsync();
  }
}

// The tests mostly wait for timeouts, so they run concurrently, each on its own database.
describe.each(drivers.filter(driver => driver !== 'sqlite'))('on %s', driver => {
  test.concurrent('a connection is closed if its cancel request gets no answer, because that may still arrive', async () => {
    await using scene = await Scene.open(driver);
    const proxy = Object.assign(await scene.proxy(), { delay: latch().opened });

    const { ended } = await scene.start({ clientUrl: proxy.url }, job => edit(job.em));

    expect(await ended).toMatchObject({ message: expect.stringContaining("didn't confirm a cancel request") });
    expect(scene.failures).toEqual(["The server didn't answer the cancel request."]);
  });

  test.concurrent("a cancel request that arrives after its statement's end spares the connection's next user", async () => {
    await using scene = await Scene.open(driver);
    const arrival = latch();
    const proxy = Object.assign(await scene.proxy(), { delay: arrival.opened });
    const { ended } = await scene.start({ clientUrl: proxy.url, pool: { min: 0, max: 1 } }, job => edit(job.em));
    const unlockOther = await scene.lock('other');
    await until(() => proxy.requests === 1);

    const next = edit(scene.orm.em.fork(), 'other').catch((error: unknown) => error);
    await scene.unlock();
    await until(async () => (await scene.admin.em.fork().count(Note, { id: 'locked', text: 'edited' })) === 1);
    // These round trips give the next statement time to overtake the request.
    for (let trip = 0; trip < 20; trip++) await countLockWaits(scene.admin);
    const waiting = await countLockWaits(scene.admin);
    arrival.open();
    await Promise.race([untilBlocked(scene.admin), next]);
    await unlockOther();

    expect([waiting, await ended, await next, scene.failures]).toEqual([0, 1, 1, []]);
  });

  test.concurrent('a broken cancel connection is logged, and leaves the statement alone', async () => {
    await using scene = await Scene.open(driver);
    const proxy = await scene.proxy();
    const { ended } = await scene.start({ clientUrl: proxy.url }, job => edit(job.em));
    await untilBlocked(scene.admin);

    proxy.target = null;
    await scene.log.until('side_connection_failed');
    proxy.target = new URL(serverUrl(driver));
    await scene.unlock();

    expect(await ended).toBe(1);
  });

  if (isMysql(driver)) {
    test.concurrent.each([
      ['in job.transactional()', editInTransaction],
      ['outside a transaction', (job: Job) => edit(job.em)],
    ])('a statement %s is cancelled', async (_, run) => {
      await using scene = await Scene.open(driver);
      await scene.expectCancel({}, run);
    });

    test.concurrent('after a load balancer has switched nodes, no statement is killed on the new one', async () => {
      await using scene = await Scene.open(driver);
      const node = scene.cleanups.adopt(await startMysql(driver), started => started.stop());
      const options = { clientUrl: node.url, dbName: dbNameOf(scene.admin) };
      const onNode = await openOrm(driver, entities, options);
      await onNode.schema.ensureDatabase();
      await closeOrm(onNode);
      const proxy = await scene.proxy();
      await scene.start({ clientUrl: proxy.url, pool: { min: 0, max: 1 } }, job =>
        job.transactional(async em => {
          proxy.target = new URL(node.url);
          await edit(em);
        }),
      );

      await until(() => scene.failures.length + proxy.requests > 0);

      expect([proxy.requests, scene.failures]).toEqual([0, [expect.stringContaining('another server')]]);
    });
  } else {
    let secure: SecureServer;
    beforeAll(async () => {
      // Only a transaction that sets `synchronous_commit` waits for the replica, which doesn't exist.
      secure = await SecureServer.start('secret', { synchronous_standby_names: 'absent', synchronous_commit: 'local' });
    });
    afterAll(() => secure.stop());

    test.concurrent('a statement is cancelled over TLS, without revealing the key', async () => {
      await using scene = await Scene.open('postgresql', secure);
      const proxy = await scene.proxy(secure.adminUrl);

      await scene.expectCancel({ ...tls, clientUrl: proxy.url });

      expect(proxy.requests).toBe(0);
    });

    test.concurrent('a statement is cancelled over a Unix socket', async () => {
      await using scene = await Scene.open('postgresql', secure);
      await scene.expectCancel({ clientUrl: secure.adminUrl, host: secure.folder });
    });

    test.concurrent("a statement is cancelled through the pool's `stream`", async () => {
      await using scene = await Scene.open('postgresql', secure);
      const stream = () => {
        const socket = new net.Socket();
        const path = `${secure.folder}/.s.PGSQL.${new URL(secure.url).port}`;
        return Object.assign(socket, { connect: socket.connect.bind(socket, path, undefined) });
      };

      // The server refuses TCP without TLS, but would accept a cancel request.
      const proxy = Object.assign(await scene.proxy(secure.adminUrl), { target: null });
      await scene.expectCancel({ ...withDriver({ stream }), clientUrl: proxy.url });
    });

    test.concurrent('a statement of a login with a default role is cancelled', async () => {
      await using scene = await Scene.open('postgresql', secure);
      await scene.admin.em.fork().execute(`
        create role owner; create role rotated login password 'secret' in role owner; alter role rotated set role owner;
        grant all on all tables in schema public to owner; grant all on all sequences in schema public to owner`);

      await scene.expectCancel({ ...tls, clientUrl: secure.url, user: 'rotated', password: 'secret' });
    });

    if (mikroOrmMajor === 7) {
      test.concurrent("a statement of the application's own dialect is cancelled", async () => {
        await using scene = await Scene.open('postgresql');
        const proxy = await scene.proxy();
        const connectionString = Object.assign(new URL(proxy.url), { pathname: dbNameOf(scene.admin) }).href;

        await scene.expectCancel({ driverOptions: new PostgresDialect({ pool: new pg.Pool({ connectionString }) }) });

        expect(proxy.requests).toBe(1);
      });
    }

    test.concurrent('nothing is cancelled behind a proxy that withholds the key', async () => {
      await using scene = await Scene.open('postgresql');
      const proxy = Object.assign(await scene.proxy(), { hidesKeys: true });
      await scene.start({ clientUrl: proxy.url }, editInTransaction);

      await until(() => scene.failures.length + proxy.requests > 0);

      expect(scene.failures).toEqual([expect.stringContaining('no cancel key')]);
      expect([proxy.requests, await countLockWaits(scene.admin)]).toEqual([0, 1]);
    });

    test.concurrent("a commit that waits for a replica isn't cancelled, and an autocommit doesn't report success", async () => {
      await using scene = await Scene.open('postgresql', secure);
      const insert = (id: string) =>
        `insert into note (id, text) values ('${id}', set_config('synchronous_commit', 'on', true))`;
      const waiting = `from pg_stat_activity where datname = current_database() and wait_event = 'SyncRep'`;
      const admin = scene.admin.em.fork();
      const { ended } = await scene.start({ ...tls, clientUrl: secure.adminUrl }, async ({ em }) => {
        em.fork()
          .transactional(inner => inner.execute(insert('committed')))
          .catch(() => {});
        // The second statement is cancelled a second after the first, by when a cancelled commit would have ended.
        await edit(em).catch(() => {});
        await em.execute(insert('autocommitted'));
      });

      const error = await ended;
      const left = await admin.execute(`select query, pg_cancel_backend(pid) ${waiting}`);

      expect(error).toMatchObject({ message: expect.stringContaining('may not be replicated') });
      expect(left).toMatchObject([{ query: expect.stringMatching(/^commit/i) }]);
    });

    describeWith('pgbouncer', PgBouncer.isInstalled)('behind PgBouncer', () => {
      test.concurrent.each([
        ['in job.transactional()', editInTransaction],
        ['outside a transaction', (job: Job) => edit(job.em)],
      ])('a statement %s is cancelled', async (_, run) => {
        await using scene = await Scene.open('postgresql');
        const bouncer = scene.cleanups.adopt(await PgBouncer.start(postgresUrl()), started => started.stop());

        await scene.expectCancel({ clientUrl: bouncer.url }, run);
      });

      test.concurrent('a statement is cancelled if it requires TLS', async () => {
        await using scene = await Scene.open('postgresql');
        const bouncer = await PgBouncer.start(postgresUrl(), [
          'client_tls_sslmode = require',
          `client_tls_key_file = ${secure.folder}/server.key`,
          `client_tls_cert_file = ${secure.folder}/server.crt`,
        ]);
        scene.cleanups.defer(() => bouncer.stop());
        const proxy = await scene.proxy(bouncer.url);

        await scene.expectCancel({ ...tls, clientUrl: proxy.url });

        expect(proxy.requests).toBe(0);
      });
    });
  }
});
