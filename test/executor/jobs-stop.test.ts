import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { mock } from 'node:test';
import { RunningParts } from '../../src/core/loops/running-parts.ts';
import { nextTurn } from '../../src/core/loops/waiting.ts';
import { defineJob, jobEntities, Jobs } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { testJobs } from '../../src/testing/index.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { latch, turns } from './support/latch.ts';
import { Log } from './support/log.ts';

const work = defineJob<object>()({ name: 'work' });

describe.each(['Jobs', 'MemoryJobs'])('%s.stop()', kind => {
  let orm: TestOrm | undefined;
  let jobs: Jobs;
  let log: Log;

  beforeEach(async () => {
    log = new Log();
    orm = kind === 'Jobs' ? await createOrm('sqlite', jobEntities) : undefined;
    jobs = orm ? new Jobs({ orm, logger: log }) : (new MemoryJobs({ logger: log }) as never);
    await jobs.submit(work.create({}, { id: 'a' }));
  });
  afterEach(async () => {
    mock.timers.reset();
    await jobs.stop();
    if (orm) await dropOrm(orm);
  });

  const executorOf = (run: Parameters<typeof jobs.handler<typeof work>>[1]) =>
    jobs.executor({ handlers: [jobs.handler(work, run)] });
  const stateOf = async (id: string) => (await jobs.get(id))?.state;

  test.each(['start', 'runUntilIdle'] as const)('awaits the job of %s(), also in a second call', async method => {
    const [began, gate] = [latch(), latch()];
    const started = executorOf(() => (began.open(), gate.opened))[method]();
    await began.opened;

    void jobs.stop();
    await jobs.submit(work.create({}, { id: 'b' }));
    void nextTurn().then(() => gate.open());
    await jobs.stop();

    expect([await stateOf('a'), await stateOf('b')]).toEqual(['succeeded', 'queued']);
    await started;
  });

  test('stops an executor that starts during the stop, but not one that starts afterwards', async () => {
    const executor = executorOf(() => {});

    await Promise.all([jobs.stop(), executor.start()]);
    expect(log.of('executor_stopped')).toHaveLength(1);

    await executor.start();
    await jobs.submit(work.create({}, { id: 'b' }));
    expect(await jobs.wait('b', { timeout: '10s' })).toMatchObject({ state: 'succeeded' });
  });

  test('waits for a handler whose async context it inherits, as a listener for its stray error does', async () => {
    const [stopping, gate] = [Promise.withResolvers<void>(), latch()];
    await executorOf(() => {
      stopping.resolve(jobs.stop());
      void turns(100).then(() => gate.open());
      return gate.opened;
    }).start();

    await stopping.promise;

    expect(log.of('executor_stopped')).toHaveLength(1);
    expect(await stateOf('a')).toBe('succeeded');
  });

  test('gives up on a handler that awaits it after `drainTimeout` and `abortGrace`', async () => {
    const stopped = latch();
    const handlers = [jobs.handler(work, () => jobs.stop().then(() => stopped.open()))];
    await jobs.executor({ handlers, drainTimeout: '10ms', abortGrace: '10ms' }).start();

    await stopped.opened;

    expect(log.of('executor_stopped')).toHaveLength(1);
  });

  test('ends the watches until an executor starts again', async () => {
    const watch = jobs.watch('a');
    await watch.next();
    const next = watch.next();

    await jobs.stop();

    expect((await next).done).toBe(true);
    expect(await Array.fromAsync(jobs.watch('a'))).toHaveLength(1);

    const gate = latch();
    await executorOf(() => gate.opened).start();
    const states: string[] = [];
    for await (const { state } of jobs.watch('a')) {
      states.push(state);
      gate.open();
    }
    expect(states.at(-1)).toBe('succeeded');
  });

  test('leaves a wait its own timeout', async () => {
    const waiting = jobs.wait('a', { timeout: '1h' });
    await turns(100);

    mock.timers.enable({ apis: ['setTimeout'] });
    await jobs.stop();
    mock.timers.tick(60_000);
    mock.timers.reset();
    await turns(100);
    await jobs.cancel('a');

    expect(await waiting).toMatchObject({ state: 'cancelled' });
  });

  test('leaves watches working in the next test', async () => {
    await jobs.stop();
    testJobs(jobs);
    const watch = jobs.watch('a');
    await watch.next();

    await jobs.cancel('a');

    expect(await Array.fromAsync(watch)).toMatchObject([{ state: 'cancelled' }]);
  });
});

test('consumers and relays stop 15 s after the executors have begun to, even if a job still runs', async () => {
  const [parts, job, stopped] = [new RunningParts(new Log()), latch(), [] as string[]];
  parts.add({ isExecutor: false, stop: async () => void stopped.push('consumer') });
  parts.add({ isExecutor: true, stop: () => (stopped.push('executor'), job.opened) });
  const stoppedAfter = async (ms: number) => (mock.timers.tick(ms), await nextTurn(), [...stopped]);

  mock.timers.enable({ apis: ['setTimeout'] });
  const done = parts.stop();
  const seen = [await stoppedAfter(14_999), await stoppedAfter(1)];
  mock.timers.reset();
  job.open();
  await done;

  expect(seen).toEqual([['executor'], ['executor', 'consumer']]);
});
