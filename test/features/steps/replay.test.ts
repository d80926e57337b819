import { describe, expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, PermanentError, SnoozeError, type JobMiddleware } from '../../../src/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { aDay, errorOf, fail, flow, given, hour, ignore, member, tap, type Flow } from './flow.ts';
import { forEachStore, type Em } from './support.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

forEachStore(world => {
  describe('replay', () => {
    test('runs each kind of step once, across suspensions', async () => {
      const ran: string[] = [];
      let answers: unknown[] = [];
      const members = world.jobs.handler(member, job => void ran.push(`member ${job.payload}`));
      const handler = await given(world, async job => {
        answers = [
          await job.step('a', () => ran.push('a')),
          await job.transactionalStep('b', async () => ran.push('b')),
          await job.sleep('nap', '1h'),
          await job.waitForSignal('go', aDay),
          await job.iterate('pages', 0, async (em, page) => {
            await job.stageBatch(em, 'batch', [member.create(page)]);
            return page < 1 ? page + 1 : undefined;
          }),
          await job.waitForBatch('batch', aDay),
        ];
      });

      expect(await world.drain(handler, members)).toEqual({ succeeded: 0, failed: 0, snoozed: 1 });
      world.clock.advance(hour);
      expect(await world.drain(handler, members)).toEqual({ succeeded: 0, failed: 0, snoozed: 1 });
      await world.jobs.signal(flow, 'j', 'go', 7);
      expect(await world.drain(handler, members)).toEqual({ succeeded: 3, failed: 0, snoozed: 1 });

      const counts = { total: 2, succeeded: 2, failed: 0, cancelled: 0, pending: 0 };
      expect(answers).toEqual([1, 2, undefined, { value: 7 }, 1, counts]);
      expect(ran.sort()).toEqual(['a', 'b', 'member 0', 'member 1']);
    });

    test('finds steps by name, and returns JSON values even the first time', async () => {
      const values = { a: { at: new Date(0) }, b: undefined, c: [null, undefined] };
      const [ran, seen] = [[] as string[], [] as unknown[]];
      const handler = await given(world, async job => {
        const found: Record<string, unknown> = {};
        for (const name of job.attempt === 1 ? (['a', 'b', 'c'] as const) : (['c', 'a', 'b'] as const)) {
          found[name] = await job.step(name, () => (ran.push(name), values[name]));
        }
        seen.push(found);
        if (job.attempt === 1) throw new SnoozeError(0);
      });

      await world.drain(handler);

      const parsed = { a: { at: '1970-01-01T00:00:00.000Z' }, b: undefined, c: [null, null] };
      expect(seen).toEqual([parsed, parsed]);
      expect(ran).toEqual(['a', 'b', 'c']);
    });

    test('resumes an iteration at its stored cursor', async () => {
      const cursors: unknown[] = [];
      const handler = await given(world, job => {
        return job.iterate<number | null>('pages', null, async (_, cursor) => {
          cursors.push(cursor);
          if (cursor === 0 && job.attempt === 1) fail();
          return cursor === 1 ? null : (cursor ?? -1) + 1;
        });
      });

      await world.drain(handler);
      world.clock.advance(1000);
      await world.drain(handler);

      expect(cursors).toEqual([null, 0, 0, 1]);
      expect(await world.jobs.steps('j')).toMatchObject([{ kind: 'cursor', state: 'done', total: 3 }]);
    });

    test('waits before the handler if a stored step is not listed, and goes on after a rollback', async () => {
      const ran: string[] = [];
      const renamed = defineWorkflow<null>()({ name: 'flow', steps: ['b', 'nap'], retry: { base: '1s', jitter: 0 } });
      const handler = await given(world, async job => {
        await job.step('a:1', () => ran.push('a'));
        await job.sleep('nap', '1h');
      });
      await world.drain(handler);
      // An unread signal needn't be listed.
      await world.jobs.signal(flow, 'j', 'go');
      world.clock.advance(hour);

      const { errors } = await world.drain(world.jobs.handler(renamed, () => void ran.push('renamed')));
      world.clock.advance(5000);

      expect(errors).toEqual([]);
      expect((await world.jobs.attempts('j')).at(-1)?.progressMessage).toContain('"a:1"');
      expect(await world.drain(handler)).toEqual({ succeeded: 1, failed: 0 });
      expect(ran).toEqual(['a']);
    });

    test('emits `step_done` once for each step, without its value', async () => {
      const handler = await given(world, async job => {
        await job.step('a:1', () => 'secret');
        await job.iterate('pages', 0, async (_, page) => (page < 2 ? page + 1 : null));
        await job.sleep('nap', 0);
        if (job.attempt === 1) throw new SnoozeError(0);
      });

      await world.start([handler]);
      await world.settled('j', 2);

      const fields = {
        event: 'step_done',
        scope: '',
        id: 'j',
        name: 'flow',
        version: '1',
        queue: 'default',
        attempt: 1,
      };
      expect(world.eventsOf('step_done')).toEqual([
        { ...fields, step: 'a:1', kind: 'step' },
        { ...fields, step: 'pages', kind: 'cursor' },
        { ...fields, step: 'nap', kind: 'sleep' },
      ]);
    });
  });

  describe('a step that throws', () => {
    test('fails the attempt even if it is caught, and rejects all that follows', async () => {
      const error = new Error('declined');
      const caught: unknown[] = [];
      const keep = (thrown: unknown) => void caught.push(thrown);

      const thrown = await errorOf(world, async job => {
        await job.step('a', () => fail(error)).catch(keep);
        await job.step('b', ignore).catch(keep);
        await job.sleep('nap', '1h').catch(keep);
        await job.transactional(async () => {}).catch(keep);
      });

      expect([thrown, ...caught].map(each => each === error)).toEqual([true, true, true, true, true]);
      expect(await world.history('j')).toEqual([]);
      expect(await world.stateOf('j')).toBe('queued');
    });

    test('may be translated into another error by the handler', async () => {
      await errorOf(world, job => job.step('a', fail).catch(() => fail(new PermanentError('no'))));

      expect(await world.jobs.get('j')).toMatchObject({ state: 'failed', failureReason: 'permanent_error' });
    });

    test('ends the attempt only after the parallel steps, which are stored', async () => {
      const failed = latch();

      const error = await errorOf(world, job => {
        return Promise.all([
          job.step('a', () => failed.opened.then(() => turns(3))),
          job.step('b', fail).finally(() => failed.open()),
        ]);
      });

      expect(error).toMatchObject({ message: 'boom' });
      expect(await world.history('j')).toEqual(['a done']);
    });
  });

  describe('parallel steps', () => {
    test('overlap, but transactional ones take turns', async () => {
      const [first, second] = [latch(), latch()];
      const order: string[] = [];
      const write = (name: string) => async () => {
        order.push(`${name} began`);
        await turns(2);
        order.push(`${name} ended`);
      };
      const handler = await given(world, job => {
        return Promise.all([
          job.step('a:1', () => (first.open(), second.opened)),
          job.step('a:2', () => (second.open(), first.opened)),
          job.transactionalStep('b', write('b')),
          job.iterate('pages', 0, () => write('page')().then(() => null)),
        ]);
      });

      expect(await world.drain(handler)).toEqual({ succeeded: 1, failed: 0 });
      expect(order).toEqual(['b began', 'b ended', 'page began', 'page ended']);
    });

    test.each<[string, (job: Flow) => Promise<number>]>([
      ['step', job => job.step('a', () => turns(20).then(() => 2))],
      ['iteration', job => job.iterate('pages', 0, async (_, page) => (page < 2 ? page + 1 : null))],
    ])('let a transactional step await an earlier %s', async (_, step) => {
      let value: unknown;
      await errorOf(world, async job => {
        const earlier = step(job);
        value = await job.transactionalStep('b', async () => (await earlier) + 1);
      });

      expect(value).toBe(3);
    });

    test('begin no transaction after one has failed', async () => {
      await errorOf(world, job =>
        Promise.all([job.transactionalStep('a', async () => fail()), job.transactionalStep('b', async () => {})]),
      );

      expect(await world.history('j')).toEqual([]);
    });
  });

  describe('a handler that returns without awaiting', () => {
    test.each<[string, (job: Flow) => unknown, object, string[]]>([
      ['a step succeeds after it', job => job.step('a', () => turns(3)), { succeeded: 1 }, ['a done']],
      ['a step fails if that does', job => job.step('a', () => turns(3).then(() => fail())), { rescheduled: 1 }, []],
      ['a wait is suspended', job => job.sleep('nap', '1h'), { snoozed: 1 }, ['nap open']],
      [
        'two steps in a row fails after the first',
        job => job.step('a', () => turns(3)).then(() => job.step('b', ignore)),
        { rescheduled: 1, errors: [{ error: { code: 'STEP', step: 'b' } }] },
        ['a done'],
      ],
    ])('%s', async (_, call, result, history) => {
      expect(await world.drain(await given(world, job => void call(job)))).toMatchObject(result);
      expect(await world.history('j')).toEqual(history);
    });
  });

  describe('middleware that swallows errors', () => {
    test.each<[string, (job: Flow) => unknown, object, string]>([
      ['a suspension', job => job.sleep('nap', '1h'), { code: 'SNOOZE' }, 'snoozed'],
      ["a step's error", job => job.step('a', fail), { message: 'boom' }, 'rescheduled'],
    ])('sees %s, and cannot make the job succeed', async (_, handler, error, outcome) => {
      const seen: unknown[] = [];
      const swallow: JobMiddleware<Em> = (_job, next) => next().catch((thrown: unknown) => void seen.push(thrown));

      await world.start([await given(world, handler)], { middleware: [swallow] });

      expect(await world.settled('j')).toMatchObject({ outcome, state: 'queued' });
      expect(seen).toMatchObject([error]);
    });
  });

  describe('a wait', () => {
    test('that suspends runs no `catch` or `finally`, spends no attempt, and keeps its first deadline', async () => {
      const ran: string[] = [];
      const sleeping = async (job: Flow) => {
        try {
          await job.sleep('nap', '1h');
        } finally {
          ran.push(`finally ${job.attempt}`);
        }
      };
      const handler = await given(world, sleeping, { maxAttempts: 1 });
      const { nextDueAt } = await world.drain(handler);

      world.clock.advance(hour / 2);
      await world.jobs.runNow('j');
      expect(await world.drain(handler)).toMatchObject({ snoozed: 1, nextDueAt });
      world.clock.advance(hour / 2);

      expect(await world.drain(handler)).toEqual({ succeeded: 1, failed: 0 });
      expect(ran).toEqual(['finally 3']);
    });

    test('ends at a Date, and at once if that has passed', async () => {
      const until = new Date('2030-06-01T00:00:00Z');
      const handler = await given(world, async job => {
        await job.sleep('nap:past', new Date(0));
        await job.sleep('nap', until);
      });

      expect(await world.drain(handler)).toMatchObject({ snoozed: 1, nextDueAt: until });
      expect(await world.history('j')).toEqual(['nap:past done', 'nap open']);
    });

    test.each(['1d', 0] as const)('returns an earlier signal at once, with a timeout of %s', async timeout => {
      let answer: unknown;
      const handler = await given(world, async job => (answer = await job.waitForSignal('go:1', { timeout })));
      await world.jobs.signal(flow, 'j', 'go:1', null);

      expect(await world.drain(handler)).toEqual({ succeeded: 1, failed: 0 });
      expect(answer).toEqual({ value: null });
    });

    test('stores its timeout, so that a late signal changes no replay', async () => {
      const answers: unknown[] = [];
      const handler = await given(world, async job => {
        answers.push(await job.waitForSignal('go', { timeout: '1h' }));
        await job.sleep('nap', '1h');
      });
      await world.drain(handler);
      world.clock.advance(hour);
      await world.drain(handler);

      expect(await world.jobs.signal(flow, 'j', 'go', 1).catch(refusedAnswer)).toBe('timed_out');
      world.clock.advance(hour);
      await world.drain(handler);

      expect(answers).toEqual([null, null]);
    });

    test('takes a signal that is sent just before its timeout is stored', async () => {
      const answers: unknown[] = [];
      const handler = await given(world, async job => {
        if (job.attempt === 2) answers.push(await world.jobs.signal(flow, 'j', 'go', 1).catch(refusedAnswer));
        answers.push(await job.waitForSignal('go', { timeout: '1h' }));
      });
      await world.drain(handler);
      world.clock.advance(hour);
      await world.drain(handler);

      expect(answers).toEqual(['sent', { value: 1 }]);
    });

    test('for a batch counts pending members at its timeout, and needs no members', async () => {
      const counts: unknown[] = [];
      const handler = await given(world, async job => {
        await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [member.create(1, { id: 'm' })]));
        await job.transactionalStep('b', em => job.stageBatch(em, 'batch', [member.create(1, { id: 'm' })]));
        await job.transactionalStep('c', em => job.stageBatch(em, 'batch:empty', []));
        counts.push(await job.waitForBatch('batch', { timeout: '1h' }), await job.waitForBatch('batch:empty', aDay));
      });
      await world.drain(handler);
      world.clock.advance(hour);

      expect(await world.drain(handler)).toEqual({ succeeded: 1, failed: 0 });
      expect(counts).toMatchObject([
        { total: 1, pending: 1 },
        { total: 0, pending: 0 },
      ]);
    });
  });

  describe.each<[string, (job: Flow) => Promise<unknown>, () => Promise<unknown>]>([
    ['a signal', job => job.waitForSignal('go', aDay), () => world.jobs.signal(flow, 'j', 'go')],
    [
      'the end of a batch',
      async job => {
        await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [member.create(1, { id: 'm' })]));
        await job.waitForBatch('batch', aDay);
      },
      () => world.jobs.cancel('m'),
    ],
  ])('%s that races the suspension', (_, waiting, wake) => {
    async function expectToResume(middleware: Array<JobMiddleware<Em>>): Promise<void> {
      const handler = await given(world, waiting);
      await world.start([handler], { middleware });
      expect(await world.settled('j')).toMatchObject({ outcome: 'snoozed' });
      await world.stop();

      // Before the drain, whose sweep would make up for a lost wake-up.
      expect(Number((await world.jobs.get('j'))!.nextRunAt)).toBeLessThanOrEqual(world.clock.now() / 1000);
      await world.drain(handler);
      expect(await world.stateOf('j')).toBe('succeeded');
    }

    test('is found by the second look if it comes before the job is armed', async () => {
      tap(world.steps, 'arm', arm => wake().then(arm));
      await expectToResume([]);
    });

    test('is kept by the armed snooze if it comes after the second look', async () => {
      await expectToResume([(job, next) => next().finally(() => job.attempt === 1 && wake())]);
    });

    test('wakes the executor if it comes after the snooze, which is due at the deadline', async () => {
      await world.start([await given(world, waiting)]);
      await world.settled('j');
      expect(await world.jobs.get('j')).toMatchObject({ attemptCount: 1, nextRunAt: new Date('2030-01-02T00:00:00Z') });

      await wake();

      expect(await world.settled('j', 2)).toMatchObject({ state: 'succeeded' });
    });
  });

  test('`once`, `resultOf` and `transactional` work beside steps', async () => {
    const square = defineJob<number, number>()({ name: 'square', result: true });
    const sum = defineWorkflow<null, number>()({ name: 'sum', result: true, steps: ['stage', 'squares', 'fee'] });
    await world.jobs.submit(sum.create(null, { id: 'j' }));

    await world.drain(
      world.jobs.handler(square, job => job.payload ** 2),
      world.jobs.handler(sum, async job => {
        const ids = await job.transactionalStep('stage', em =>
          job.stageBatch(em, 'squares', [square.create(2), square.create(3)]),
        );
        await job.waitForBatch('squares', aDay);
        const fee = await job.step('fee', () => job.once('fee', { ttl: '1ms' }, async () => 100));
        return job.transactional(async () => (await job.resultOf(square, ids)).reduce((a, b) => a + b, fee));
      }),
    );

    expect(await world.jobs.wait(sum, 'j', { timeout: '1m' })).toBe(113);
  });
});
