import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { getEventListeners } from 'node:events';
import { Readable } from 'node:stream';
import { from, lastValueFrom } from 'rxjs';
import { jobPoll } from '../../src/admin/jobs/job-poll.ts';
import { isFinished } from '../../src/core/job/states.ts';
import { AmbientTransactionError, defineJob, Jobs, SchemaMissingError } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { aDueJob, aRunningJob, refOf, rescheduled, start, succeeded } from '../adapter/store/given.ts';
import { Log } from '../executor/support/log.ts';
import { anExecutor, ManualClock, openJobs, sendMail, useJobs, type TestJobs } from '../support/builders.ts';
import { describeInMemory } from '../support/describe-with.ts';
import { ManualPoll } from '../support/manual-poll.ts';
import { closeOrm, forEachDriver } from '../support/orm.ts';
import { forSeeds } from '../support/property.ts';
import { until } from '../support/until.ts';

type Watch = ReturnType<Jobs['watch']>;

const priced = defineJob<null, number>()({ name: 'order.price', result: true });
const done = { done: true, value: undefined };
let on: TestJobs;
let time: ManualPoll;

const nextOf = async (watch: Watch) => (await time.until(watch.next())).value;

/** A watch that has yielded its first snapshot. */
async function begun(id: string, options?: { signal: AbortSignal }, jobs = on.jobs): Promise<Watch> {
  const watch = jobs.watch(id, options);
  expect((await watch.next()).done).toBe(false);
  return watch;
}

afterEach(() => expect(time.pending.size).toBe(0));

function onEveryStore(): void {
  test('yields each change through a retry, and ends after the finished state', async () => {
    const key = await aDueJob(on, { scope: `it's "?" 😀`, id: `a'?\\"`, maxAttempts: 2 });
    const watch = on.jobs.scope(key.scope).watch(key.id);
    expect(await nextOf(watch)).toMatchObject({ state: 'queued' });

    const first = await start(on, key);
    for (const message of ['rows', 'only the message']) {
      await on.store.progress([{ ...refOf(first), value: 40, message }]);
      expect(await nextOf(watch)).toMatchObject({ state: 'running', progress: 40, progressMessage: message });
    }
    await on.store.settle([rescheduled(first)]);
    expect(await nextOf(watch)).toMatchObject({ state: 'queued', failureCount: 1 });
    await on.store.settle([succeeded(await start(on, key))]);

    expect(await nextOf(watch)).toStrictEqual(await on.store.get(key));
    expect(await watch.next()).toEqual(done);
  });

  test('after any writes, a watch yields exactly the latest snapshot, and nothing without a change', async () => {
    await forSeeds(8, async random => {
      let attempt = await aRunningJob(on, { maxAttempts: 50, keep: random.oneOf(['everything', 'job'] as const) });
      const { id } = attempt;
      const writes = [
        () => on.store.progress([{ ...refOf(attempt), value: random.integer(0, 100), message: 'rows' }]),
        () => on.store.settle([random.chance(0.8) ? rescheduled(attempt) : succeeded(attempt)]),
        async () => (attempt = (await on.store.tryStart(attempt, 'executor-1')) ?? attempt),
        () => on.store.release([attempt]),
        async () => random.chance(0.2) && on.jobs.cancel(id),
      ];
      const [expected, seen] = [[(await on.jobs.get(id))!], [] as unknown[]];
      const subscription = from(on.jobs.watch(id)).subscribe(job => seen.push(job));
      await until(() => seen.length === 1);

      for (let round = 0; round < 8; round++) {
        for (const write of random.array(0, 2, () => random.oneOf(writes))) await write();
        const job = (await on.jobs.get(id))!;
        if (JSON.stringify(job) !== JSON.stringify(expected.at(-1))) expected.push(job);
        await time.pass(500);
      }

      expect(seen).toEqual(expected);
      expect(subscription.closed).toBe(isFinished(expected.at(-1)!.state));
      subscription.unsubscribe();
      await time.pass(0);
    });
  });

  test('yields nothing for a job of another scope, or with an aborted signal', async () => {
    const { id } = await aDueJob(on);

    expect(await on.jobs.scope('acme').watch(id).next()).toEqual(done);
    expect(await on.jobs.watch(id, { signal: AbortSignal.abort() }).next()).toEqual(done);
  });

  test("ends without a finished state if keep: 'nothing' deletes the job", async () => {
    const attempt = await aRunningJob(on, { keep: 'nothing' });
    const watch = await begun(attempt.id);
    await on.store.settle([succeeded(attempt, { resultRef: null })]);

    expect(await nextOf(watch)).toBeUndefined();
  });

  test('ends if the id is purged and used again between two polls, whereas wait() follows the new job', async () => {
    const { id } = await aDueJob(on);
    const watch = await begun(id);
    const waiting = on.jobs.wait(id, { timeout: '50s' });
    await until(() => time.pending.size === 1);
    await on.jobs.cancel(id);
    await on.jobs.scope('').purge({ ids: [id] }, { limit: 1 });
    await aDueJob(on, { id });
    await on.jobs.cancel(id, { reason: 'new' });

    expect(await nextOf(watch)).toBeUndefined();
    expect(await time.until(waiting)).toMatchObject({ cancelReason: 'new' });
  });

  test('follows a job that the test kit runs', async () => {
    const { id } = await aDueJob(on);
    const last = lastValueFrom(from(await begun(id)));
    await testJobs(on.jobs).drain({ handlers: [on.jobs.handler(sendMail, job => job.progress(70))] });

    expect(await time.until(last)).toMatchObject({ state: 'succeeded', progress: 70 });
  });
}

describeInMemory(() => {
  beforeEach(async () => {
    const clock = new ManualClock();
    const jobs = new MemoryJobs({ clock });
    await jobs.store.register(anExecutor({ id: 'executor-1' }));
    on = { jobs, clock, store: jobs.store } as unknown as TestJobs;
    time = new ManualPoll(jobs);
  });

  onEveryStore();

  const readers: Record<string, (watch: Watch) => () => unknown> = {
    'return()': watch => (void watch.next(), () => watch.return()),
    'an RxJS unsubscription': watch => {
      const subscription = from(watch).subscribe();
      return () => subscription.unsubscribe();
    },
    'a destroyed stream': watch => {
      const stream = Readable.from(watch)
        .on('error', () => {})
        .resume();
      return () => stream.destroy(new Error('The client has left.'));
    },
  };

  test.each(Object.keys(readers))('%s stops the polling of a job that does not change', async name => {
    const { signal } = new AbortController();
    const leave = readers[name]!(await begun((await aDueJob(on)).id, { signal }));
    await time.pass(1000);
    expect(time.pending.size).toBe(1);

    leave();
    await time.pass(0);

    expect([time.pending.size, getEventListeners(signal, 'abort')]).toEqual([0, []]);
  });

  test('watches share one listener on a signal, and have none while nobody reads them', async () => {
    const controller = new AbortController();
    const { signal } = controller;
    const { id } = await aDueJob(on);
    const watches = await Promise.all(Array.from({ length: 50 }, () => begun(id, { signal })));
    expect([time.pending.size, getEventListeners(signal, 'abort')]).toEqual([0, []]);

    const pending = watches.map(watch => watch.next());
    await time.pass(1000);
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    controller.abort();

    expect(await Promise.all(pending)).toEqual(watches.map(() => done));
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });

  test('wait() notices a quick job after 20 ms, beside a slower watch that then leaves', async () => {
    const watch = await begun((await aDueJob(on)).id);
    void watch.next();
    const { id } = await aDueJob(on);
    const waiting = on.jobs.wait(id, { timeout: '1h' });
    await time.pass(0);
    await watch.return();
    await on.jobs.cancel(id);
    await time.pass(20);

    expect(await waiting).toMatchObject({ state: 'cancelled' });
  });
});

forEachDriver(driver => {
  const statements: string[] = [];
  const logger = (text: string) => void statements.push(text);
  const shared = useJobs(driver, { file: true, debug: ['query'], logger });
  const execute = (sql: string) => on.orm.em.fork().execute(sql);
  let log: Log;

  beforeEach(() => {
    log = new Log();
    on = { ...shared, jobs: new Jobs({ orm: shared.orm, clock: shared.clock, logger: log }) };
    time = new ManualPoll(on.jobs);
  });

  onEveryStore();

  async function statementsIn(ms: number): Promise<number> {
    statements.length = 0;
    await time.pass(ms);
    return statements.length;
  }

  test('1,000 watched and awaited jobs of 300 scopes, begun at different times, take four statements per second', async () => {
    // An executor wraps the pool's checkout, which must not count as the application's wrapper.
    const executor = on.jobs.executor({ handlers: [on.jobs.handler(sendMail, () => {})] });
    await executor.start();
    await executor.stop();
    const all = Array.from({ length: 1000 }, (_, n) => priced.create(null, { scope: `tenant-${n % 300}` }));
    await on.jobs.submit(all);
    const joined = jest.spyOn(on.jobs[jobPoll], 'next');
    const ends: Array<Promise<unknown>> = [];

    for (const [n, { scope, id }] of all.entries()) {
      const jobs = on.jobs.scope(scope);
      if (n % 4 === 0) ends.push(jobs.wait(id, { timeout: '1h' }));
      else if (n % 4 === 1) ends.push(jobs.wait(priced, id, { timeout: '1h' }).catch((error: unknown) => error));
      else ends.push(lastValueFrom(from(jobs.watch(id))));

      if (n % 50 === 49) {
        await until(() => joined.mock.calls.length === 50);
        await time.pass(37);
        joined.mockClear();
      }
    }
    joined.mockRestore();

    expect(await statementsIn(1000)).toBeLessThanOrEqual(10);
    expect(await statementsIn(3000)).toBe(12);
    await execute('update durable_job set revision = revision + 1');
    expect(await statementsIn(500)).toBe(4);
    await on.jobs.admin.cancelAll({}, { limit: 'all' });
    expect(await time.until(Promise.all(ends))).toMatchObject(all.map(() => ({ state: 'cancelled' })));
    expect(await statementsIn(1000)).toBe(0);
  });

  test('sees a state that was changed by hand, without a new revision', async () => {
    const next = (await begun((await aDueJob(on)).id)).next();
    await execute("update durable_job set state = 'cancelled', finished_at = created_at");
    await time.pass(500);

    expect(time.pending.size).toBe(0);
    expect((await next).value).toMatchObject({ state: 'cancelled' });
  });

  test('throws in a transaction, also through RxJS', async () => {
    await on.orm.em.fork().transactional(async () => {
      await expect(lastValueFrom(from(on.jobs.watch('a')))).rejects.toThrow(AmbientTransactionError);
    });
  });

  test('polls the primary, and stays out of the query log of `debug: true`', async () => {
    const replicas = driver === 'sqlite' ? [{ dbName: ':memory:' }] : [{ name: 'replica' }];
    const { jobs, orm } = await openJobs(on, { debug: true, logger, replicas });
    const onReplica = jest.spyOn(orm.em.getConnection('read'), 'execute');
    time = new ManualPoll(jobs);
    const { id } = await aDueJob(on);
    const next = (await begun(id, undefined, jobs)).next();
    await on.jobs.cancel(id);

    expect(await statementsIn(500)).toBe(0);
    expect((await next).value).toMatchObject({ state: 'cancelled' });
    expect(onReplica).not.toHaveBeenCalled();
    await closeOrm(orm);
  });

  test('orm.close() ends watches, whether or not they are being read, and fails wait()', async () => {
    const { orm } = await openJobs(on);
    const jobs = new Jobs({ orm, logger: log });
    time = new ManualPoll(jobs);
    const { id } = await aDueJob(on);
    const idle = await begun(id, undefined, jobs);
    const pending = (await begun(id, undefined, jobs)).next();
    const waiting = jobs.wait(id, { timeout: '50s' });
    await until(() => time.pending.size === 2);

    await closeOrm(orm);

    expect([await pending, await idle.next()]).toEqual([done, done]);
    await expect(time.until(waiting)).rejects.toThrow('The ORM is closed');
    expect(log.troubles).toEqual([]);
  });

  describe('when reads fail', () => {
    async function withoutTable(work: () => Promise<unknown>): Promise<void> {
      await execute('alter table durable_job rename to hidden_job');
      await work().finally(() => execute('alter table hidden_job rename to durable_job'));
    }

    test('watches outlast outages below connectionTimeout, with shared retries and one warning', async () => {
      const { id } = await aDueJob(on);
      const ends = [await begun(id), await begun(id)].map(watch => lastValueFrom(from(watch)));

      for (let outage = 0; outage < 2; outage++) {
        await withoutTable(async () => expect(await statementsIn(20_000)).toBe(40));
        await time.pass(500);
      }
      await on.jobs.cancel(id);

      expect(await time.until(Promise.all(ends))).toMatchObject([{ state: 'cancelled' }, { state: 'cancelled' }]);
      expect(log.troubles).toEqual(['watch_failed']);
    });

    test('wait() throws at once, and a watch after connectionTimeout', async () => {
      const { id } = await aDueJob(on, { keep: 'nothing' });
      const watching = (await begun(id)).next().catch((error: unknown) => error);
      const waiting = on.jobs.wait(id, { timeout: '1h' }).catch((error: unknown) => error);
      await until(() => time.pending.size === 2);

      await withoutTable(async () => {
        await time.pass(20);
        expect(await waiting).toBeInstanceOf(SchemaMissingError);
        await time.pass(29_980);
        expect(await watching).toBeInstanceOf(SchemaMissingError);
      });
    });

    test('a hung read delays neither return() nor the error of other watches', async () => {
      const { orm } = await openJobs(on, { pool: { min: 0, max: 1 } });
      const jobs = new Jobs({ orm, clock: on.clock, logger: log });
      time = new ManualPoll(jobs);
      const { id } = await aDueJob(on);
      const [leaving, staying] = [await begun(id, undefined, jobs), await begun(id, undefined, jobs)];
      const holder = orm.em.fork();
      await holder.begin();
      const [left, failed] = [leaving.next(), staying.next().catch((error: Error) => error.message)];

      await time.pass(1000, { readsHang: true });
      await leaving.return();
      await time.pass(31_000, { readsHang: true });

      expect([await left, await failed]).toEqual([done, expect.stringContaining('did not answer')]);
      expect(log.troubles).toContain('watch_failed');
      await holder.rollback();
      await jobs.get(id);
      await closeOrm(orm);
    });
  });
});
