import { expect, test } from '@jest/globals';
import { testJobs } from '../../../src/testing/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { aDay, errorOf, fail, given, ignore, type Flow } from './flow.ts';
import { once } from './saga.ts';
import { inMemory } from './support.ts';

const ask = (job: Flow, n: number, options?: typeof once) => job.step(`a:${n}`, () => turns(n * 3), options);
const book = (job: Flow, work: () => Promise<unknown>): Promise<unknown> => job.step('c', work);
const never = () => new Promise<never>(ignore);

const names = ['a', 'b'] as const;
const wrapped = async (step: () => Promise<unknown>) => String(await step());

function runPool(job: Flow, items: number, size: number, options?: typeof once): Promise<void> {
  return poolOf(n => ask(job, n, options), items, size);
}

async function poolOf(
  start: (n: number) => Promise<unknown>,
  items = 5,
  size = 2,
  before?: (n: number) => Promise<unknown>,
): Promise<void> {
  const pool = new Set<Promise<unknown>>();
  for (let n = 1; n <= items; n++) {
    if (before) await before(n);
    const step: Promise<unknown> = start(n).finally(() => pool.delete(step));
    if (pool.add(step).size === size) await Promise.race(pool);
  }
  await Promise.all(pool);
}

inMemory(world => {
  /** Runs a handler that calls `next` after `first`. */
  async function run(first: (job: Flow) => unknown, { replay = false, next = book } = {}) {
    const kit = testJobs(world.jobs);
    const effects: string[] = [];
    const handler = await given(world, async job => (await first(job), next(job, async () => effects.push('booked'))));
    kit.clock.restore();
    const { errors } = await kit.drain({ handlers: [handler], replay });

    return { state: await world.stateOf('j'), error: errors.at(-1)?.error, effects };
  }

  const refused = (advice: string) => ({
    state: 'failed',
    error: { code: 'STEP', step: 'a', message: expect.stringContaining(advice) },
    effects: [],
  });
  const race = (job: Flow) => Promise.race([ask(job, 1), ask(job, 2)]);

  test.each<[string, (job: Flow) => unknown]>([
    ['a race of two steps', race],
    ['a race whose loser has ended', job => race(job).then(() => turns(20))],
    ['a race of steps with different names', job => Promise.race([job.step('a', ignore), job.step('b', ignore)])],
    ['`Promise.any()` of two steps', job => Promise.any([ask(job, 1), ask(job, 2)])],
    ['a race of a step and a timer', job => Promise.race([ask(job, 1), never()])],
    ['a race of chained steps', job => Promise.race([ask(job, 1).then(String), ask(job, 2).then(String)])],
    [
      'a race of chained steps before a step with a suffix',
      async job => void (await job.step(`b:${await Promise.race([1, 2].map(n => ask(job, n).then(() => n)))}`, ignore)),
    ],
    ['a race of async functions', job => Promise.race(names.map(name => wrapped(() => job.step(name, ignore))))],
    [
      '`Promise.any()` of async functions',
      job => Promise.any(names.map(name => wrapped(() => job.step(name, ignore)))),
    ],
    [
      'a race of an async function and a timer',
      job => Promise.race([wrapped(() => job.step('a', () => turns(20))), turns(2)]),
    ],
    [
      'a race of async functions in a branch',
      job => job.parallel([() => Promise.race(names.map(name => wrapped(() => job.step(name, ignore))))]),
    ],
    ['a race before a wait', job => race(job).then(() => job.waitForSignal('go', aDay))],
    [
      'a loop of races with a timer',
      async job => {
        for (const n of [1, 2]) await Promise.race([ask(job, n), never()]);
      },
    ],
  ])('%s fails the job before the next step', async (_, first) => {
    expect(await run(first)).toMatchObject(refused('Race inside one step'));
  });

  test.each<[string, typeof book]>([
    ['calls `once()`', (job, work) => job.once('key', { ttl: '1d' }, work)],
    ['calls `transactional()`', (job, work) => job.transactional(async () => void (await work()))],
    ['catches the error', (job, work) => book(job, work).catch(ignore)],
    ['returns', async () => {}],
  ])('a race fails the job if the handler then %s', async (_, next) => {
    expect(await run(race, { next })).toMatchObject(refused('Race inside one step'));
  });

  test('an error after a race is not retried, and becomes the cause', async () => {
    const result = await run(job => race(job).then(() => fail()));

    expect(result).toMatchObject({ state: 'failed', error: { code: 'STEP', cause: { message: 'boom' } } });
  });

  const rightPrograms: Array<[string, (job: Flow) => unknown]> = [
    ['`Promise.all()`', job => Promise.all([job.step('a', ignore), job.step('b', ignore)])],
    [
      '`Promise.all()` of a caught step',
      job => Promise.all([job.step('a', () => fail(), once).catch(ignore), ask(job, 1)]),
    ],
    [
      '`Promise.allSettled()`',
      job => Promise.allSettled([job.step('a', () => fail(), once), job.step('b', ignore, once)]),
    ],
    ['`job.parallel()`', job => job.parallel([() => job.step('a', ignore, once), async () => ask(job, 2)])],
    ['a step that a function named `race` returns', job => (async function race() { return ask(job, 1); })()], // prettier-ignore
    ['a step with `finally()`', job => ask(job, 1).finally(ignore)],
    ['a race inside a step', job => job.step('a', () => Promise.race([Promise.resolve(1), never()]))],
    [
      'a step that stores the winner of others',
      job => ((...steps) => job.step('b', () => Promise.race(steps)))(ask(job, 1), ask(job, 2)),
    ],
    ['a pool that limits concurrency', job => runPool(job, 5, 2)],
    ['a pool of steps with their own attempts', job => runPool(job, 5, 2, once)],
    ['a pool that never fills', job => runPool(job, 1, 2, once)],
    ['a pool that its last step fills', job => runPool(job, 2, 2)],
    ['a pool with one place', job => runPool(job, 3, 1)],
    ['a pool of chains', job => poolOf(n => ask(job, n).then(() => job.step(`b:${n}`, ignore)))],
    ['a pool of async functions', job => poolOf(async n => [await ask(job, n), await job.step(`b:${n}`, ignore)])],
    ['a pool of two kinds of step', job => poolOf(n => (n % 3 ? ask(job, n) : job.step(`b:${n}`, ignore)))],
    [
      'a pool that steps feed',
      job =>
        poolOf(
          n => ask(job, n),
          5,
          2,
          n => job.step(`b:${n}`, ignore),
        ),
    ],
    [
      '`Promise.all()` of async functions',
      job => Promise.all(names.map(name => wrapped(() => job.step(name, ignore)))),
    ],
    [
      '`Promise.allSettled()` of async functions',
      job => Promise.allSettled(names.map(name => wrapped(() => job.step(name, ignore)))),
    ],
    [
      'an async function that is awaited later',
      async job => {
        const started = wrapped(() => job.step('a', () => turns(9)));
        return [await job.step('b', ignore), await started];
      },
    ],
  ];

  test.each(
    rightPrograms.flatMap(([title, handler]) => [false, true].map(replay => [title, replay, handler] as const)),
  )('%s succeeds (replay: %s)', async (_, replay, first) => {
    expect(await run(first, { replay })).toEqual({ state: 'succeeded', error: undefined, effects: ['booked'] });
  });

  test('branches of a `Promise.all()` that is awaited later each compensate for their own failure', async () => {
    const calls: string[] = [];
    const released = latch();
    const pay = async (job: Flow, n: number) => {
      try {
        await job.step(`a:${n}`, () => (n === 1 ? fail() : n), once);
      } catch {
        return await job.step(`c:${n}`, () => calls.push('release')).finally(() => released.open());
      }
      await released.opened;
      return await job.step(`b:${n}`, () => calls.push('ship'));
    };

    const result = await run(
      async job => {
        const all = Promise.all([pay(job, 1), pay(job, 2)]);
        await released.opened;
        await all;
      },
      { next: async () => {} },
    );

    expect([result, calls]).toMatchObject([{ state: 'succeeded' }, ['release', 'ship']]);
  });

  test('a pool whose first step fails is retried', async () => {
    const steps = (job: Flow) => [job.step('a:0', () => fail()), ask(job, 2)];
    const result = await run(job => Promise.race(steps(job).map(step => step.finally(ignore))));

    expect(result).toMatchObject({ state: 'queued', error: { message: 'boom' } });
  });

  test("a race is found with the application's own stack settings, which stay", async () => {
    const settings = () => [Error.stackTraceLimit, Reflect.get(Error, 'prepareStackTrace')];
    const [stackTraceLimit, prepareStackTrace] = settings();
    const own = () => 'hidden';
    Object.assign(Error, { stackTraceLimit: 0, prepareStackTrace: own });

    try {
      expect((await run(race)).state).toBe('failed');
      expect(settings()).toEqual([0, own]);
    } finally {
      Object.assign(Error, { stackTraceLimit, prepareStackTrace });
    }
  });

  test("a step's unknown option `timeout` says where a time limit goes", async () => {
    const error = await errorOf(world, job => job.step('a', ignore, { maxAttempts: 1, timeout: 100 } as never));

    expect(error).toMatchObject({ option: 'timeout', message: expect.stringContaining('AbortSignal.timeout(') });
  });
});
