import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { aborted, latch } from '../../executor/support/latch.ts';
import { until } from '../../support/until.ts';
import { aDay, fail, flow, given, hour, ignore, tap, type Flow } from './flow.ts';
import { forEachStore, inMemory } from './support.ts';

forEachStore(world => {
  /** Runs each attempt when it is due. @returns the seconds between the attempts */
  async function runToEnd(handler: Awaited<ReturnType<typeof given>>): Promise<number[]> {
    const { nextDueAt } = await world.drain(handler);
    if (nextDueAt === null) return [];

    const ms = nextDueAt.getTime() - world.clock.now() / 1000;
    world.clock.advance(ms);
    return [ms / 1000, ...(await runToEnd(handler))];
  }

  async function recover(): Promise<void> {
    const { store } = world.jobs;
    await store.recover(await store.running({ limit: 1 }), { requeue: 'declared', reason: 'lease_lapsed' });
  }

  describe('progress', () => {
    test.each<[string, (job: Flow, name: `a:${number}`) => Promise<unknown>]>([
      ['step', (job, name) => job.step(name, ignore)],
      ['transactional step', (job, name) => job.transactionalStep(name, async () => {})],
      ['wait', (job, name) => job.sleep(name, 0)],
      [
        'page',
        job => job.iterate('pages', 0, async (_, page) => (page < Math.min(job.attempt, 4) ? page + 1 : fail())),
      ],
    ])('by a %s renews attempts and backoff, until the job fails at one place', async (_, step) => {
      const failing = (job: Flow) => step(job, `a:${Math.min(job.attempt, 4)}`).then(() => fail());

      expect(await runToEnd(await given(world, failing, { maxAttempts: 3 }))).toEqual([1, 1, 1, 1, 2]);
      expect(await world.jobs.get('j')).toMatchObject({ failureReason: 'attempts_exhausted', attemptCount: 6 });
    });

    test('is stored before the attempt ends, so it counts after a crash', async () => {
      const crashing = async (job: Flow) => {
        await job.transactionalStep(`a:${job.attempt}`, async () => {});
        if (job.attempt < 4) await recover();
      };

      expect(await world.drain(await given(world, crashing, { maxAttempts: 2 }))).toMatchObject({
        lost: 3,
        succeeded: 1,
      });
    });

    const retry = { base: '25m', factor: 1, jitter: 0, lifetime: '1h' } as const;

    test('renews the retry lifetime, which counts from the last step', async () => {
      const slow = async (job: Flow) => {
        await job.step('a', () => world.clock.advance(2 * hour));
        await job.step('b', () => world.clock.advance(2 * hour));
        fail();
      };

      expect(await runToEnd(await given(world, slow, { retry, maxAttempts: 10 }))).toEqual([1500, 1500]);
      expect(await world.jobs.get('j')).toMatchObject({ failureReason: 'retry_lifetime_expired' });
    });

    test('is not needed for a retry after a wait that is longer than the lifetime', async () => {
      const waiting = (job: Flow) => (job.attempt === 2 ? fail() : job.waitForSignal('go', aDay));

      expect(await runToEnd(await given(world, waiting, { retry }))).toEqual([86_400, 1500]);
      expect(await world.stateOf('j')).toBe('succeeded');
    });
  });

  describe('from the start of `stop()`', () => {
    test.each<[string, (job: Flow, work: () => Promise<number>) => Promise<unknown>]>([
      ['step', (job, work) => job.step('a', work).then(() => job.step('b', work))],
      [
        'transactional step',
        (job, work) => Promise.all([job.transactionalStep('a', work), job.transactionalStep('b', work)]),
      ],
      ['page', (job, work) => job.iterate('pages', 0, () => work().then(count => (count === 1 ? 1 : null)))],
    ])('no %s begins, and another process goes on without a spent attempt', async (_, steps) => {
      const [began, stopping] = [latch(), latch()];
      let count = 0;
      const work = () => (began.open(), stopping.opened.then(() => ++count));
      const handler = await given(world, job => steps(job, work), { maxAttempts: 1 });
      const executor = await world.start([handler]);
      await began.opened;

      const stopped = executor.stop();
      setImmediate(() => stopping.open());
      await stopped;

      expect([count, world.eventsOf('attempt_settled')]).toMatchObject([1, [{ outcome: 'snoozed' }]]);
      expect(await world.drain(handler)).toEqual({ succeeded: 1, failed: 0 });
      expect(count).toBe(2);
    });

    test.each(['step', 'transactionalStep'] as const)(
      'a `%s` that `drainTimeout` cuts short is repeated, and the job is not interrupted',
      async method => {
        const began = latch();
        const slow = async (job: Flow) => {
          await job[method]('a', () => (began.open(), aborted(job.signal).then(ignore, ignore)));
          await job.step('b', ignore);
        };
        await world.start([await given(world, slow, { onInterrupt: 'hold' })], { drainTimeout: 0, abortGrace: '1m' });
        await began.opened;

        await world.stop();

        expect([await world.stateOf('j'), await world.history('j')]).toEqual(['queued', []]);
      },
    );
  });

  describe('a cancel', () => {
    test('leaves the running step recorded, and no other begins even without its notification', async () => {
      const ran: string[] = [];
      const handler = await given(world, async job => {
        await job.step('a', () => world.jobs.cancel('j'));
        await job.step('b', () => ran.push('b'));
      });
      Object.assign(world.jobs.store, { subscribe: () => async () => {} });

      await world.start([handler]);

      expect(await world.settled('j')).toMatchObject({ state: 'cancelled' });
      expect([ran, await world.history('j')]).toEqual([[], ['a done']]);
    });

    test('ends a waiting job at once', async () => {
      await world.drain(await given(world, job => job.sleep('nap', '1h')));

      expect(await world.jobs.cancel('j')).toBe('cancelled');
    });
  });

  test.each<[string, (job: Flow) => Promise<unknown>]>([
    ['step', job => job.step('a', recover)],
    ['transactional step', job => recover().then(() => job.transactionalStep('a', async () => {}))],
    ['wait', job => recover().then(() => job.waitForSignal('go', aDay))],
  ])('an attempt that has lost its job stores no %s, and begins no other', async (_, step) => {
    const seen: unknown[] = [];
    const handler = await given(world, async job => {
      if (job.attempt > 1) return;
      await step(job).catch((error: unknown) => seen.push(error));
      await job.step('b', () => seen.push('b'));
    });

    expect(await world.drain(handler)).toMatchObject({ lost: 1 });
    expect(seen).toMatchObject([{ code: 'ATTEMPT_ABORTED', why: 'lost' }]);
    expect([await world.history('j'), world.log.of('attempt_lost').length]).toEqual([[], 1]);
  });

  test.each<[string, (write: () => Promise<unknown>) => Promise<unknown>]>([
    ['fails', async () => fail()],
    ['is stored but not answered', write => write().then(() => fail())],
  ])('a checkpoint that %s is repeated, and its step is not', async (_, firstWrite) => {
    let [writes, runs] = [0, 0];
    tap(world.steps, 'checkpoint', write => (++writes === 1 ? firstWrite(write) : write()));

    await world.start([await given(world, job => job.step('a', () => ++runs))]);

    expect(await world.settled('j')).toMatchObject({ state: 'succeeded' });
    expect([writes, runs, world.log.troubles]).toEqual([2, 1, ['checkpoint_failed']]);
  });

  test('`job.transactional()` does not complete a suspended job while its middleware is ending', async () => {
    const [suspended, called] = [latch(), latch()];
    const handler = await given(world, async job => {
      await Promise.race([job.waitForSignal('go', aDay), suspended.opened]);
      void job.transactional(async () => {});
      called.open();
    });

    await world.start([handler], {
      middleware: [(_, next) => next().finally(() => (suspended.open(), called.opened))],
    });

    expect(await world.settled('j')).toMatchObject({ outcome: 'snoozed' });
  });

  test('timers fire during a run of pages that never wait for I/O', async () => {
    let hasFired = false;
    const handler = await given(world, job => {
      setTimeout(() => (hasFired = true));
      return job.iterate('pages', 0, async (_, page) => (hasFired || page > 100_000 ? null : page + 1));
    });

    await world.drain(handler);

    expect((await world.jobs.steps('j'))[0]!.total).toBeLessThan(100_000);
  });
});

inMemory(world => {
  describe('the timeout', () => {
    beforeEach(
      () => void jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance'] }),
    );
    afterEach(() => void jest.useRealTimers());

    const taking = (ms: number) => async () => void jest.advanceTimersByTime(ms);

    test('begins again with each step and page', async () => {
      const slow = async (job: Flow) => {
        await job.step('a', taking(900));
        await job.iterate('pages', 0, (_, page) => taking(900)().then(() => (page < 2 ? page + 1 : null)));
      };

      expect(await world.drain(await given(world, slow, { timeout: '1s' }))).toEqual({ succeeded: 1, failed: 0 });
    });

    test.each([
      ['step', ['a done']],
      ['transactionalStep', []],
    ] as const)('fails the job if one `%s` takes longer, and no other begins', async (method, history) => {
      const slow = (job: Flow) => job[method]('a', taking(1000)).then(() => job.step('b', ignore));

      await world.drain(await given(world, slow, { timeout: '1s' }));

      expect(await world.jobs.get('j')).toMatchObject({ state: 'failed', failureReason: 'timeout' });
      expect(await world.history('j')).toEqual(history);
    });

    test('makes the retry repeat a step that it may have cut short through `job.signal`', async () => {
      const sent: number[] = [];
      const send = async (job: Flow) => {
        if (job.attempt === 1) await taking(1000)();
        if (!job.signal.aborted) sent.push(job.attempt);
      };
      const options = { timeout: '1s', retry: { timeouts: true } } as const;
      const handler = await given(world, job => job.step('a', () => send(job)), options);

      await world.drain(handler);
      world.clock.advance(hour);
      await world.drain(handler);

      expect([await world.stateOf('j'), sent]).toEqual(['succeeded', [2]]);
    });

    test('abandons a step that hangs, whose late value is not stored', async () => {
      const resume = latch();
      const hanging = (job: Flow) => job.step('a', () => taking(hour)().then(() => resume.opened));

      expect(await world.drain(await given(world, hanging, { timeout: '1s' }))).toMatchObject({ failed: 1 });
      resume.open();

      await world.log.until('abandoned_handler_ended');
      expect(await world.history('j')).toEqual([]);
    });

    test('ends with a suspension', async () => {
      await world.drain(await given(world, job => job.sleep('nap', '1h'), { timeout: '1s' }));

      expect(jest.getTimerCount()).toBe(0);
    });
  });

  test('an executor is not stalled while its handlers complete steps', async () => {
    const [stepped, resume] = [latch(), latch()];
    let ticks = 0;
    const handler = await given(world, async job => {
      await job.step('a', () => world.clock.advance(hour));
      stepped.open();
      await resume.opened;
    });
    await world.start([handler], { concurrency: 1, progressInterval: 10 });
    await stepped.opened;
    await world.jobs.submit(flow.create(null));

    const timer = setInterval(() => ticks++, 10);
    await until(() => ticks > 3).finally(() => clearInterval(timer));
    const stalls = world.log.of('slots_stalled').length;
    world.clock.advance(60_000);
    await world.log.until('slots_stalled');
    resume.open();

    expect(stalls).toBe(0);
  });
});
