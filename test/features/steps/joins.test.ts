import { afterEach, expect, jest, test } from '@jest/globals';
import { StepFailedError } from '../../../src/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { fail, ignore, type Flow } from './flow.ts';
import { once, Saga } from './saga.ts';
import { inMemory } from './support.ts';

type Branch = () => Promise<unknown>;

afterEach(() => void jest.useRealTimers());

inMemory(world => {
  const saga = new Saga(world);
  const reserve = (job: Flow) => job.step('a', () => fail(), once);

  async function order(failing: (job: Flow) => Promise<unknown>, start = (all: Branch[]) => all.map(each => each())) {
    const calls: string[] = [];
    const state = await saga.run(async job => {
      let isCharged = false;
      const pay = async () => {
        await job.step('b:authorize', ignore);
        await turns(30);
        await job.step('b:charge', () => void calls.push('charge'));
        isCharged = true;
      };
      try {
        await Promise.all(start([() => failing(job), pay]));
      } catch {
        if (isCharged) await job.step('c', () => void calls.push('refund'));
      }
    });

    return [state, ...calls];
  }

  test.each<[string, (job: Flow) => Promise<unknown>]>([
    ['a step', reserve],
    ['an async function', async job => void (await reserve(job))],
    [
      'a function that rewords the error',
      job => reserve(job).catch(cause => turns(2).then(() => fail(new Error('no stock', { cause })))),
    ],
    ['a nested `Promise.all()`', job => Promise.all([reserve(job), turns(1)])],
    ["the handler's own check", async job => (await job.step('a', () => false)) || fail()],
  ])('`Promise.all()` rejects after its other branches if %s fails', async (_, failing) => {
    expect(await order(failing)).toEqual(['succeeded', 'charge', 'refund']);
  });

  test('that includes the branches that a limiter has not started', async () => {
    const limited = (all: Branch[]) => {
      let last: Promise<unknown> = Promise.resolve();
      return all.map(branch => {
        const result = last.then(branch);
        last = result.catch(ignore);
        return new Promise(resolve => resolve(result));
      });
    };

    expect(await order(reserve, limited)).toEqual(['succeeded', 'charge', 'refund']);
  });

  test("a sibling's retry comes before the handler's `catch`", async () => {
    const calls: string[] = [];
    const charge = () => (calls.push('charge') === 1 ? fail() : undefined);
    const state = await saga.run(async job => {
      const pay = () => turns(30).then(() => job.step('b', charge, { maxAttempts: 2 }));
      await Promise.all([reserve(job), pay()]).catch(() => calls.push('caught'));
    });

    expect([state, calls]).toEqual(['succeeded', ['charge', 'charge', 'caught']]);
  });

  test("a sibling can't complete the job meanwhile", async () => {
    const state = await saga.run(job =>
      Promise.all([(async () => void (await reserve(job)))(), turns(30).then(() => job.transactional(async () => {}))]),
    );

    expect([state, saga.errors.at(-1)]).toEqual(['failed', expect.any(StepFailedError)]);
  });

  test('in a step and outside workflows, it rejects at once', async () => {
    const failFast = () => Promise.all([Promise.reject(new Error('boom')), latch().opened]).catch(() => 'caught');
    let inStep: unknown;
    await saga.run(async job => (inStep = await job.step('a', failFast)));

    expect([inStep, await failFast()]).toEqual(['caught', 'caught']);
  });

  test('it runs a thenable once, and rejects an invalid argument', async () => {
    let [runs, error]: [number, unknown] = [0, undefined];
    await saga.run(async () => {
      const builder = { then: (resolve: (runs: number) => void) => resolve(++runs) } as PromiseLike<number>;
      await Promise.all([builder, Promise.reject(new Error('boom'))]).catch(ignore);
      error = await Promise.all(1 as never).catch((thrown: unknown) => thrown);
    });

    expect([runs, error]).toEqual([1, expect.objectContaining({ name: 'TypeError' })]);
  });

  test.each([
    ['fails the job after a failed step', reserve, 'failed', []],
    ['lets the `catch` run after another error', () => Promise.reject(new Error('boom')), 'succeeded', ['refund']],
  ])('a branch that never ends %s', async (_, failing, expected, expectedCalls) => {
    const calls: string[] = [];
    const state = await saga.run(async job => {
      const rejected = failing(job).finally(() => {
        jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance', 'Date'] });
        void turns(5).then(() => (jest.advanceTimersByTime(30_000), jest.useRealTimers()));
      });
      await Promise.all([rejected, latch().opened]).catch(() => job.step('c', () => void calls.push('refund')));
    });

    expect([state, calls]).toEqual([expected, expectedCalls]);
  });
});
