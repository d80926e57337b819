import { expect, test } from '@jest/globals';
import { testJobs } from '../../../src/testing/index.ts';
import { aDay, errorOf, fail, given, ignore, type Flow } from './flow.ts';
import { inMemory } from './support.ts';

const ask = (job: Flow, n: number) => job.step(`a:${n}`, () => n);
const never = () => new Promise<never>(ignore);

async function runPool(job: Flow): Promise<void> {
  const pool = new Set<Promise<unknown>>();
  for (const n of [1, 2, 3, 4, 5]) {
    const step: Promise<unknown> = ask(job, n).finally(() => pool.delete(step));
    if (pool.add(step).size === 2) await Promise.race(pool);
  }
  await Promise.all(pool);
  await job.step('b', ignore);
}

inMemory(world => {
  async function warningsOf(handler: (job: Flow) => unknown, replay: boolean) {
    const kit = testJobs(world.jobs);
    kit.clock.restore();
    await kit.drain({ handlers: [await given(world, handler)], replay });

    return world.log.of('step_in_race');
  }

  test.each<[string, (job: Flow) => unknown]>([
    ['a race of two steps', job => Promise.race([ask(job, 1), ask(job, 2)])],
    ['`Promise.any()` of two steps', job => Promise.any([ask(job, 1), ask(job, 2)])],
    ['a race of a step and a timer', job => Promise.race([ask(job, 1), never()])],
    ['a race of chained steps', job => Promise.race([ask(job, 1).then(String), ask(job, 2).then(String)])],
    ['a race before a wait', job => Promise.race([ask(job, 1), never()]).then(() => job.waitForSignal('go', aDay))],
    ['a race before an error', job => Promise.race([ask(job, 1), never()]).then(() => fail())],
    [
      'a loop of races with a timer',
      async job => {
        for (const n of [1, 2]) await Promise.race([ask(job, n), never()]);
      },
    ],
  ])('%s logs `step_in_race` once, without the suffix', async (_, handler) => {
    expect(await warningsOf(handler, false)).toMatchObject([{ level: 'warn', id: 'j', attempt: 1, step: 'a' }]);
  });

  const rightPrograms: Array<[string, (job: Flow) => unknown]> = [
    ['`Promise.all()`', job => Promise.all([ask(job, 1), ask(job, 2)])],
    ['`Promise.allSettled()`', job => Promise.allSettled([ask(job, 1), ask(job, 2)])],
    ['`job.parallel()`', job => job.parallel([() => ask(job, 1), async () => ask(job, 2)])],
    ['a step that a function named `race` returns', job => (async function race() { return ask(job, 1); })()], // prettier-ignore
    ['a step with `finally()`', job => ask(job, 1).finally(ignore)],
    ['a race inside a step', job => job.step('a', () => Promise.race([Promise.resolve(1), never()]))],
    [
      'a step that stores the winner of others',
      job => ((...steps) => job.step('b', () => Promise.race(steps)))(ask(job, 1), ask(job, 2)),
    ],
    ['a pool that limits concurrency', runPool],
  ];

  test.each(
    rightPrograms.flatMap(([title, handler]) => [false, true].map(replay => [title, replay, handler] as const)),
  )('%s logs nothing (replay: %s)', async (_, replay, handler) => {
    expect(await warningsOf(handler, replay)).toEqual([]);
    expect(await world.stateOf('j')).toBe('succeeded');
  });

  test("a race is found with the application's own stack settings, which stay", async () => {
    const settings = () => [Error.stackTraceLimit, Reflect.get(Error, 'prepareStackTrace')];
    const [stackTraceLimit, prepareStackTrace] = settings();
    const own = () => 'hidden';
    Object.assign(Error, { stackTraceLimit: 0, prepareStackTrace: own });

    try {
      expect(await warningsOf(job => Promise.race([ask(job, 1), never()]), false)).toHaveLength(1);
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
