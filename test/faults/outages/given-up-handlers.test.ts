// What `orm.close()` does with the connections of handlers that a shutdown no longer waits for.
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { defineJob, type RunningJob } from '../../../src/index.ts';
import { BrokerInbox } from '../../../src/unit-of-work/broker-inbox.ts';
import { SilentDatabase } from '../silence/support/silent-database.ts';
import { countLockWaits, untilBlocked } from '../../support/lock-waits.ts';
import { closeOrm, drivers, isMysql, mikroOrmMajor, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { aMessage } from '../../unit-of-work/world.ts';

type Em = TestOrm['em'];
type Handle = (job: RunningJob<null, Em>) => Promise<unknown>;

const deposit = async (em: Em, id: number) =>
  void (await em.execute('update account set balance = balance + 1 where id = ?', [id]));
/** Writes account 2, and waits for the lock of account 1. */
const transfer = (em: Em) => deposit(em, 2).then(() => deposit(em, 1));

describe.each(drivers.filter(driver => driver !== 'sqlite'))('on %s', driver => {
  /** The pool of `mysql2` waits only for running statements. */
  const waitsForTransactions = !isMysql(driver) || mikroOrmMajor === 6;
  let db: SilentDatabase;
  let holder: Em;

  beforeEach(async () => {
    db = await SilentDatabase.create(driver);
    await db.admin.em.execute('insert into account values (2, 0)');
    await db.open();
    holder = db.admin.em.fork();
    await holder.begin();
    await deposit(holder, 1);
  });
  afterEach(async () => {
    if (holder.isInTransaction()) await holder.rollback();
    await db.close();
  });

  async function start(handle: Handle, { count = 1, ...options }: { count?: number; timeout?: '1h' } = {}) {
    const work = defineJob<null>()({ name: 'work', ...options });
    const handlers = [db.jobs.handler(work, async job => void (await handle(job)))];
    for (let each = 0; each < count; each++) await db.jobs.submit(work.create(null));
    const executor = db.jobs.executor({ handlers, concurrency: count, drainTimeout: 1, abortGrace: 1 });
    await executor.start();

    return executor;
  }

  /** Waits for the lock of account 2. */
  const balance = async () =>
    (await db.admin.em.execute('select balance from account where id = 2 for update'))[0]!.balance as number;

  async function expectClosed(connections: number): Promise<void> {
    expect(await db.passUntil(db.orm.close(), 6)).toBeUndefined();

    expect(db.log.of('stop_incomplete')).toMatchObject([{ connections }]);
    await until(async () => (await countLockWaits(db.admin)) === 0);
    expect([await balance(), db.logged]).toEqual([0, []]);
  }

  test.each<[string, Handle, { timeout?: '1h' }]>([
    ['job.em.transactional()', job => job.em.transactional(transfer), {}],
    ['a job whose timeout is far away', job => job.em.transactional(transfer), { timeout: '1h' }],
    ['a statement outside a transaction', job => deposit(job.em, 1), {}],
  ])('orm.close() ends a lock wait in %s', async (_, handle, options) => {
    const executor = await start(handle, options);
    await untilBlocked(db.admin);
    await executor.stop();

    await expectClosed(1);
  });

  test('orm.close() ends a lock wait in job.transactional()', async () => {
    const executor = await start(job => job.transactional(transfer));
    await untilBlocked(db.admin);
    await executor.stop();

    expect(await db.passUntil(db.orm.close(), 6)).toBeUndefined();
    expect(await balance()).toBe(0);
  });

  test('orm.close() ends the sessions of all handlers', async () => {
    const executor = await start(job => job.em.transactional(em => deposit(em, 1)), { count: 3 });
    await untilBlocked(db.admin, 3);
    await executor.stop();

    await expectClosed(3);
  });

  test("orm.close() ends a lock wait in a stopping consumer's callback", async () => {
    const stop = new AbortController();
    const inbox = new BrokerInbox(db.jobs, { consumer: 'billing', stopping: stop.signal, concurrency: null });
    void inbox.attempt(aMessage(), ({ em }) => transfer(em));
    await untilBlocked(db.admin);
    stop.abort();

    await expectClosed(1);
  });

  test('without orm.close(), the handler commits long after stop()', async () => {
    let outcome: Promise<void> | undefined;
    const executor = await start(job => (outcome = job.em.transactional(transfer)));
    await untilBlocked(db.admin);
    await executor.stop();

    await db.pass(20);
    await holder.rollback();
    await outcome;

    expect(await balance()).toBe(1);
  });

  if (waitsForTransactions) {
    test('orm.close() rolls back a transaction whose callback hangs', async () => {
      let hasWritten = false;
      const hang = () => new Promise(() => (hasWritten = true));
      const executor = await start(job => job.em.transactional(em => deposit(em, 2).then(hang)));
      await until(() => hasWritten);
      await executor.stop();

      await expectClosed(1);
    });

    /** @param seconds for how long `orm.close()` waits before the lock is released */
    async function expectCommitAfter(seconds: number): Promise<void> {
      const closed = db.orm.close();
      await db.pass(seconds);
      await holder.rollback();
      await closed;

      expect([await balance(), db.log.of('stop_incomplete')]).toEqual([1, []]);
    }

    test("orm.close() lets a handler's short transaction commit", async () => {
      const executor = await start(job => job.em.transactional(transfer));
      await untilBlocked(db.admin);
      await executor.stop();

      await expectCommitAfter(3);
    });

    test("orm.close() waits for the application's transaction, although a handler that has ended began it", async () => {
      let outcome: Promise<void> | undefined;
      const executor = await start(async job => {
        outcome = db.orm.em.fork().transactional(transfer);
        await new Promise(resolve => job.signal.addEventListener('abort', resolve));
      });
      await untilBlocked(db.admin);
      await executor.stop();

      await expectCommitAfter(20);
      await outcome;
    });

    test("orm.close() waits for the application's transaction beside a handler's", async () => {
      const executor = await start(job => deposit(job.em, 1));
      const outcome = db.orm.em.fork().transactional(transfer);
      await untilBlocked(db.admin, 2);
      await executor.stop();

      const closed = db.orm.close();
      await db.pass(20);
      await holder.rollback();
      await Promise.all([outcome, closed]);

      expect([await balance(), db.log.of('stop_incomplete')]).toMatchObject([1, [{ connections: 1 }]]);
    });
  }

  if (mikroOrmMajor === 7) {
    test("with the application's own Kysely, the shutdown warns that orm.close() may wait", async () => {
      const { orm: owner } = db;
      await owner.connect();
      await db.open({ driverOptions: (owner.em as unknown as { getKysely(): object }).getKysely() });
      const executor = await start(job => deposit(job.em, 1));
      await untilBlocked(db.admin);

      await executor.stop();

      expect(db.logged).toEqual(['database_silent hidden_pool']);
      // Only one of the two ORMs can end their shared pool.
      void closeOrm(owner).catch(() => {});
    });
  }
});
