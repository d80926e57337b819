import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { defineJob, jobEntities, Jobs } from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { createJobs, type TestJobs } from '../support/builders.ts';
import { createOrm, dbNameOf, dropOrm, mikroOrmMajor, openOrm, type TestOrm } from '../support/orm.ts';
import { aMessage } from '../unit-of-work/world.ts';
import { aDueJob, aRunningJob, rescheduled } from './store/given.ts';

const nothing = defineJob<object>()({ name: 'nothing' });

test.each(['', ', also of an ORM that was closed and opened again'])(
  'connections lost inside transactions return their slots to the pool%s',
  async again => {
    const orm = await createOrm('postgresql', [...jobEntities], { pool: { max: 2 } });
    const other = await openOrm('postgresql', [...jobEntities], { dbName: dbNameOf(orm) });
    const jobs = new Jobs({ orm, notifications: false, logger: { info() {}, warn() {}, error() {} } });
    if (again !== '') {
      await jobs.submit(nothing.create({}));
      await orm.close();
      await orm.connect();
    }
    const executor = jobs.executor({ handlers: [jobs.handler(nothing, () => {})], concurrency: 1, pollInterval: '1h' });
    await executor.start();

    for (let cut = 0; cut < 4; cut++) {
      const failed = orm.em.fork().transactional(async em => {
        const [{ pid }] = await em.execute<[{ pid: number }]>('select pg_backend_pid() as pid');
        await other.em.execute('select pg_terminate_backend(?)', [pid]);
        // The first statement hits the lost connection; by then the pool has noticed it too.
        await em.execute('select 1');
      });
      await expect(failed).rejects.toThrow();
    }

    expect(await jobs.submit(nothing.create({}))).toMatchObject({ created: true });
    await executor.stop();
    await dropOrm(orm);
  },
);

describe('a connection on which `query_timeout` expires', () => {
  const timeout = { query_timeout: 1500 };
  const backendPid = 'select pg_backend_pid() as pid';
  let on: TestJobs;
  let orm: TestOrm;
  let jobs: Jobs;
  let blocker: TestOrm['em'];

  beforeEach(async () => {
    on = await createJobs('postgresql');
    const driverOptions = mikroOrmMajor === 6 ? { connection: timeout } : timeout;
    orm = await openOrm('postgresql', [...jobEntities], {
      dbName: dbNameOf(on.orm),
      pool: { min: 0, max: 1 },
      driverOptions,
    });
    jobs = new Jobs({ orm, notifications: false, logger: new Log() });
    await jobs.submit(nothing.create({}));
    blocker = on.orm.em.fork();
    await blocker.begin();
    await blocker.execute('lock table durable_job');
  });
  afterEach(async () => {
    if (blocker.isInTransaction()) await blocker.rollback();
    await orm.close();
    await dropOrm(on.orm);
  });

  test('is neither leaked nor reused with its transaction open, although its rollback times out too', async () => {
    const blocked = orm.em.fork().transactional(em => jobs.stage(em, nothing.create({})));
    await expect(blocked).rejects.toThrow(/timeout/);
    await blocker.rollback();

    const { job } = await jobs.submit(nothing.create({}));

    expect(await on.orm.em.fork().execute('select id from durable_job order by created_at')).toEqual([
      expect.anything(),
      { id: job.id },
    ]);
  });

  test('is replaced while its statement still runs', async () => {
    const before = await orm.em.fork().execute(backendPid);
    await expect(jobs.submit(nothing.create({}))).rejects.toThrow(/timeout/);

    expect(await orm.em.fork().execute(backendPid)).not.toEqual(before);
  });
});

test('connections to a server that a failover made read-only are dropped immediately, though they still respond', async () => {
  const size = 3;
  const orm = await createOrm('postgresql', [...jobEntities], {
    pool: { min: 0, max: size, idleTimeoutMillis: 600_000 },
  });
  const log = new Log();
  const jobs = new Jobs({ orm, notifications: false, logger: log });
  const executor = jobs.executor({ handlers: [jobs.handler(nothing, () => {})], concurrency: 1 });
  await executor.start();

  // New sessions can write.
  const readOnly = `select pg_sleep(0.2), set_config('default_transaction_read_only', 'on', false)`;
  await Promise.all(Array.from({ length: size }, () => orm.em.fork().execute(readOnly)));
  const { job } = await jobs.submit(nothing.create({}));

  expect(await jobs.scope('').wait(job.id, { timeout: '40s' })).toMatchObject({ state: 'succeeded' });
  await executor.stop();
  expect(log.troubles).toEqual([]);
  await dropOrm(orm);
});

describe('a connection to a former primary that lacks the latest jobs', () => {
  let on: TestJobs;
  const run = (sql: string) => on.orm.em.fork().execute(sql);
  /** The pool's only connection becomes read-only and sees empty tables. A new connection sees the real ones. */
  const failOver = () =>
    run(
      `select set_config('search_path', 'former, public', false), set_config('default_transaction_read_only', 'on', false)`,
    );

  beforeAll(async () => {
    on = await createJobs('postgresql', { pool: { min: 0, max: 1, idleTimeoutMillis: 600_000 } });
    await run('create schema former');
    for (const table of ['durable_job', 'durable_job_attempt']) {
      await run(`create table former.${table} (like ${table} including all)`);
    }
  });
  afterAll(() => dropOrm(on.orm));

  test('does not make cancel() miss a job', async () => {
    const { scope, id } = await aDueJob(on);
    await failOver();

    expect(await on.jobs.scope(scope).cancel(id)).toBe('cancelled');
  });

  test("does not lose an attempt's outcome", async () => {
    const attempt = await aRunningJob(on);
    await failOver();

    expect(await on.store.settle([rescheduled(attempt)])).toEqual([{ answer: 'settled', state: 'queued' }]);
  });
});

test('a database that is also read-only on new connections is reported as read-only', async () => {
  const orm = await createOrm('postgresql', [...jobEntities]);
  const jobs = new Jobs({ orm, notifications: false });
  await jobs.submit(nothing.create({}));
  await orm.em.fork().execute(`alter database ${dbNameOf(orm)} set default_transaction_read_only = on`);
  await orm.em.fork().execute(`set default_transaction_read_only = on`);

  await expect(jobs.submit(nothing.create({}))).rejects.toMatchObject({ code: '25006' });

  await dropOrm(orm);
});

if (mikroOrmMajor === 7) {
  test('jobs run on connections supplied by the application', async () => {
    const orm = await createOrm('postgresql', [...jobEntities]);
    const kysely = (orm.em as unknown as { getKysely(): object }).getKysely();
    const theirs = await openOrm('postgresql', [...jobEntities], { dbName: dbNameOf(orm), driverOptions: kysely });
    const jobs = new Jobs({ orm: theirs, notifications: false });
    const executor = jobs.executor({ concurrency: 2, handlers: [jobs.handler(nothing, () => 'done')] });

    await executor.start();
    const { job } = await jobs.submit(nothing.create({}));

    await expect(jobs.scope('').wait(job.id, { timeout: '30s' })).resolves.toMatchObject({ state: 'succeeded' });
    await executor.stop();
    await dropOrm(orm);
  });

  test('a transaction of a closed and reopened ORM is not mistaken for one that SQLite ended', async () => {
    const orm = await createOrm('sqlite', [...jobEntities], { file: true });
    const jobs = new Jobs({ orm });
    await jobs.submit(nothing.create({}));
    await orm.close();
    await orm.connect();

    await jobs.unitOfWork.execute(async ({ outbox }) => outbox.add(aMessage({ id: 'again' })));

    expect(await orm.em.fork().execute('select id from durable_outbox_message')).toEqual([{ id: 'again' }]);
    await dropOrm(orm);
  });
}
