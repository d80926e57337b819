import { expect, jest, test } from '@jest/globals';
import { PermanentError, SnoozeError } from '../../src/core/basics/handler-errors.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { forEachStore } from './support/each-store.ts';
import { aborted, latch, turns } from './support/latch.ts';

const work = defineJob<string>()({ name: 'work', onInterrupt: 'requeue' });
const nothing = { succeeded: 0, failed: 0, rescheduled: 0, timedOut: false };

forEachStore(app => {
  const stateOf = async (id: string) => (await app.jobs.get(id))?.state;
  const handler = () =>
    app.jobs.handler(work, async job => {
      if (job.payload === 'fail') throw new PermanentError('no');
      if (job.payload === 'retry') throw new Error('later');
      if (job.payload === 'snooze') throw new SnoozeError('1h');
      if (job.payload === 'transactional') await job.transactional(async () => {});
    });

  test('counts the outcomes and stops, without waiting for retries, delays or paused queues', async () => {
    await app.jobs.queues.pause('paused');
    await app.jobs.submit([
      ...['ok', 'ok', 'transactional', 'fail', 'retry', 'snooze'].map(payload => work.create(payload)),
      work.create('ok', { notBefore: new Date(app.clock.now() / 1000 + 1) }),
      work.create('ok', { queue: 'paused' }),
    ]);

    const result = await app.executor([handler()], { concurrency: 2 }).runUntilIdle();

    expect(result).toEqual({ succeeded: 3, failed: 1, rescheduled: 1, timedOut: false });
    expect(await app.jobs.admin.executors()).toEqual([]);
    expect(app.log.of('executor_stopped')).toHaveLength(1);
  });

  test('runs the jobs that its jobs release, however late their outcomes are stored', async () => {
    await app.jobs.submit([
      work.create('ok', { id: 'first' }),
      work.create('transactional', { id: 'second', after: [{ scope: '', id: 'first' }] }),
      work.create('ok', { id: 'third', after: [{ scope: '', id: 'second' }] }),
    ]);
    const settle = app.jobs.store.settle.bind(app.jobs.store);
    jest.spyOn(app.jobs.store, 'settle').mockImplementation(all => turns(100).then(() => settle(all)));

    expect(await app.executor([handler()]).runUntilIdle()).toEqual({ ...nothing, succeeded: 3 });
  });

  test('runs the failure jobs, staged jobs and merged jobs that its last handler leaves', async () => {
    const notify = defineJob<unknown>()({ name: 'notify' });
    const doomed = defineJob<null>()({ name: 'doomed', onFailure: notify });
    const again = (payload: string) => work.create(payload, { dedupe: { key: 'k', replace: true } });
    await app.jobs.submit(again('first'));
    const handlers = [
      app.jobs.handler(work, async job => {
        const next = job.payload === 'first' ? again('second') : doomed.create(null);
        await job.transactional(async em => void (await app.jobs.stage(em, next)));
      }),
      app.jobs.handler(doomed, () => Promise.reject(new PermanentError('no'))),
      app.jobs.handler(notify, () => {}),
    ];

    expect(await app.executor(handlers).runUntilIdle()).toEqual({ ...nothing, succeeded: 3, failed: 1 });
  });

  test('obeys a concurrency per queue, and can be called again', async () => {
    const executor = app.executor([handler()], { queues: { mail: 2, reports: 1 } });
    expect(await executor.runUntilIdle()).toEqual(nothing);

    await app.jobs.submit(['mail', 'reports'].flatMap(queue => [1, 2, 3].map(() => work.create('ok', { queue }))));

    expect(await executor.runUntilIdle({ timeout: '1h' })).toEqual({ ...nothing, succeeded: 6 });
  });

  test('fires due schedules once', async () => {
    await app.jobs.recurring.upsert('tick', { cron: '* * * * *', job: work.create('ok') });
    app.clock.advance(60_000);
    const slow = app.jobs.handler(work, () => app.clock.advance(60_000));

    expect(await app.executor([slow], { lease: false }).runUntilIdle()).toEqual({ ...nothing, succeeded: 1 });
  });

  test('recovers and runs the jobs of an executor whose lease has expired', async () => {
    const { store } = app.jobs;
    await app.jobs.submit(work.create('ok', { id: 'orphan' }));
    await store.register({ id: 'dead', name: 'dead', host: 'h', leaseUntil: app.clock.now() + 1000, metadata: {} });
    await store.tryStart({ scope: '', id: 'orphan' }, 'dead');
    app.clock.advance(1000);

    expect(await app.executor([handler()], { lease: '60s' }).runUntilIdle()).toEqual({ ...nothing, succeeded: 1 });
  });

  test('prunes', async () => {
    await app.jobs.submit(work.create('ok', { id: 'old' }));
    const executor = app.executor([handler()], { retention: { succeeded: '1h' } });
    await executor.runUntilIdle();
    expect(await stateOf('old')).toBe('succeeded');
    app.clock.advance(7_200_000);

    await executor.runUntilIdle();

    expect(await stateOf('old')).toBeUndefined();
  });

  test('the timeout ends claiming, lets running jobs finish, and still prunes', async () => {
    await app.jobs.submit(work.create('ok', { id: 'old' }));
    await app.executor([handler()], { retention: { succeeded: '1h' } }).runUntilIdle();
    app.clock.advance(7_200_000);
    await app.jobs.submit([work.create('ok', { id: 'slow', priority: 1 }), work.create('ok', { id: 'left' })]);
    const timers = jest.spyOn(globalThis, 'setTimeout');
    const slow = app.jobs.handler(work, async () => {
      const [expire] = timers.mock.calls.find(([, ms]) => ms === 7_654_321)!;
      (expire as () => void)();
      await turns(20);
    });
    const executor = app.executor([slow], { drainTimeout: '1m', concurrency: 1, retention: { succeeded: '1h' } });

    expect(await executor.runUntilIdle({ timeout: 7_654_321 })).toEqual({ ...nothing, succeeded: 1, timedOut: true });
    expect(await Promise.all(['old', 'slow', 'left'].map(stateOf))).toEqual([undefined, 'succeeded', 'queued']);
  });

  test('stop() ends it, and start() and a second call are refused meanwhile', async () => {
    const began = latch();
    await app.jobs.submit(work.create('ok', { id: 'endless' }));
    const endless = app.jobs.handler(work, job => (began.open(), aborted(job.signal)));
    const executor = app.executor([endless]);
    const running = executor.runUntilIdle();
    await began.opened;

    await expect(executor.runUntilIdle()).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    await expect(executor.start()).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    void executor.stop();

    expect(await running).toEqual(nothing);
    expect(await stateOf('endless')).toBe('queued');
  });

  test('rejects if the start fails, and the executor can then be started as usual', async () => {
    const ran = latch();
    const executor = app.executor([app.jobs.handler(work, () => ran.open())]);
    jest.spyOn(app.jobs.store, 'register').mockRejectedValueOnce(new Error('down'));
    await expect(executor.runUntilIdle({ timeout: '1h' })).rejects.toThrow('down');

    await executor.start();
    await turns(100);
    await app.jobs.submit(work.create('ok'));

    await ran.opened;
  });

  test('refuses invalid options before it starts', async () => {
    const executor = app.executor([handler()]);

    for (const options of [{ timeout: 0 }, { timeout: 'soon' }, { timeOut: '1s' }, '40s', null]) {
      await expect(executor.runUntilIdle(options as never)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    }
    expect(app.log.of('executor_started')).toEqual([]);
  });
});
