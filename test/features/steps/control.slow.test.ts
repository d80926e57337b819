import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  defineJob,
  defineWorkflow,
  InvalidOptionError,
  PermanentError,
  SnoozeError,
  type JobHandler,
} from '../../../src/index.ts';
import { testJobs, type TestKit } from '../../../src/testing/index.ts';
import { forEachStore, openHost, type Host } from '../../faults/hostile/host.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

const review = defineWorkflow<string, unknown>()({
  name: 'review',
  result: true,
  steps: ['charge', 'book', 'pause', 'pages', 'labels'],
  signals: { approved: z.object({ by: z.string(), level: z.number().default(1) }), poked: true },
});
const label = defineJob<null>()({ name: 'label' });
const ann = { by: 'ann' };
const day = { timeout: '1d' } as const;
const dayMs = 86_400_000;

type Handler = JobHandler<typeof review>;
const awaitApproval: Handler = job => job.waitForSignal('approved', day);
const sleep: Handler = job => job.sleep('pause', '1d').then(() => 'awake');
const awaitLabels: Handler = async job => {
  await job.transactionalStep('book', em => job.stageBatch(em, 'labels', [label.create(null, { id: 'label' })]));
  return job.waitForBatch('labels', day);
};
const waits = [
  { kind: 'sleep', name: 'pause', run: sleep, text: 'It is sleeping in the step "pause" until' },
  { kind: 'signal', name: 'approved', run: awaitApproval, text: 'It is waiting for the signal "approved", until' },
  { kind: 'batch', name: 'labels', run: awaitLabels, text: 'It is waiting for the members of the batch "labels"' },
];

forEachStore(kind => {
  let host: Host;
  let jobs: Host['jobs'];
  let kit: TestKit<unknown>;
  let eventsBefore: number;

  beforeAll(async () => void ({ jobs } = host = await openHost(kind)));
  beforeEach(async () => {
    kit = testJobs(jobs) as TestKit<unknown>;
    eventsBefore = host.events.length;
    await jobs.submit(review.create('first', { id: 'a' }));
  });
  afterEach(async () => {
    await jobs.admin.cancelAll({}, { limit: 'all' });
    await jobs.scope('').purge({}, { limit: 'all' });
  });
  afterAll(() => host.close());

  const drain = (run: Handler) => kit.drain({ handlers: [jobs.handler(review, run)] });
  const result = async () => (await jobs.get(review, 'a'))!.result;
  const names = async () => (await jobs.steps('a')).map(({ name }) => name);
  const sentEvents = () => host.events.slice(eventsBefore).filter(({ event }) => event === 'signal_sent');
  const inADay = () => new Date(kit.clock.now.getTime() + dayMs);

  describe('signal()', () => {
    test("wakes a waiting job, which receives the schema's output", async () => {
      await drain(awaitApproval);

      expect(await jobs.signal(review, 'a', 'approved', ann)).toBe('sent');
      await drain(awaitApproval);

      expect(await result()).toEqual({ value: { by: 'ann', level: 1 } });
    });

    test('keeps the first value of a name, and emits one event without it', async () => {
      expect(await jobs.signal(review, 'a', 'approved', ann)).toBe('sent');
      expect(await jobs.signal(review, 'a', 'approved', { by: 'bob' })).toBe('already_sent');
      expect(await jobs.signal(review, 'a', 'approved', ann)).toBe('already_sent');

      expect(await jobs.steps('a', { payload: true })).toMatchObject([{ state: 'sent', valueText: '{"by":"ann"}' }]);
      expect(sentEvents()).toEqual([{ event: 'signal_sent', scope: '', id: 'a', name: 'review', signal: 'approved' }]);
    });

    test('takes a suffix, and an omitted value is null', async () => {
      await jobs.signal(review, 'a', 'poked:2');
      await jobs.signal(review, 'a', 'poked:1', false);

      await drain(async job => [await job.waitForSignal('poked:1', day), await job.waitForSignal('poked:2', day)]);

      expect(await result()).toEqual([{ value: false }, { value: null }]);
    });

    test('reaches a job of another version, but none of another name or scope', async () => {
      const signals = { poked: true } as const;

      expect(await jobs.signal(review, 'missing', 'poked').catch(refusedAnswer)).toBe('not_found');
      expect(await jobs.scope('other').signal(review, 'a', 'poked').catch(refusedAnswer)).toBe('not_found');
      expect(
        await jobs.signal(defineWorkflow<null>()({ name: 'other', signals }), 'a', 'poked').catch(refusedAnswer),
      ).toBe('not_found');
      expect(sentEvents()).toEqual([]);
      expect(await jobs.signal(defineWorkflow<null>()({ name: 'review', version: '2', signals }), 'a', 'poked')).toBe(
        'sent',
      );
      expect(await jobs.scope('other').steps('a')).toEqual([]);
    });

    test('is too late after the timeout, and after the job has finished', async () => {
      await drain(awaitApproval);
      kit.clock.advance('1d');
      await drain(awaitApproval);

      expect(await jobs.signal(review, 'a', 'approved', ann).catch(refusedAnswer)).toBe('timed_out');
      expect(await jobs.signal(review, 'a', 'poked').catch(refusedAnswer)).toBe('finished');
      expect(sentEvents()).toEqual([]);
    });

    test('is refused by a job that has given up, as a saga does after its compensation', async () => {
      await drain(() => Promise.reject(new PermanentError('declined')));

      expect(await jobs.signal(review, 'a', 'approved', ann).catch(refusedAnswer)).toBe('finished');
    });

    test('is refused by a running job that is being cancelled', async () => {
      let answer: unknown;
      await drain(async () => {
        await jobs.cancel('a');
        answer = await jobs.signal(review, 'a', 'approved', ann).catch(refusedAnswer);
      });

      expect(answer).toBe('finished');
    });

    test('can be repeated after the job has read it and ended', async () => {
      await jobs.signal(review, 'a', 'approved', ann);
      await drain(awaitApproval);

      expect(await jobs.get('a')).toMatchObject({ state: 'succeeded' });
      expect(await jobs.signal(review, 'a', 'approved', ann)).toBe('already_sent');
    });

    test('to a job that has run out of attempts is kept for its retry', async () => {
      while ((await jobs.get('a'))!.state !== 'failed') {
        await drain(() => Promise.reject(new Error('down')));
        kit.clock.advance('1h');
      }

      expect(await jobs.signal(review, 'a', 'approved', ann)).toBe('sent');
      expect(await jobs.get('a')).toMatchObject({ state: 'failed' });
      await jobs.resurrect('a');
      await drain(awaitApproval);

      expect(await result()).toMatchObject({ value: ann });
    });

    test.each<[title: string, given: unknown[], option: string, message: string]>([
      ['a name for the definition', ['review', 'a', 'poked'], 'definition', 'be created by `defineJob`'],
      ['an invalid id', [review, 'a b', 'poked'], 'id', 'without spaces'],
      ['an undeclared signal', [review, 'a', 'aproved', ann], 'name', "of review ('approved', 'poked'), got 'aproved'"],
      ['the name of a step', [review, 'a', 'charge'], 'name', 'be one of the `signals`'],
      ['a definition without signals', [label, 'a', 'poked'], 'name', 'of label (none)'],
      ['an invalid suffix', [review, 'a', 'poked:\0'], 'name', 'without NUL'],
      ['an unfit value', [review, 'a', 'approved:1', { by: 5 }], 'value', "'approved:1': it must match the schema"],
      ['a missing value', [review, 'a', 'approved'], 'value', 'it must match the schema'],
      ['a value without JSON', [review, 'a', 'poked', new Map()], 'value', 'the value is an instance of Map'],
      ['a value over 1 MB', [review, 'a', 'poked', 'x'.repeat(1_000_000)], 'value', 'at most 1,000,000 bytes'],
    ])('refuses %s before any SQL', async (_, given, option, message) => {
      const statements = host.statements.length;

      const sent = (jobs.signal as (...given: unknown[]) => Promise<unknown>)(...given);

      await expect(sent).rejects.toThrow(InvalidOptionError);
      await expect(sent).rejects.toMatchObject({ option, message: expect.stringContaining(message) });
      expect(host.statements).toHaveLength(statements);
    });

    // The stores share these refusals, and their own tests cover the limits.
    if (kind === 'memory') {
      test('refuses more than 1,000 unread signals', async () => {
        for (let n = 0; n < 1000; n++) await jobs.signal(review, 'a', `poked:${n}`);

        const sent = jobs.signal(review, 'a', 'poked');

        await expect(sent).rejects.toThrow(InvalidOptionError);
        await expect(sent).rejects.toThrow('has 1,000 unread signals');
        expect(sentEvents()).toHaveLength(1000);
      });

      test('refuses more than 8 MB of signals', async () => {
        const send = (n: number) => jobs.signal(review, 'a', `poked:${n}`, 'x'.repeat(900_000));
        for (let n = 0; n < 8; n++) await send(n);

        const sent = send(8);

        await expect(sent).rejects.toThrow(InvalidOptionError);
        await expect(sent).rejects.toThrow('would exceed 8,000,000 bytes');
        expect(sentEvents()).toHaveLength(8);
      });
    }
  });

  describe('steps()', () => {
    test('lists the steps oldest first, with values only on request', async () => {
      await drain(async job => {
        await job.step('charge:1', () => ({ cents: 5 }));
        await job.iterate('pages', 0, async (_, after) => (after < 2 ? after + 1 : null));
        return awaitLabels(job);
      });
      const times = { createdAt: expect.any(Date), updatedAt: expect.any(Date) };
      const done = { state: 'done', counts: null, deadline: null, total: 0, ...times };
      const counts = { total: 1, succeeded: 0, failed: 0, cancelled: 0, pending: 1 };

      const steps = await jobs.steps('a');
      const values = (await jobs.steps('a', { payload: true })).map(({ name, valueText }) => [name, valueText]);

      expect(steps.slice(0, 2)).toStrictEqual([
        { ...done, name: 'charge:1', kind: 'step' },
        { ...done, name: 'pages', kind: 'cursor', total: expect.any(Number) },
      ]);
      expect(steps).toContainEqual({
        name: 'labels',
        kind: 'batch',
        state: 'open',
        counts,
        deadline: inADay(),
        total: 1,
        ...times,
      });
      expect(Object.fromEntries(values)).toEqual({
        'charge:1': '{"cents":5}',
        pages: '2',
        book: '["label"]',
        labels: null,
      });
    });

    test('counts an open batch on each call, and shows no value for it', async () => {
      // For more than 100 members, the SQL store keeps the position of its probe in the step's value.
      const members = Array.from({ length: 101 }, (_, n) => label.create(null, { id: String(n) }));
      await drain(async job => {
        await job.transactionalStep('book', em => job.stageBatch(em, 'labels', members));
        await job.waitForBatch('labels', day);
      });

      await jobs.cancel('3');

      expect(await jobs.steps('a', { payload: true })).toContainEqual(
        expect.objectContaining({ counts: expect.objectContaining({ cancelled: 1, pending: 100 }), valueText: null }),
      );
    });

    test('is empty for a job without steps or a missing one, and checks its options', async () => {
      expect([await jobs.steps('a'), await jobs.steps('missing')]).toEqual([[], []]);
      await expect(jobs.steps('a', { values: true } as object)).rejects.toThrow('Unknown option `values`');
    });
  });

  describe.each(waits)('a job that waits for a $kind', ({ kind, name, run, text }) => {
    test('is due later, names its wait, and is neither lag nor a problem', async () => {
      await drain(run);
      await jobs.repair('label', { queue: 'labels' });
      const deadline = inADay();
      kit.clock.advance('23h');

      const { checks } = await jobs.health({ maxLag: '1s' });

      expect(await jobs.whyWaiting('a')).toEqual({
        reason: 'due_later',
        dueAt: deadline,
        step: { name, kind, deadline },
        text: expect.stringContaining(text),
      });
      expect(checks.queues.behind.map(({ queue }) => queue)).toEqual(kind === 'batch' ? ['labels'] : []);
      expect(checks.queues.status).toBe(kind === 'batch' ? 'degraded' : 'ok');
      expect((await jobs.admin.countByState({})).scheduled.count).toBe(1);
    });

    test('suspends again until the same deadline after runNow() and reschedule()', async () => {
      await drain(run);
      const deadline = inADay();

      for (const start of [() => jobs.runNow('a'), () => jobs.reschedule('a', kit.clock.now)]) {
        kit.clock.advance('1h');
        await start();
        await drain(run);
      }

      expect(await jobs.get('a')).toMatchObject({
        state: 'queued',
        nextRunAt: deadline,
        attemptCount: 3,
        failureCount: 0,
      });
    });
  });

  test('whyWaiting() names no step for a job that has snoozed itself', async () => {
    await drain(job => job.step('charge', () => 1).then(() => Promise.reject(new SnoozeError('1d'))));

    expect(await jobs.whyWaiting('a')).toEqual({
      reason: 'due_later',
      dueAt: inADay(),
      text: expect.stringContaining('runNow'),
    });
  });

  test('whyWaiting() names the current wait if the handler has left another one open', async () => {
    await drain(awaitApproval);
    await jobs.runNow('a');
    await drain(job => job.sleep('pause', '1h'));
    expect(await jobs.whyWaiting('a')).toMatchObject({ step: { name: 'pause' } });

    await jobs.runNow('a');
    await drain(awaitApproval);
    expect(await jobs.whyWaiting('a')).toMatchObject({ step: { name: 'approved' } });
  });

  test('a signal wakes a waiting job that was repaired, which keeps its steps', async () => {
    const run: Handler = async job => [
      await job.step('charge', () => job.payload),
      await awaitApproval(job),
      job.payload,
    ];
    await drain(run);

    expect(await jobs.repair('a', { repaired: review.create('second') })).toBe('repaired');
    await jobs.signal(review, 'a', 'approved', ann);
    await drain(run);

    expect(await result()).toMatchObject(['first', { value: ann }, 'second']);
  });

  test("a waiting job counts as a recurring job's overlap", async () => {
    await jobs.cancel('a');
    await jobs.recurring.upsert('hourly', { every: '1h', overlap: 'skip', job: review.create('') });

    for (let hour = 0; hour < 3; hour++) {
      kit.clock.advance('1h');
      await drain(awaitApproval);
    }
    const { jobs: fired } = await jobs.scope('').list({ recurringId: 'hourly' });
    await jobs.recurring.remove('hourly');

    expect(fired).toMatchObject([{ state: 'queued', attemptCount: 1 }]);
  });

  describe('a failed job', () => {
    let ran: string[];
    const twoCharges: Handler = async job => {
      for (const name of ['charge:1', 'charge:2', 'book'] as const) await job.step(name, () => ran.push(name));
      return job.attempt === 1 ? Promise.reject(new PermanentError('declined')) : job.payload;
    };

    beforeEach(async () => {
      ran = [];
      await drain(twoCharges);
      ran = [];
    });

    test.each([
      ['retry()', () => jobs.retry('a'), 'first'],
      ['resurrect()', () => jobs.resurrect('a', { redo: [] }), 'first'],
      ['resurrect() with a new payload', () => jobs.resurrect('a', { repaired: review.create('second') }), 'second'],
    ])('keeps its steps after %s', async (_, requeue, payload) => {
      await requeue();
      await drain(twoCharges);

      expect([await result(), ran]).toEqual([payload, []]);
    });

    test.each([
      [{ redo: ['charge:2'] }, ['charge:2']],
      [{ redo: ['charge'] }, ['charge:1', 'charge:2']],
      [{ redo: ['book', 'charge:1'], children: true }, ['charge:1', 'book']],
    ])('repeats only the steps of %j, and the audit trail names them', async (options, repeated) => {
      const actor = `ann ${repeated.join()}`;

      expect(await jobs.resurrect('a', { ...options, actor })).toBe('queued');
      await drain(twoCharges);

      expect(ran).toEqual(repeated);
      const { entries } = await jobs.admin.audit({ actors: [actor] });
      expect(entries).toMatchObject([{ action: 'resurrect', target: 'a', details: { redo: options.redo } }]);
    });

    test.each<[unknown, string]>([
      [['book', 'chrage'], "has no stored step 'chrage' to redo"],
      [['charge:3'], "has no stored step 'charge:3' to redo"],
      ['book', '`redo` must be an array'],
      [['book', 5], '`redo` must be a well-formed string of 1 to 128 characters'],
    ])('is unchanged after `redo: %j`, which is refused', async (redo, message) => {
      const resurrected = jobs.resurrect('a', { redo: redo as string[] });

      await expect(resurrected).rejects.toThrow(InvalidOptionError);
      await expect(resurrected).rejects.toThrow(message);
      expect([(await jobs.get('a'))!.state, await names()]).toEqual(['failed', ['charge:1', 'charge:2', 'book']]);
    });

    test('loses no step to `redo` once it is requeued', async () => {
      await jobs.retry('a');

      expect(await jobs.resurrect('a', { redo: ['book', 'pause'] })).toBe('not_finished');
      expect(await jobs.resurrect('missing', { redo: ['book'] })).toBe('not_found');
      expect(await names()).toContain('book');
    });

    test('keeps its steps and has no result after markSucceeded()', async () => {
      expect(await jobs.markSucceeded('a')).toBe('succeeded');

      await expect(jobs.wait(review, 'a', day)).rejects.toMatchObject({ code: 'NO_RESULT', state: 'succeeded' });
      expect(await names()).toHaveLength(3);
    });
  });

  test('a batch keeps its members after `redo`, and is awaited again', async () => {
    const run: Handler = async job => {
      const counts = (await awaitLabels(job)) as { cancelled: number };
      return counts.cancelled > 0 ? Promise.reject(new PermanentError('a label is missing')) : counts;
    };
    await drain(run);
    await jobs.cancel('label');
    await drain(run);

    await jobs.retry('label');
    expect(await jobs.resurrect('a', { redo: ['labels'] })).toBe('queued');
    await drain(run);
    expect(await jobs.whyWaiting('a')).toMatchObject({ step: { name: 'labels' } });
    await kit.drain({ handlers: [jobs.handler(review, run), jobs.handler(label, () => {})] });

    expect(await result()).toEqual({ total: 1, succeeded: 1, failed: 0, cancelled: 0, pending: 0 });
  });
});
