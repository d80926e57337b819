import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Worker } from 'node:worker_threads';
import { defineJob, type AnyDefinition, type Jobs } from '../../../src/index.ts';
import { buildRecipe } from '../docs/support/recipe-files.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { recipeApp, withoutDrain, type Executor } from './recipe-app.ts';

const load = buildRecipe('docs/worker-threads.md');
const { runInThread } = await load<{
  runInThread: (file: URL, input: unknown, job: object) => Promise<unknown>;
}>('run-in-thread.js');
const { countPrimes, primesExecutor } = await load<{
  countPrimes: AnyDefinition;
  primesExecutor: (jobs: Jobs) => Executor;
}>('primes.js');

const endless = Number.MAX_SAFE_INTEGER;
const script = defineJob<string>()({ name: 'script' });

forEachDriver(driver => {
  const app = recipeApp(driver);
  /** The live threads, and whether each has posted a message from its loop. */
  const threads = new Map<Worker, boolean>();

  function track(worker: Worker): void {
    threads.set(worker, false);
    worker.once('message', () => threads.set(worker, true)).once('exit', () => threads.delete(worker));
  }

  const untilComputing = (count: number) => until(() => [...threads.values()].filter(Boolean).length === count);
  const submit = (id: string, below: number, options = {}) =>
    app.jobs.submit(countPrimes.create({ below }, { id, ...options }));

  beforeEach(() => void process.on('worker', track));
  afterEach(async () => {
    process.off('worker', track);
    await Promise.all([...threads.keys()].map(worker => worker.terminate()));
  });

  test("the thread's result and progress are stored", async () => {
    await submit('a', 200_000);

    await primesExecutor(app.jobs).runUntilIdle();

    expect(await app.jobs.get(countPrimes, 'a')).toMatchObject({ state: 'succeeded', result: 17_984, progress: 50 });
    expect(app.log.troubles).toEqual([]);
  });

  test('a cancellation ends the thread in its loop', async () => {
    await submit('a', endless);
    const done = primesExecutor(app.jobs).runUntilIdle();
    await untilComputing(1);

    await app.jobs.cancel('a');
    await done;

    expect(await app.jobs.get('a')).toMatchObject({ state: 'cancelled' });
    expect(threads.size).toBe(0);
  });

  test('a timeout ends the thread', async () => {
    await submit('a', endless, { timeout: 200 });

    await primesExecutor(app.jobs).runUntilIdle();

    expect(await app.jobs.get('a')).toMatchObject({ state: 'failed', failureReason: 'timeout' });
    expect(threads.size).toBe(0);
    expect(app.log.troubles).toEqual([]);
  });

  test('two threads run at a time, and a shutdown ends them and requeues their jobs', async () => {
    for (const id of ['a', 'b', 'c']) await submit(id, endless);
    const executor = primesExecutor(withoutDrain(app.jobs));
    await executor.start();
    await untilComputing(2);
    expect(threads.size).toBe(2);

    await executor.stop();

    expect(await app.jobs.admin.counts()).toMatchObject({ byState: { queued: 3 } });
    expect(threads.size).toBe(0);
  });

  test("an error with the code PERMANENT fails the job, and has the thread's stack", async () => {
    await submit('a', -1);

    await primesExecutor(app.jobs).runUntilIdle();

    expect(await app.jobs.get('a')).toMatchObject({
      state: 'failed',
      failureReason: 'permanent_error',
      lastError: expect.stringContaining('primes.thread.js'),
    });
  });

  test.each([
    ['throws', 'throw new TypeError("broken")', 'TypeError: broken'],
    ['throws null', 'throw null', 'null'],
    ['leaves a rejection unhandled', 'Promise.reject(new Error("broken"))', 'broken'],
    ['exits', 'process.exit(3)', 'code 3 and no result'],
    ['ends after a progress of NaN', 'parentPort.postMessage({ type: "progress", value: 0 / 0 })', 'no result'],
    ['ends without a result', 'parentPort.postMessage(null)', 'code 0 and no result'],
  ])('a thread that %s fails its attempt, and no other job', async (_, code, message) => {
    const lingering = 'parentPort.postMessage({ type: "result" }); setInterval(() => {}, 1000)';
    await app.jobs.submit([script.create(code, { id: 'a' }), script.create(lingering, { id: 'b' })]);
    const handler = app.jobs.handler(script, job => runInThread(moduleOf(job.payload), null, job));

    await app.jobs.executor({ handlers: [handler] }).runUntilIdle();

    expect(await app.jobs.get('a')).toMatchObject({
      state: 'queued',
      failureReason: 'handler_error',
      lastErrorMessage: expect.stringContaining(message),
    });
    expect(await app.jobs.get('b')).toMatchObject({ state: 'succeeded' });
    expect(threads.size).toBe(0);
  });
});

function moduleOf(code: string): URL {
  const source = `import { parentPort } from 'node:worker_threads'; ${code}`;

  return new URL(`data:text/javascript,${encodeURIComponent(source)}`);
}
