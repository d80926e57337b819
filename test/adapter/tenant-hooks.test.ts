import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import { AsyncLocalStorage } from 'node:async_hooks';
import pg from 'pg';
import { knexClientOf } from '../../src/adapter/drivers/mikro-orm.ts';
import { driverPoolOf } from '../../src/adapter/patches/native-client.ts';
import { ConnectionTimeoutError, InvalidOptionError } from '../../src/core/basics/errors.ts';
import { Jobs } from '../../src/jobs.ts';
import { aSubmission, openJobs, sendMail, useJobs } from '../support/builders.ts';
import { ManualPoll } from '../support/manual-poll.ts';
import { closeOrm, forEachDriver, isMysql, mikroOrmMajor, type OrmOptions, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';

const tenant = new AsyncLocalStorage<'acme'>();
const asAcme = <T>(work: () => T) => tenant.run('acme', work);
/** The tenant has its own job table. */
const routed = (sql: string) => (tenant.getStore() ? sql.replace(/(?<=["`])durable_job(?=["`])/g, 'acme_job') : sql);

type Method = (...args: unknown[]) => unknown;

type Class = new (...args: unknown[]) => object;

/** A subclass that routes the SQL in one argument of a method. */
function routing(Base: unknown, method: string, position = 0): Class {
  class Routing extends (Base as Class) {}
  const original = Reflect.get(Routing.prototype, method) as Method;
  const route = (query: unknown) => {
    const { sql } = query as { sql?: string };
    return typeof query === 'string' ? routed(query) : Object.assign(query as object, sql && { sql: routed(sql) });
  };
  Reflect.set(Routing.prototype, method, function (this: object, ...args: unknown[]) {
    return original.apply(this, args.with(position, route(args[position])));
  });

  return Routing;
}

function wrap(target: object, method: string, around: (original: Method, ...args: never[]) => unknown): void {
  const original = (Reflect.get(target, method) as Method).bind(target);
  Reflect.set(target, method, (...args: never[]) => around(original, ...args));
}

forEachDriver(driver => {
  const on = useJobs(driver, { file: true });
  const execute = (sql: string) => on.orm.em.fork().execute(sql);
  const cancelIn = (table: string) =>
    execute(`update ${table} set state = 'cancelled', finished_at = created_at, cancel_reason = '${table}'`);
  let orm: TestOrm;

  beforeEach(async () => {
    ({ orm } = await openJobs(on));
    await execute('create table acme_job as select * from durable_job');
    if (isMysql(driver)) await execute('alter table acme_job add primary key (scope_hash, id)');
    if (driver === 'postgresql') await execute('create schema acme; create view acme.durable_job as table acme_job');
  });
  afterEach(async () => {
    await closeOrm(orm);
    if (driver === 'postgresql') await execute('drop schema acme cascade');
    await execute('drop table acme_job');
  });

  const patchDriver = () =>
    wrap(orm.em.getDriver(), 'execute', (send, sql: string, ...rest) => send(routed(sql), ...rest));

  async function wrapCheckout(around: Parameters<typeof wrap>[2]): Promise<void> {
    const method = mikroOrmMajor === 6 ? 'acquireConnection' : isMysql(driver) ? 'getConnection' : 'connect';
    wrap(knexClientOf(orm.em) ?? (await driverPoolOf(orm.em))!, method, around);
  }

  async function reopen(options: object): Promise<Jobs> {
    await closeOrm(orm);
    ({ orm } = await openJobs(on, options as OrmOptions));
    return new Jobs({ orm, preparedStatements: false });
  }

  function driverWith(Connection: Class): Class {
    return class extends (orm.em.getDriver().constructor as Class) {
      constructor(config: unknown) {
        super(config);
        Object.assign(this, { connection: new Connection(config) });
      }
    };
  }

  const hooks: Record<string, () => Promise<Jobs> | Jobs> = {
    'a connection subclass': () =>
      reopen({ driver: driverWith(class extends routing(orm.em.getConnection().constructor, 'execute') {}) }),
    'a driver subclass': () => reopen({ driver: routing(orm.em.getDriver().constructor, 'execute') }),
    ...(mikroOrmMajor === 6 && {
      "knex's `client`": () =>
        reopen({ driverOptions: { client: routing(knexClientOf(orm.em)!.constructor, 'query', 1) } }),
    }),
    ...(mikroOrmMajor === 7 &&
      driver === 'postgresql' && {
        "`pg`'s `Client`": () => reopen({ driverOptions: { Client: routing(pg.Client, 'query') } }),
      }),
    '`onQuery`': () => (orm.config.set('onQuery', routed), new Jobs({ orm })),
    'a patched driver, with `sharedStatements: false`,': () => {
      patchDriver();
      return new Jobs({ orm, sharedStatements: false, preparedStatements: false });
    },
    ...(driver === 'postgresql' && {
      'a wrapped checkout': async () => {
        await wrapCheckout(async (checkOut, callback?: Method) => {
          if (callback !== undefined) return checkOut(callback);
          const client = (await checkOut()) as { query: Method };
          await client.query(`set search_path = ${tenant.getStore() ?? 'public'}, public`);
          return client;
        });
        return new Jobs({ orm });
      },
    }),
  };

  describe.each(Object.keys(hooks))("if %s selects the caller's tenant", hook => {
    test('concurrent submits store each job in its own tenant', async () => {
      const jobs = await hooks[hook]!();
      const submit = () => jobs.submit(sendMail.create({}, { scope: tenant.getStore() ?? 'other' }));

      await Promise.all([submit(), asAcme(submit), submit()]);
      // The second call is alone in its batch, which the first call's loop sends.
      await Promise.all([submit(), new Promise(setImmediate).then(() => asAcme(submit))]);

      expect(await execute('select scope from acme_job')).toEqual([{ scope: 'acme' }, { scope: 'acme' }]);
      expect(await execute('select distinct scope from durable_job')).toEqual([{ scope: 'other' }]);
    });

    test("watch() and wait() follow their tenant's job, beside an identical one of another tenant", async () => {
      const jobs = await hooks[hook]!();
      const time = new ManualPoll(jobs);
      await on.jobs.submit(aSubmission({ id: 'a' }));
      await execute('insert into acme_job select * from durable_job');
      const watches = [jobs.watch('a'), asAcme(() => jobs.watch('a'))];
      await Promise.all(watches.map(watch => watch.next()));
      const [other, acme] = watches.map(async watch => (await watch.next()).value);
      const waiting = asAcme(() => jobs.wait('a', { timeout: '50s' }));

      await cancelIn('durable_job');
      expect(await time.until(other!)).toMatchObject({ cancelReason: 'durable_job' });
      await cancelIn('acme_job');
      expect(await time.until(acme!)).toMatchObject({ cancelReason: 'acme_job' });
      expect(await time.until(waiting)).toMatchObject({ cancelReason: 'acme_job' });
    });
  });

  test.each([
    ['`onQuery` and `sharedStatements: true`', { sharedStatements: true }],
    ['`preparedStatements: false`', { preparedStatements: false }],
    ['subclasses that see no statement', { preparedStatements: false }],
  ])('concurrent submits share an insert with %s', async (name, options) => {
    if (name.startsWith('subclasses')) {
      await reopen({ driver: driverWith(class extends (orm.em.getConnection().constructor as Class) {}) });
    }
    if ('sharedStatements' in options) orm.config.set('onQuery', sql => `${sql} /* shop */`);
    const jobs = new Jobs({ orm, ...options });
    const sent: string[] = [];
    wrap(orm.em.getDriver(), 'execute', (send, sql: string, ...rest) => (sent.push(sql), send(sql, ...rest)));

    await Promise.all([1, 2, 3].map(() => jobs.submit(sendMail.create({}))));

    expect(sent.filter(sql => sql.includes('insert into'))).toHaveLength(1);
  });

  test('a non-boolean `sharedStatements` is rejected', () => {
    expect(() => new Jobs({ orm, sharedStatements: 'false' as never })).toThrow(InvalidOptionError);
  });

  test("a burst of separate inserts keeps its tenants, and doesn't queue ahead of a later call", async () => {
    const { orm: small, jobs } = await openJobs(on, { pool: { min: 0, max: 1 }, onQuery: routed });
    let stored = 0;
    const submit = () => jobs.submit(sendMail.create({}, { scope: tenant.getStore() ?? 'other' })).then(() => stored++);
    await submit();
    const burst = Array.from({ length: 400 }, (_, n) => (n % 4 === 0 ? asAcme(submit) : submit()));

    await Promise.race(burst);
    const storedBefore = await jobs.submit(sendMail.create({}, { id: 'later' })).then(() => stored);
    await Promise.all(burst);
    await closeOrm(small);

    expect(storedBefore).toBeLessThan(350);
    expect(await execute('select scope from acme_job')).toEqual(Array.from({ length: 100 }, () => ({ scope: 'acme' })));
  });

  test('a burst of separate inserts times out without a connection, and stores nothing later', async () => {
    const { orm: small } = await openJobs(on, { pool: { min: 0, max: 1 }, onQuery: routed });
    const jobs = new Jobs({ orm: small, connectionTimeout: '50ms' });
    const holder = small.em.fork();
    await holder.begin();

    const burst = await Promise.allSettled(Array.from({ length: 250 }, () => jobs.submit(sendMail.create({}))));
    await holder.rollback();
    // This call queues behind the abandoned ones, so it may time out too.
    await until(() => jobs.submit(sendMail.create({})).then(Boolean, () => false));
    await closeOrm(small);

    expect(burst).toEqual(burst.map(() => ({ status: 'rejected', reason: expect.any(ConnectionTimeoutError) })));
    expect(await execute('select id from durable_job')).toHaveLength(1);
  });

  if (isMysql(driver)) {
    test('a wrapped checkout sees the tenant of each concurrent submit', async () => {
      const jobs = new Jobs({ orm });
      const submit = () => jobs.submit(sendMail.create({}));
      const seen = new Set<unknown>();
      await wrapCheckout((checkOut, ...args) => (seen.add(tenant.getStore()), checkOut(...args)));

      await Promise.all([submit(), asAcme(submit)]);

      expect(seen).toEqual(new Set([undefined, 'acme']));
    });
  }

  test('a job that an undetected hook hides from the shared poll counts as neither deleted nor succeeded', async () => {
    patchDriver();
    const jobs = new Jobs({ orm });
    const time = new ManualPoll(jobs);
    await on.jobs.submit(aSubmission({ id: 'a', keep: 'nothing' }));
    await execute('insert into acme_job select * from durable_job');
    await execute('delete from durable_job');
    const watch = asAcme(() => jobs.watch('a'));
    await watch.next();
    const ends = Promise.all([watch.next(), asAcme(() => jobs.wait('a', { timeout: '50s' }))]);
    await until(() => time.pending.size === 2);

    await time.pass(1000);
    await cancelIn('acme_job');

    expect(await time.until(ends)).toMatchObject([{ value: { state: 'cancelled' } }, { state: 'cancelled' }]);
  });

  test("the shared poll has neither the async context nor the schema of a watcher's request", async () => {
    const jobs = new Jobs({ orm });
    const time = new ManualPoll(jobs);
    await on.jobs.submit(aSubmission({ id: 'a' }));
    const watch = asAcme(() => RequestContext.create(orm.em, () => jobs.watch('a'), { schema: 'acme' }));
    await watch.next();
    const seen = new Set<unknown>();
    wrap(orm.em.getDriver(), 'execute', (send, ...args) => (seen.add(tenant.getStore()), send(...args)));

    await cancelIn('durable_job');

    expect((await time.until(watch.next())).value).toMatchObject({ state: 'cancelled' });
    expect([...seen]).toEqual([undefined]);
  });
});
