import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { randomUUID } from 'node:crypto';
import { readAside } from '../../../src/adapter/connection/side-connection.ts';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { defineJob } from '../../../src/index.ts';
import { entities, World } from '../../executor/support/world.ts';
import { SecureServer } from '../processes/support/secure-server.ts';
import { createUser } from '../../support/mysql.ts';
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
  type Driver,
} from '../../support/orm.ts';
import { until } from '../../support/until.ts';

const slow = defineJob<null>()({ name: 'slow', maxAttempts: 1, timeout: '1s' });
const connections = 6;

describe.each(drivers.filter(driver => driver !== 'sqlite'))('on %s', driver => {
  let server: Awaited<ReturnType<typeof openServer>>;
  let world: World;
  let executor: ReturnType<World['jobs']['executor']> | undefined;
  let password: () => string | Promise<string>;
  beforeAll(async () => void (server = await openServer(driver)));
  afterAll(() => server.close());
  afterEach(async () => {
    for (const { id } of await sleepers()) await admin(server.cancel(id));
    await executor?.stop();
    await closeOrm(world.orm);
  });

  const admin = (sql: string) => server.orm.em.fork().execute(sql);
  const failures = () => world.log.of('side_connection_failed');
  const sleepers = () => admin(server.sleepers);

  async function rotate(): Promise<void> {
    const token = randomUUID();
    await admin(`${server.setPassword} '${token}'`);
    password = () => token;
  }

  // The pool is filled, so that only a connection outside it logs in later.
  beforeEach(async () => {
    await rotate();
    const options = {
      ...server.options,
      password: async () => password(),
      pool: { min: connections, max: connections },
    };
    world = new World(driver, await openOrm(driver, entities, options), systemClock);
    const forks = Array.from({ length: connections }, () => world.orm.em.fork());
    for (const em of forks) await em.begin();
    for (const em of forks) await em.commit();
  });

  /** Lets a job time out in a statement, and waits for the cancel. A job that times out sooner is replaced. */
  async function timeOut(isTransactional: boolean): Promise<void> {
    const { jobs } = world;
    const sleep = async (em: EntityManager) => void (await em.execute(server.sleep));
    const handler = jobs.handler(slow, job => (isTransactional ? job.transactional(sleep) : sleep(job.em)));
    // MikroORM 7 cancels a transaction's statement without waiting for the handler to be abandoned.
    executor = jobs.executor({
      handlers: [handler],
      concurrency: 1,
      abortGrace: isTransactional && mikroOrmMajor === 7 ? '5m' : 100,
    });
    await executor.start();

    let { job } = await jobs.submit(slow.create(null));
    await until(async () => {
      const hasFailed = (await world.job(job.id)).state === 'failed';
      if ((await sleepers()).length > 0) return true;
      if (hasFailed) ({ job } = await jobs.submit(slow.create(null)));
      return false;
    });
    await until(async () => (await sleepers()).length === 0 || failures().length > 0);
  }

  describe.each([
    ['in job.transactional()', true],
    ['outside a transaction', false],
  ])('a statement %s', (_, isTransactional) => {
    if (!isMysql(driver)) {
      test('is cancelled without a password', async () => {
        await rotate();
        password = () => Promise.reject(new Error('no password today'));

        await timeOut(isTransactional);

        expect(failures()).toEqual([]);
      });
      return;
    }

    test('is cancelled with the current password', async () => {
      await rotate();

      await timeOut(isTransactional);

      expect(failures()).toEqual([]);
    });

    test("is cancelled with the pool's password if no other can be fetched", async () => {
      password = () => Promise.reject(new Error('no password today'));

      await timeOut(isTransactional);

      expect(failures()).toEqual([]);
    });

    test.each([
      ['is refused', () => 'expired'],
      ['cannot be fetched', () => Promise.reject(new Error('no password today'))],
    ])('that stays because the password %s is logged', async (_, broken) => {
      await rotate();
      password = broken;

      await timeOut(isTransactional);

      expect(failures()).toMatchObject([
        { level: 'warn', purpose: 'cancel', error: { message: expect.stringContaining('password') } },
      ]);
    });
  });

  if (isMysql(driver)) {
    test('a read outside the pool logs refusals once, and then uses the current password', async () => {
      const read = () => readAside(world.orm.em, { sql: 'select 1 as one', params: [] });
      await world.jobs.get('any');
      password = () => 'expired';
      expect([await read(), await read()]).toEqual([null, null]);

      await rotate();

      expect(await read()).toEqual([{ one: 1 }]);
      expect(failures()).toMatchObject([{ purpose: 'read' }]);
    });
  }
});

/** An administrator's ORM, the options for a user with a password, and the server's SQL. */
async function openServer(driver: Driver) {
  if (isMysql(driver)) {
    const orm = await createOrm(driver, entities);
    const { options, drop } = await createUser(driver, [`all on ${dbNameOf(orm)}.*`]);

    return {
      orm,
      options: { ...options, dbName: dbNameOf(orm) },
      setPassword: `alter user ${options.user} identified by`,
      sleep: 'select sleep(300)',
      sleepers: `select id from information_schema.processlist where user = '${options.user}' and info like 'select sleep%'`,
      cancel: (id: number) => `kill query ${id}`,
      close: () => drop().then(() => dropOrm(orm)),
    };
  }

  const secure = await SecureServer.start('first');
  const ssl = { rejectUnauthorized: false };
  const options = {
    dbName: 'postgres',
    clientUrl: secure.url,
    driverOptions: mikroOrmMajor === 6 ? { connection: { ssl } } : { ssl },
  };
  const orm = await openOrm(driver, entities, { ...options, user: 'postgres' });
  await createTables(orm);
  await orm.em
    .fork()
    .execute('grant all on all tables in schema public to app; grant all on all sequences in schema public to app');

  return {
    orm,
    options,
    setPassword: 'alter role app password',
    sleep: 'select pg_sleep(300)',
    sleepers: `select pid as id from pg_stat_activity where wait_event = 'PgSleep'`,
    cancel: (id: number) => `select pg_cancel_backend(${id})`,
    close: () => closeOrm(orm).then(() => secure.stop()),
  };
}
