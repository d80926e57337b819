import { expect, test } from '@jest/globals';
import { Log } from '../../executor/support/log.ts';
import { aSubmission, sendMail, someSubmissions } from '../../support/builders.ts';
import { dropOrm, forEachDriver, mikroOrmMajor } from '../../support/orm.ts';
import { createHost, jobIds, sentDuring, untilBlocked, type Host, type HostOptions } from './host.ts';

forEachDriver(driver => {
  test('while a bare begin() holds the only connection, submit() times out and inserts nothing later', async () => {
    const host = await createHost(driver, oneConnection());
    const em = host.orm.em.fork();
    await em.begin();

    await expect(host.jobs.submit(aSubmission({ id: 'single' }))).rejects.toMatchObject(gaveUp);
    await expect(host.jobs.submit(someSubmissions(3))).rejects.toMatchObject(gaveUp);

    await host.jobs.stage(em, aSubmission({ id: 'staged' }));
    await em.commit();
    await everythingSent(host);
    expect(await jobIds(host)).toEqual(['staged']);
    await dropOrm(host.orm);
  });

  test('while a bare begin() holds the only connection, every other call times out too, and works afterwards', async () => {
    const { jobsOptions, ...pool } = oneConnection();
    const host = await createHost(driver, { ...pool, jobsOptions: { ...jobsOptions, logger: new Log() } });
    const { jobs } = host;
    const executor = jobs.executor({ handlers: [jobs.handler(sendMail, () => {})] });
    await jobs.submit(aSubmission({ id: 'job-1' }));
    const calls: Array<[of: string, call: () => Promise<unknown>]> = [
      ['get()', () => jobs.scope('').get('job-1')],
      ['attempts()', () => jobs.scope('').attempts('job-1')],
      ['list()', () => jobs.scope('').list()],
      ['runNow()', () => jobs.scope('').runNow('job-1')],
      ['cancel()', () => jobs.scope('').cancel('job-1')],
      ['retry()', () => jobs.scope('').retry('job-1')],
      ['admin.counts()', () => jobs.admin.counts()],
      ['admin.lag()', () => jobs.admin.lag()],
      ['admin.cancelAll()', () => jobs.admin.cancelAll({}, { limit: 10 })],
      ['queues.pause()', () => jobs.queues.pause('default')],
      ['queues.list()', () => jobs.queues.list()],
      ['recurring.upsert()', () => jobs.recurring.upsert('r', { cron: '0 0 1 1 *', job: aSubmission() })],
      ['recurring.resume()', () => jobs.recurring.resume('r')],
      ['recurring.runNow()', () => jobs.recurring.runNow('r')],
      ['executor.start()', () => executor.start()],
    ];
    const em = host.orm.em.fork();
    await em.begin();

    const outcomes = await Promise.allSettled(calls.map(([, call]) => call()));
    expect(outcomes).toEqual(
      calls.map(([of]) => ({
        status: 'rejected',
        reason: expect.objectContaining({
          code: 'CONNECTION_TIMEOUT',
          message: expect.stringContaining(`${of} timed out waiting for a connection`),
        }),
      })),
    );

    await em.commit();
    await everythingSent(host);
    expect(await jobs.scope('').get('job-1')).toMatchObject({ state: 'queued', revision: 1 });
    for (const [, call] of calls) await call();
    await executor.stop();
    await dropOrm(host.orm);
  });

  // MikroORM 6 waits for its pool within the statement, and logs it.
  if (mikroOrmMajor === 7) {
    test("a timed-out statement does not appear in the ORM's query log", async () => {
      const host = await createHost(driver, oneConnection());
      await host.jobs.submit(aSubmission());
      const em = host.orm.em.fork();
      await em.begin();

      const sent = await sentDuring(host, async () => {
        await expect(host.jobs.submit(aSubmission())).rejects.toMatchObject(gaveUp);
        await em.commit();
        await everythingSent(host);
      });

      expect(sent.filter(statement => statement.includes('insert into'))).toEqual([]);
      await dropOrm(host.orm);
    });
  }

  test('a submission can be sent again after a timeout', async () => {
    const host = await createHost(driver, oneConnection());
    const submission = aSubmission({ id: 'job-1' });
    const em = host.orm.em.fork();
    await em.begin();
    await expect(host.jobs.submit(submission)).rejects.toMatchObject(gaveUp);
    await em.rollback();

    expect(await host.jobs.submit(submission)).toMatchObject({ created: true, matched: 'none' });
    expect(await host.jobs.submit(submission)).toMatchObject({ created: false, matched: 'identity' });
    await dropOrm(host.orm);
  });

  test('submit() waits for a transaction that ends before the timeout', async () => {
    const host = await createHost(driver, { pool: { min: 0, max: 1 } });
    const em = host.orm.em.fork();
    await em.begin();

    const submitted = host.jobs.submit(aSubmission({ id: 'job-1' }));
    await em.commit();

    expect(await submitted).toMatchObject({ created: true });
    await dropOrm(host.orm);
  });

  test("stage() needs no connection other than its transaction's", async () => {
    const host = await createHost(driver, oneConnection());
    const submission = aSubmission({ id: 'job-1' });

    await host.orm.em.fork().transactional(async em => {
      await host.jobs.stage(em, [submission, aSubmission({ id: 'job-2' })]);
      await em.transactional(inner => host.jobs.stage(inner, submission));
    });

    expect(await jobIds(host)).toEqual(['job-1', 'job-2']);
    await dropOrm(host.orm);
  });

  if (driver === 'postgresql') {
    test.each([1, 3])('submit() of %i jobs waits for a lock beyond the connection timeout', async count => {
      const host = await createHost(driver, { jobsOptions: { connectionTimeout: 400 } });
      const submissions = someSubmissions(count);
      const em = host.orm.em.fork();
      await em.begin();
      await host.jobs.stage(em, submissions);
      await fillPool(host);

      const submitted = host.jobs.submit(submissions);
      await Promise.race([submitted, untilBlocked(host)]);
      await timeLimitPassed(500);
      await em.rollback();

      expect((await submitted).map(({ created }) => created)).toEqual(submissions.map(() => true));
      await dropOrm(host.orm);
    });
  }
});

const gaveUp = {
  code: 'CONNECTION_TIMEOUT',
  message: expect.stringMatching(/^submit\(\) timed out waiting for a connection.*`stage\(\)`/),
};

/** MikroORM 7 takes the timeout from `Jobs`, and 6 from its pool. */
function oneConnection(): HostOptions {
  return mikroOrmMajor === 7
    ? { pool: { min: 0, max: 1 }, jobsOptions: { connectionTimeout: 1000 } }
    : { pool: { min: 0, max: 1, acquireTimeoutMillis: 1000 } as object };
}

/** A single connection runs statements in order, so everything queued has been sent when this resolves. */
async function everythingSent({ orm }: Host): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await orm.em.fork().execute('select 1');
}

/** Opens the pool's connections in advance, so that connect time doesn't affect the test. */
async function fillPool({ orm }: Host): Promise<void> {
  await Promise.all([1, 2, 3].map(() => orm.em.fork().execute('select 1')));
}

/** The only real-time wait here: it shows that this timeout doesn't apply. */
function timeLimitPassed(ms: number): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, ms));
}
