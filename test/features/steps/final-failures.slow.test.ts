import { describe, expect, test } from '@jest/globals';
import { PermanentError, SnoozeError, StepFailedError } from '../../../src/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { fail, ignore, type Flow } from './flow.ts';
import { once, Saga } from './saga.ts';
import { forEachStore, inMemory } from './support.ts';

type Outcome = 'fails' | 'succeeds';

const bad = (job: Flow, name: 'a' | 'b' = 'a'): Promise<unknown> => job.step(name, fail, once);
const refuse = () => fail(new PermanentError('could not ship'));
const good = (job: Flow) => job.step('c', ignore);
const wrapped = async (step: Promise<unknown>) => void (await step);
const complete = (job: Flow) => job.transactional(async () => {});
const afterAnother = async (first: Promise<unknown>, second: Promise<unknown>) => [await first, await second];
const catchInCompletion = (job: Flow, step: Promise<unknown>) =>
  good(job).then(() => job.transactional(async () => void (await step.catch(ignore))));

// prettier-ignore
const handlers: Array<[what: string, Outcome, (job: Flow) => unknown]> = [
  ['not awaited', 'fails', job => void bad(job)],
  ['not awaited before a step', 'fails', job => (void bad(job), good(job))],
  ['not awaited before a query and a sleep', 'fails', job => (void bad(job), turns(10).then(() => job.sleep('nap', '1s')))],
  ['not awaited before `transactional()`', 'fails', job => (void bad(job), good(job).then(() => complete(job)))],
  ['not awaited after a caught one', 'fails', job => bad(job, 'b').catch(() => void bad(job))],
  ['given only a `then()`', 'fails', job => (void bad(job).then(ignore), good(job))],
  ['in `forEach(async …)`', 'fails', job => [good, bad].forEach(step => void wrapped(step(job)))],
  ['in an unawaited `Promise.all()`', 'fails', job => void Promise.all([good(job), bad(job)])],
  ['in an unawaited `Promise.any()`', 'fails', job => void Promise.any([bad(job), bad(job, 'b')])],
  ['in an unawaited `parallel()`', 'fails', job => void job.parallel([() => bad(job)])],
  ['in an unawaited `parallel()` that ends', 'fails', job => (void job.parallel([() => bad(job)]), turns(10))],
  ['in `forEach(async …)` before a step', 'fails', job => (void wrapped(bad(job)), good(job))],
  ['in a race of async functions', 'fails', job => Promise.any([bad(job), good(job)].map(wrapped))],
  ['to be awaited after one that throws', 'fails', job => afterAnother(bad(job, 'b'), bad(job)).catch(ignore)],
  ['in an unawaited function with a `catch()`', 'fails', job => void wrapped(bad(job)).catch(ignore)],
  ['first awaited in `transactional()`', 'fails', job => catchInCompletion(job, bad(job))],
  ['given only a `catch()`', 'fails', job => void bad(job).catch(ignore)],
  ['given a chain with a `catch()`', 'fails', job => void bad(job).then(ignore).finally(ignore).catch(ignore)],
  ['in `Promise.any()`', 'fails', job => Promise.any([bad(job), good(job)])],
  ['in `Promise.race()`', 'fails', job => Promise.race([good(job), bad(job)]).then(() => complete(job))],
  ['in `Promise.allSettled()`', 'succeeds', job => Promise.allSettled([bad(job), bad(job, 'b')])],
  ['the second of a caught `Promise.all()`', 'succeeds', job => Promise.all([bad(job, 'b'), wrapped(bad(job))]).catch(() => complete(job))],
  ['passed to `Promise.resolve()` by a handler that stays busy', 'succeeds', job => (void Promise.resolve(bad(job)), turns(10))],
  ['caught late', 'succeeds', job => afterAnother(turns(10), bad(job)).catch(ignore)],
];

inMemory(world => {
  const saga = new Saga(world);

  test.each(handlers)('a failed step that is %s: the job %s', async (_, outcome, handle) => {
    expect(await saga.run(handle)).toBe(outcome === 'fails' ? 'failed' : 'succeeded');
    expect(saga.errors).toMatchObject(outcome === 'fails' ? [{ code: expect.stringMatching(/^STEP/) }] : []);
  });

  test('a job does not succeed without an unawaited `transactional()` that has waited for a failure', async () => {
    const state = await saga.run(async job => {
      void Promise.allSettled([bad(job)]);
      await good(job);
      void complete(job);
    });

    expect(state).toBe('failed');
  });

  test('`transactional()` completes a job after the `catch()` of its optional step', async () => {
    let hasRun = false;
    const state = await saga.run(async job => {
      void bad(job).catch(() => (hasRun = true));
      await good(job);
      await complete(job);
    });

    expect([state, hasRun]).toEqual(['succeeded', true]);
  });

  test.each<[string, (a: Promise<unknown>) => () => Promise<unknown>]>([
    [
      'through an async function',
      a =>
        (
          wrapper => () =>
            wrapper
        )(wrapped(a)),
    ],
    ['in other words', a => () => a.catch(() => fail(new Error('no token')))],
  ])("a step that passes on its sibling's error %s uses no attempt", async (_, workOf) => {
    const state = await saga.run(job => {
      const began = latch();
      const work = workOf(job.step('a', () => job.attempt === 1 && began.opened.then(() => fail())));
      return job.step('b', () => (began.open(), work()), once);
    });

    expect(state).toBe('succeeded');
  });

  test('a step whose checkpoint fails is not compensated for, because its callback has had its effect', async () => {
    const state = await saga.run(async job => {
      // The last value exceeds the limit for all steps of a job.
      for (let i = 0; i < 8; i++) await job.step(`b:${i}`, () => 'x'.repeat(990_000));
      await job.step('a', () => 'x'.repeat(990_000), once).catch(() => good(job));
    });

    expect([state, world.log.troubles]).toEqual(['failed', []]);
  });
});

forEachStore(world => {
  const saga = new Saga(world);

  test('`transactional()` in a branch of `Promise.all()` does not complete a job with a failed step', async () => {
    const state = await saga.run(job => Promise.all([bad(job), good(job).then(() => complete(job))]));

    expect([state, saga.errors.at(-1)]).toEqual(['failed', expect.any(StepFailedError)]);
  });

  test('`transactional()` in a branch does not keep the `catch` from compensating', async () => {
    let refunds = 0;
    const state = await saga.run(job =>
      Promise.all([bad(job), good(job).then(() => complete(job))]).catch(() =>
        job.step('b', () => ++refunds).then(refuse),
      ),
    );

    expect([state, refunds]).toEqual(['failed', 1]);
  });

  test('a compensation that yields to the event loop still precedes the `transactional()` of a branch', async () => {
    let refunds = 0;
    const state = await saga.run(job =>
      Promise.all([bad(job), good(job).then(() => complete(job))]).catch(() => {
        // A step yields first if the handler has blocked the event loop.
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
        return job.step('b', () => ++refunds).then(refuse);
      }),
    );

    expect([state, refunds]).toEqual(['failed', 1]);
  });

  test('a branch does not commit while a failure with a `catch()` is held back', async () => {
    const state = await saga.run(job =>
      Promise.all([bad(job).catch(refuse), new Promise(resolve => void good(job).then(() => resolve(complete(job))))]),
    );

    expect(state).toBe('failed');
  });

  test('a branch that calls `transactional()` leaves the job to the `catch`', async () => {
    const effects: string[] = [];
    const state = await saga.run(async job => {
      const ended = latch();
      const book = async () => {
        await good(job);
        await job.transactional(async () => void effects.push('book')).finally(() => ended.open());
      };

      try {
        await Promise.all([bad(job), book()]);
      } catch (error) {
        await ended.opened;
        await job.step('b', () => effects.push('refund'));
        throw error;
      }
    });

    expect([state, effects, saga.errors.at(-1)]).toEqual(['failed', ['refund'], expect.any(StepFailedError)]);
  });

  describe('beside a step that has failed the attempt, a step', () => {
    function afterSibling(job: Flow, sibling: () => unknown, work: () => unknown, maxAttempts: number) {
      const [began, ended] = [latch(), latch()];
      const options = { maxAttempts, retry: { base: '1m', jitter: 0 } } as const;
      const ready = () => (job.attempt <= maxAttempts ? began.opened : Promise.resolve());

      return job.parallel([
        () => job.step('a', () => ready().then(sibling)).finally(() => ended.open()),
        () => job.step('b', () => (began.open(), ended.opened.then(work)), options),
      ]);
    }

    test('keeps its `maxAttempts` and its backoff', async () => {
      let runs = 0;
      await saga.run(job => afterSibling(job, fail, () => (runs++, fail()), 2));

      expect([runs, saga.delays]).toEqual([2, [60, 1, 2]]);
      expect(await world.jobs.timeline('j')).toContainEqual(expect.objectContaining({ name: 'b', attempts: 2 }));
    });

    test('keeps its backoff if that step snoozes the job', async () => {
      await saga.run(job => afterSibling(job, () => job.attempt === 1 && fail(new SnoozeError('1s')), fail, 2));

      expect(saga.delays).toEqual([60]);
    });

    test("lets the handler translate that step's error", async () => {
      await saga.run(job => afterSibling(job, fail, fail, 2).catch(() => fail(new PermanentError('no'))));

      expect(saga.errors).toEqual([expect.any(PermanentError)]);
    });

    test.each([1, 2])('gets new attempts when a job with %i of them is retried', async maxAttempts => {
      let isBroken = true;
      const work = () => isBroken && fail();
      await saga.run(job => afterSibling(job, work, work, 1), { maxAttempts });
      isBroken = false;

      expect(await saga.resurrect()).toBe('succeeded');
    });
  });

  // prettier-ignore
  test.each<[string, number, (job: Flow, step: Promise<unknown>) => Promise<unknown>]>([
      ['threw a `PermanentError` instead', 2, (_, step) => step.catch(refuse)],
      ['threw a retried error instead', 2, (_, step) => step.catch(() => fail())],
      ['went on without awaiting it', 2, job => turns(10).then(() => good(job))],
      ['awaited other work, and threw it as a cause', 2, (_, step) => step.catch(cause => turns(1).then(() => fail(new PermanentError('no', { cause }))))],
      ['may have compensated outside a step', 1, (_, step) => step.catch(() => turns(1).then(refuse))],
      ['compensated', 1, (job, step) => step.catch(() => good(job).then(refuse))],
      ['compensated in `once()`', 1, (job, step) => step.catch(() => job.once('k', { ttl: '1d' }, async () => 1).then(refuse))],
      ['compensated in `transactional()`', 1, (job, step) => step.catch(() => job.transactional(refuse))],
      ['compensated in an earlier attempt', 1, (job, step) => step.catch(async () => (job.attempt === 2 && (await good(job)), fail()))],
    ])('after `resurrect()` of a job that %s, the failed step has run %i time(s)', async (_, expected, handle) => {
      let runs = 0;
      const state = await saga.run(job => handle(job, job.step('a', () => ++runs === 1 && fail(), once)));
      await saga.resurrect();

      expect([state, runs]).toEqual(['failed', expected]);
    });
});
