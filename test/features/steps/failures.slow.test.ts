import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { failedStepsOf, withFailedSteps } from '../../../src/core/job/step-failures.ts';
import { PermanentError, RetryAfterError, StepFailedError } from '../../../src/index.ts';
import { MemoryJobs } from '../../../src/memory/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { forSeeds } from '../../support/property.ts';
import { aDay, errorOf, fail, flow, given, hour, ignore, member, type Flow } from './flow.ts';
import { once, Saga } from './saga.ts';
import { forEachStore, inMemory } from './support.ts';

forEachStore(world => {
  const soldOut = () => fail(Object.assign(new Error('sold out'), { name: 'StockError', code: 409 }));
  const timeline = async () =>
    (await world.jobs.timeline('j')).map(({ name, status, attempts }) => `${name} ${status} ${attempts}`);

  /** Runs each attempt when it is due. @returns the seconds between the attempts */
  async function runToEnd(handler: Awaited<ReturnType<typeof given>>): Promise<number[]> {
    const { nextDueAt } = await world.drain(handler);
    if (nextDueAt === null) return [];

    const ms = nextDueAt.getTime() - world.clock.now() / 1000;
    world.clock.advance(ms);
    return [ms / 1000, ...(await runToEnd(handler))];
  }

  describe.each(['step', 'transactionalStep'] as const)('a `%s` with its own attempts', method => {
    test("is retried without the job's attempts, and every replay catches the same error", async () => {
      const [ran, caught]: [string[], unknown[]] = [[], []];
      const saga = async (job: Flow) => {
        try {
          await job[method]('a', async () => (ran.push('a'), soldOut()), { maxAttempts: 3 });
        } catch (error) {
          caught.push(error);
          await job.step('b', () => ran.push('b'));
        }
        await job.sleep('nap', '1m');
      };

      expect(await runToEnd(await given(world, saga, { maxAttempts: 1 }))).toEqual([1, 2, 60]);
      expect([await world.stateOf('j'), ran]).toEqual(['succeeded', ['a', 'a', 'a', 'b']]);
      expect(caught).toEqual([expect.any(StepFailedError), caught[0]]);
      expect(caught[1]).toMatchObject({ step: 'a', attempts: 3, cause: { name: 'StockError', code: 409 } });
      expect(await timeline()).toEqual(['a failed 3', 'b done 1', 'nap done 1']);
    });

    test('fails its job if it is not caught, and gets new attempts when the job is retried', async () => {
      let runs = 0;
      const handler = await given(world, job =>
        job[method]('a', async () => (++runs < 4 ? soldOut() : 7), { maxAttempts: 2 }),
      );

      await runToEnd(handler);
      expect(await world.jobs.get('j')).toMatchObject({ state: 'failed', failureReason: 'permanent_error' });
      await world.jobs.resurrect('j');
      await runToEnd(handler);

      expect(await world.jobs.timeline('j', { payload: true })).toMatchObject([
        { status: 'done', attempts: 4, valueText: '7', error: null },
      ]);
    });

    test('stays failed after a compensation, until it is redone', async () => {
      let runs = 0;
      const handler = await given(world, job =>
        job[method]('a', async () => ++runs === 1 && soldOut(), { maxAttempts: 1 }).catch((error: Error) =>
          job.step('b', ignore).then(() => fail(error)),
        ),
      );

      await runToEnd(handler);
      await world.jobs.resurrect('j');
      await runToEnd(handler);
      expect([runs, (await world.jobs.steps('j'))[0]!.state]).toEqual([1, 'failed']);
      await world.jobs.resurrect('j', { redo: ['a'] });
      await runToEnd(handler);

      expect([runs, await world.stateOf('j')]).toEqual([2, 'succeeded']);
    });

    test('does not hang a parallel step that awaits it, nor let that store an early failure', async () => {
      let value: unknown;
      await runToEnd(
        await given(world, async job => {
          const a = job[method]('a', async () => (job.attempt === 1 ? soldOut() : 7), { maxAttempts: 2 });
          value = await job.step('b', async () => (await Promise.allSettled([a]))[0].status);
        }),
      );

      expect([value, await timeline()]).toEqual(['fulfilled', ['a done 2', 'b done 1']]);
    });
  });

  test.each<[string, Error, number[]]>([
    ['its own backoff', new Error('busy'), [5]],
    ['a `RetryAfterError`', new RetryAfterError('5h'), [18_000]],
    ['a `RetryAfterError` of over a day', new RetryAfterError('25h'), []],
    ['a `PermanentError`', new PermanentError('declined'), []],
  ])("a step's retry follows %s", async (_, error, seconds) => {
    const options = { maxAttempts: 2, retry: { base: '5s' } } as const;

    expect(await runToEnd(await given(world, job => job.step('a', () => fail(error), options)))).toEqual(seconds);
  });

  test.each([
    ['5h', [18_000]],
    ['30d', []],
  ] as const)(
    "the job's retry for one step follows the `RetryAfterError` of %s of a step beside it",
    async (wait, seconds) => {
      const step = (job: Flow, name: 'a' | 'b', error: Error) => job.step(name, () => job.attempt > 1 || fail(error));
      const both = async (job: Flow) =>
        void (await Promise.all([step(job, 'a', new Error('busy')), step(job, 'b', new RetryAfterError(wait))]));

      expect(await runToEnd(await given(world, both))).toEqual(seconds);
    },
  );

  test.each([{}, { maxAttempts: 0 }, { maxAttempts: 1, retries: 1 }, { maxAttempts: 1, retry: { lifetime: 1 } }])(
    'the step options %j are refused',
    async options => {
      expect(await errorOf(world, job => job.step('a', fail, options as never))).toMatchObject({
        code: 'INVALID_OPTION',
      });
    },
  );

  test('a compensation after `Promise.allSettled()` waits for the retries of every step', async () => {
    const ran: string[] = [];
    const saga = async (job: Flow) => {
      await Promise.allSettled([
        job.step('a', () => (job.attempt < 4 ? soldOut() : ran.push('a')), { maxAttempts: 4 }),
        job.step('b', soldOut, { maxAttempts: 1 }),
      ]);
      await job.step('c', () => ran.push('c'));
    };

    await runToEnd(await given(world, saga));

    expect(ran).toEqual(['a', 'c']);
  });

  describe.each(['step', 'transactionalStep'] as const)('the final failure of a parallel `%s`', method => {
    /** A `Promise.all()` that gets such steps directly is refused. */
    const all = (steps: Array<Promise<unknown>>) => Promise.all(steps.map(async step => await step));
    const failing = (job: Flow, name: 'a' | 'b', maxAttempts = 1) => job[method](name, soldOut, { maxAttempts });

    /** Compensates, and replays once more. @returns the steps whose errors the attempts have caught */
    async function caughtIn(branches: (job: Flow) => Array<Promise<unknown>>, undo = ignore): Promise<string[]> {
      const caught: string[] = [];
      const saga = async (job: Flow) => {
        try {
          await all(branches(job));
        } catch (error) {
          if (!(error instanceof StepFailedError)) throw error;
          caught.push(error.step);
          await job.step(`c:${error.step}`, undo);
        }
        await job.sleep('nap', '1m');
      };

      await runToEnd(await given(world, saga));
      expect(await world.stateOf('j')).toBe('succeeded');
      return caught;
    }

    test('is the same in every attempt, although a later step fails first', async () => {
      // `a` may yield to the event loop before it begins. If `b` ended the attempt meanwhile, `b` would be the older step.
      const begun = latch();
      const a = (job: Flow) => job[method]('a', () => (begun.open(), soldOut()), { maxAttempts: 3 });
      const b = (job: Flow) => job.step('b', () => begun.opened.then(soldOut), { maxAttempts: 1 });

      expect(await caughtIn(job => [a(job), b(job)])).toEqual(['a', 'a']);
    });

    test('is that of the step that began first, even if a replay calls them in another order', async () => {
      const branches = (job: Flow) =>
        (job.attempt === 1 ? (['b', 'a'] as const) : (['a', 'b'] as const)).map(name => failing(job, name));

      expect(await caughtIn(branches)).toEqual(['b', 'b']);
    });

    test.each([{ maxAttempts: 4 }, undefined])('waits for a chain of steps with the options %j', async options => {
      const ran: string[] = [];
      const chain = async (job: Flow) => {
        await job[method]('b:1', async () => (job.attempt === 2 || job.attempt === 3) && soldOut(), options);
        await job[method]('b:2', async () => (job.attempt < 4 ? soldOut() : ran.push('b')), options);
      };

      const caught = await caughtIn(
        job => [failing(job, 'a'), chain(job)],
        () => void ran.push('undo'),
      );

      expect([caught, ran]).toEqual([
        ['a', 'a'],
        ['b', 'undo'],
      ]);
    });

    test('reaches a callback that awaits it, and then the handler', async () => {
      const caught = await caughtIn(job => {
        const a = failing(job, 'a');
        return [a, job[method]('b', async () => await a, { maxAttempts: 2 })];
      });

      expect(caught).toEqual(['a', 'a']);
    });

    test('gets new attempts with its siblings if it is not caught, although a branch has gone on', async () => {
      let isBroken = true;
      const handler = await given(world, job =>
        all([
          job[method]('a', async () => isBroken && soldOut(), { maxAttempts: 1 }),
          job.step('c', ignore).then(() => job[method]('b', async () => isBroken && soldOut(), { maxAttempts: 1 })),
        ]),
      );

      await runToEnd(handler);
      isBroken = false;
      await world.jobs.resurrect('j');
      await runToEnd(handler);

      expect((await timeline()).sort()).toEqual(['a done 2', 'b done 2', 'c done 1']);
    });

    test('stays final with its siblings if the compensation fails', async () => {
      const saga = (job: Flow) =>
        all([failing(job, 'a'), failing(job, 'b')]).catch(() => job.step('c', soldOut, { maxAttempts: 1 }));

      await runToEnd(await given(world, saga));

      expect(await world.history('j')).toEqual(['a done', 'b done', 'c open']);
    });
  });

  test('the timeline has each parallel failure with its own error, and no step that did not run', async () => {
    await errorOf(world, job => {
      let begin = ignore;
      const hasBegun = new Promise<void>(resolve => (begin = resolve));
      const a = job.transactionalStep('a', () => hasBegun.then(soldOut));
      const b = job.step('b', () => (begin(), a.catch(() => fail())));
      return Promise.all([a, b, job.transactionalStep('c', async () => {})]);
    });

    expect(await world.jobs.timeline('j')).toMatchObject([
      { name: 'a', status: 'retrying', attempts: 1, error: expect.stringMatching(/^StockError: sold out/) },
      { name: 'b', status: 'retrying', attempts: 1, error: 'Error: boom' },
    ]);
  });

  test.each([{ maxAttempts: 2 }, undefined])(
    'a failed step with the options %j is retrying until the handler goes on without it',
    async options => {
      const handler = await given(world, async job => {
        if (job.attempt === 1) await job.step('a', soldOut, options);
        if (job.attempt === 2) fail();
        await job.waitForSignal('go', aDay);
      });

      for (const expected of [['a retrying 1'], ['a retrying 1'], ['a failed 1', 'go open 1']]) {
        await world.drain(handler);
        expect(await timeline()).toEqual(expected);
        world.clock.advance(hour);
      }
    },
  );

  test('a failed step is still retrying after an early signal and an attempt that ends before it', async () => {
    const handler = await given(world, job =>
      job.attempt === 1 ? job.step('a', soldOut, { maxAttempts: 2 }) : fail(),
    );

    await world.drain(handler);
    world.clock.advance(hour);
    await world.jobs.signal(flow, 'j', 'go', null);
    await world.drain(handler);

    expect(await timeline()).toEqual(['a retrying 1', 'go sent 0']);
  });

  test('the timeline does not count the refused calls of a completed step as its attempts', async () => {
    const usedTwice = async (job: Flow) => {
      await job.step('a', ignore);
      world.clock.advance(1000);
      await job.step('a', ignore);
    };

    await runToEnd(await given(world, usedTwice, { maxAttempts: 3 }));

    expect([await world.stateOf('j'), await timeline()]).toEqual(['failed', ['a done 1']]);
  });

  test('the timeline has the step that failed the job, with its error, start and attempts', async () => {
    const start = world.clock.now() / 1000;
    const slow = (job: Flow) =>
      job.step('a', () => world.clock.advance(hour)).then(() => job.step('b:jörg "x"', soldOut));

    await runToEnd(await given(world, slow, { maxAttempts: 3 }));

    expect(await world.jobs.timeline('j')).toMatchObject([
      { name: 'a', status: 'done', startedAt: new Date(start), endedAt: new Date(start + hour) },
      { name: 'b:jörg "x"', status: 'failed', attempts: 3, error: expect.stringMatching(/^StockError: sold out/) },
    ]);
  });

  test('a step after a caught error explains why it did not run', async () => {
    const error = await errorOf(world, job => job.step('a', soldOut).catch(() => job.step('b', ignore)));

    expect(error).toMatchObject({
      code: 409,
      message: expect.stringMatching(/^sold out\nThe step "b".*`maxAttempts`/),
    });
  });

  test('suffixes that differ only in case, accents or trailing spaces are different steps', async () => {
    const names = ['a:jörg', 'a:jorg', 'a:Jörg', 'a:jörg ', 'a:🙂\n?'] as const;
    let values: string[] = [];

    await runToEnd(
      await given(world, async job => {
        values = await Promise.all(names.map(name => job.step(name, () => `${name}${job.attempt}`)));
        await job.sleep('nap', '1s');
      }),
    );

    expect(values).toEqual(names.map(name => `${name}1`));
  });

  test.each(['a:\0', 'a:\ud800', `a:${'x'.repeat(127)}`, 5])(
    'the invalid name %# fails the job at once, even if it is caught',
    async name => {
      expect(await errorOf(world, job => job.step(name as 'a', ignore).catch(ignore))).toMatchObject({
        code: 'INVALID_OPTION',
      });
      expect(await world.stateOf('j')).toBe('failed');
    },
  );

  test('an invalid name of a batch fails the job at once', async () => {
    await errorOf(world, job => job.transactionalStep('a', em => job.stageBatch(em, `batch:${'x'.repeat(128)}`, [])));

    expect(await world.jobs.get('j')).toMatchObject({ state: 'failed', failureReason: 'permanent_error' });
  });

  test('`job.maxAttempts` follows the budget that a step has renewed', async () => {
    const seen: number[] = [];
    const handle = async (job: Flow) => {
      seen.push(job.maxAttempts);
      await job.step('a', () => job.attempt === 1 && fail());
      seen.push(job.maxAttempts);
    };

    await runToEnd(await given(world, handle, { maxAttempts: 2 }));

    expect(seen).toEqual([2, 2, 3]);
  });

  test.each<[string, string[], (job: Flow) => Promise<unknown>]>([
    [
      'a wait for an empty batch',
      [],
      job =>
        job.transactionalStep('a', em => job.stageBatch(em, 'batch', [])).then(() => job.waitForBatch('batch', aDay)),
    ],
  ])('%s logs %j', async (_, troubles, handle) => {
    expect([await errorOf(world, handle), world.log.troubles]).toEqual([undefined, troubles]);
  });

  test('a wait for a batch that was never staged fails the job, even if the handler catches the error', async () => {
    const error = await errorOf(world, job => job.waitForBatch('batch', aDay).catch(() => {}));

    expect(error).toMatchObject({ code: 'STEP', step: 'batch', message: expect.stringContaining('job.stageBatch()') });
    expect([await world.stateOf('j'), await world.history('j')]).toEqual(['failed', []]);
  });

  test('a wait takes a Date as its timeout', async () => {
    const timeout = new Date(world.clock.now() / 1000 + hour);

    expect(await runToEnd(await given(world, job => job.waitForSignal('go', { timeout })))).toEqual([3600]);
  });

  test('a step in a definition without `steps` names that option', async () => {
    await world.jobs.submit(member.create(1));
    const { errors } = await world.drain(world.jobs.handler(member, job => (job as unknown as Flow).step('a', ignore)));

    expect(errors).toMatchObject([{ error: { message: expect.stringContaining('`defineWorkflow()`') } }]);
  });

  test.each([false, true])(
    'a transactional step can await a later step, which is stored (it fails: %s)',
    async fails => {
      await errorOf(world, job => {
        const a: Promise<unknown> = job.transactionalStep('a', async () => (await b, fails && fail()));
        const b = job.step('b', () => new Promise<void>(resolve => setImmediate(resolve)));
        return a;
      });

      expect((await world.history('j')).sort()).toEqual(fails ? ['b done'] : ['a done', 'b done']);
    },
  );

  if (world.driver !== null) {
    test.each(['step', 'transactionalStep'] as const)(
      "a compensation writes none of a failed `%s`'s changes",
      async method => {
        await world.orm.em.fork().insert(Note, { id: 'n', text: '' });

        await runToEnd(
          await given(world, async job => {
            const append = async (text: string) => void ((await job.em.findOneOrFail(Note, 'n')).text += text);
            await job[method]('a', () => append('a').then(() => soldOut()), { maxAttempts: 1 }).catch(ignore);
            await job.transactionalStep('b', () => append('b'));
          }),
        );

        expect([(await world.orm.em.fork().findOneOrFail(Note, 'n')).text, world.log.troubles]).toEqual([
          'b',
          ['step_failed'],
        ]);
      },
    );
  }

  if (world.driver === 'sqlite') {
    test('a transaction that holds the only connection for long is logged', async () => {
      jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance'] });
      await errorOf(world, job => job.transactionalStep('a', async () => jest.advanceTimersByTime(5000))).finally(() =>
        jest.useRealTimers(),
      );

      expect(world.log.troubles).toEqual(['connection_blocked']);
    });
  }
});

inMemory(world => {
  const saga = new Saga(world);

  beforeEach(
    () => void jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance'] }),
  );
  afterEach(() => void jest.useRealTimers());

  const pass = (ms: number) => turns(20).then(() => jest.advanceTimersByTime(ms));
  const minute = () => pass(60_000);
  const cycle = (job: Flow) => {
    const a: Promise<unknown> = job.step('a', () => Promise.race([b, minute()]));
    const b = job.step('b', () => a);
    return [a, b];
  };

  // prettier-ignore
  test.each<[string, string[][], (job: Flow) => Array<Promise<unknown>>]>([
      ['a turn', [['a', 'b']], job => [job.transactionalStep('a', minute), job.transactionalStep('b', async () => {})]],
      ['a transaction beside a step', [['a', 'b']], job => (end => [job.transactionalStep('a', () => end), job.step('b', () => end)])(minute())],
      ['a retry', [['a']], job => [job.step('a', minute), job.step('b', () => turns(5).then(() => fail()), once)]],
      ['a held failure', [['b']], job => [job.step('a', fail, once), ...(job.attempt > 1 ? [job.step('b', minute)] : [])]],
      ['the error of a branch', [[]], job => [job.parallel([fail, minute])]],
      ['steps that await each other', [['a', 'b']], cycle],
      ['one slow transaction', [], job => [job.transactionalStep('a', minute)]],
      ['slow independent steps', [], job => [job.step('a', minute), job.step('b', minute)]],
      ['pages that make progress', [], job => [job.iterate('pages', 0, (_, at) => pass(59_000).then(() => (at ? null : 1))), job.transactionalStep('b', async () => {})]],
    ])('a minute of waiting for %s logs `steps_blocked` for %j', async (_, expected, steps) => {
      expect(await saga.run(job => Promise.allSettled(steps(job)))).toBe('succeeded');
      expect(world.log.of('steps_blocked').map(entry => entry.steps)).toEqual(expected);
    });
});

test("an attempt's error gives back the steps that were appended to it, and no damaged one throws", async () => {
  const pieces = ['"', '\\', '\n', '\u2028', ') since ', ' threw ', '    at job.step("x")', 'é', 'a'];

  await forSeeds(300, random => {
    const text = () => random.array(0, 6, () => random.oneOf(pieces)).join('');
    const step = { name: text(), method: 'step', startedAt: random.integer(0, 2e12) * 1000, error: text() };
    const later = random.array(0, 3, () => ({ ...step, name: text(), error: text().replaceAll('\n', '') }));
    const stored = withFailedSteps(step.error, step, later);

    expect(failedStepsOf(stored)).toEqual([step, ...later]);
    expect(() => failedStepsOf(random.mutate(stored, pieces))).not.toThrow();
  });
});

test.each([false, true])(
  'a replayed step may wait for another branch under fake timers (legacy: %s)',
  async isLegacy => {
    const jobs = new MemoryJobs();
    const handler = jobs.handler(flow, async job => {
      const ended = latch();
      await job.parallel([
        () => job.step('a', () => ended.opened),
        () => job.step('b', ignore).then(() => ended.open()),
      ]);
    });

    jest.useFakeTimers(isLegacy ? { legacyFakeTimers: true } : {});
    try {
      await jobs.submit(flow.create(null));
      expect(await testJobs(jobs).drain({ handlers: [handler], replay: true })).toEqual({ succeeded: 1, failed: 0 });
    } finally {
      jest.useRealTimers();
    }
  },
);
