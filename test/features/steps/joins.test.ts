import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { PermanentError, StepFailedError } from '../../../src/index.ts';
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
    ['a function that replaces the error', job => reserve(job).catch(() => fail(new PermanentError('no stock')))],
    ['a nested `Promise.all()`', job => Promise.all([reserve(job), turns(1)])],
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

  test('a transient error of a sibling comes first, because the retry continues that sibling', async () => {
    const calls: string[] = [];
    let reads = 0;
    const state = await saga.run(async job => {
      const reserved = reserve(job);
      const pay = async () => {
        await reserved.catch(ignore);
        await turns(3);
        if (reads++ === 0) throw new Error('ECONNRESET');
        await job.step('b', () => void calls.push('charge'));
      };
      await Promise.all([reserved, pay()]).catch(async (error: unknown) => {
        if (!(error instanceof StepFailedError)) throw error;
        await job.step('c', () => void calls.push('refund'));
      });
    });

    expect([state, calls]).toEqual(['succeeded', ['charge', 'refund']]);
  });

  test("a sibling's later step is no compensation, so `resurrect()` runs the failed step again", async () => {
    let isUp = false;
    const first = await saga.run(job =>
      Promise.all([job.step('a', () => isUp || fail(), once), turns(30).then(() => job.step('b', ignore))]),
    );
    isUp = true;

    expect([first, await saga.resurrect()]).toEqual(['failed', 'succeeded']);
  });

  test('a branch that never ends delays the `catch` by 30 s', async () => {
    const calls: string[] = [];
    const state = await saga.run(async job => {
      const rejected = reserve(job).finally(() => {
        jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance', 'Date'] });
        void turns(5).then(() => (jest.advanceTimersByTime(30_000), jest.useRealTimers()));
      });
      await Promise.all([rejected, latch().opened]).catch(() => job.step('c', () => void calls.push('refund')));
    });

    expect([state, calls]).toEqual(['succeeded', ['refund']]);
  });

  test('a branch that runs steps for 60 s fails the job', async () => {
    const stopped = latch();
    const state = await saga.run(async job => {
      const reserved = reserve(job).finally(() =>
        jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance', 'Date'] }),
      );
      const poll = async () => {
        await reserved.catch(() => turns(3));
        await job.step('b', async () => {
          for (const _ of [1, 2]) await turns(3).then(() => jest.advanceTimersByTime(30_000));
          jest.useRealTimers();
          await stopped.opened;
        });
      };
      await Promise.all([reserved, poll()]).finally(stopped.open);
    });

    expect([state, String(saga.errors.at(-1))]).toEqual(['failed', expect.stringContaining('still runs steps')]);
  });

  test("a sibling's wait fails the job, instead of postponing the `catch`", async () => {
    const state = await saga.run(job => {
      const reserved = reserve(job);
      return Promise.all([reserved, reserved.catch(() => turns(3)).then(() => job.sleep('b', '14d'))]);
    });

    expect([state, String(saga.errors.at(-1))]).toEqual(['failed', expect.stringContaining('after a step had failed')]);
  });

  test('running `job.once()` calls store their results if a sibling suspends the job', async () => {
    const [failed, calls] = [latch(), [] as string[]];
    await saga.run(job => {
      const pay = (key: string) =>
        job.once(key, { ttl: '1d' }, async () => {
          calls.push(`${key} ${job.attempt}`);
          await failed.opened.then(() => turns(30));
        });
      const retried = job.step('a', () => turns(3).then(() => (failed.open(), fail())), { maxAttempts: 2 });
      return Promise.all([retried, pay('first').then(() => pay('second'))]);
    });

    expect(calls).toEqual(['first 1', 'second 2']);
  });

  test('a workflow is held if a step throws beside a running `job.once()`', async () => {
    const begun = latch();
    const state = await saga.run(job => {
      const charge = job.once('held', { ttl: '1d' }, () => (begun.open(), latch().opened));
      return Promise.all([charge, job.step('a', () => begun.opened.then(() => fail()))]);
    });

    expect(state).toBe('interrupted');
  });

  test('a suspension does not wait for the `job.once()` whose callback has caused it', async () => {
    const state = await saga.run(job => job.once('key', { ttl: '1d' }, () => job.sleep('a', '1m')));

    expect(state).toBe('succeeded');
  }, 30_000);

  describe('with an error that no step has caused', () => {
    const check = () => turns(3).then(() => fail(new PermanentError('fraud')));

    test('it rejects at once, so that the handler can stop the other branches', async () => {
      const stopped = latch();
      const state = await saga.run(job =>
        Promise.all([reserve(job).catch(check), stopped.opened]).finally(stopped.open),
      );

      expect([state, saga.errors.at(-1)]).toEqual(['failed', expect.objectContaining({ message: 'fraud' })]);
    });

    const lookup = () => Promise.all([check(), latch().opened]).catch(() => 'cached');

    test.each<[string, (job: Flow) => Promise<unknown>]>([
      ['that it awaits', lookup],
      ['that it does not await', job => (void lookup(), job.step('a', () => turns(30)))],
    ])('the handler goes on after a join %s', async (_, first) => {
      const state = await saga.run(async job => {
        await first(job);
        await job.step('c', ignore);
        await job.transactional(async () => {});
      });

      expect(state).toBe('succeeded');
    });
  });
});
