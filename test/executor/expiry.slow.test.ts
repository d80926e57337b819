import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { dateOf } from '../../src/core/basics/clock.ts';
import type { ExpiringStore } from '../../src/core/contracts/expiry.ts';
import { defineJob, defineWorkflow, SnoozeError, type AnyDefinition } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { anExecutor } from '../support/builders.ts';
import { until } from '../support/until.ts';
import { claimsOf, quiet } from './support/claims.ts';
import { forEachStore } from './support/each-store.ts';
import { EventRecorder } from './support/event-recorder.ts';

const period = 300_000;
const options = { name: 'code', expiresAfter: '5m', retry: { base: '1h', cap: '1h', jitter: 0 } } as const;
const notice = defineJob<null>()({ name: 'notice' });
const code = defineJob<null>()(options);
const reported = defineJob<null>()({ ...options, onFailure: notice });
const hourly = defineJob<null>()({ ...options, limit: { rate: { max: 1, per: '1h' } } });
const message = "Expired: the job didn't start within 300 s of its due time (expiresAfter).";
const expired = { state: 'failed', failureReason: 'retry_lifetime_expired', lastErrorMessage: message };

forEachStore(app => {
  let ran: string[];
  let events: EventRecorder;
  beforeEach(() => {
    ran = [];
    events = new EventRecorder(app.jobs.events);
  });

  const handlerOf = (definition: AnyDefinition) => app.jobs.handler(definition, ({ id }) => void ran.push(id));
  /** With one slot, the first late job expires after its claim, and the others as its backlog. */
  const run = (handlers = [handlerOf(code)], given: { concurrency?: number } = { concurrency: 1 }) =>
    app.executor(handlers, given).runUntilIdle();
  const submit = (definition: AnyDefinition, ids: string, given = {}) =>
    app.jobs.submit(ids.split(' ').map(id => definition.create(null, { id, ...given })));
  const submitLate = async (...given: Parameters<typeof submit>) => {
    await submit(...given);
    app.clock.advance(period + 1);
  };
  const get = (ids: string) => Promise.all(ids.split(' ').map(id => app.jobs.get(id)));

  test('a late job fails without middleware or an attempt, and one that is just in time runs', async () => {
    await submit(code, 'a b', { keep: 'nothing' });
    app.clock.advance(1);
    await submit(code, 'c');
    app.clock.advance(period);
    const executor = app.jobs.executor({
      handlers: [handlerOf(code)],
      middleware: [({ id }, next) => (ran.push(`before ${id}`), next())],
      queues: { default: 1 },
    });

    expect(await executor.runUntilIdle()).toMatchObject({ succeeded: 1, failed: 2 });

    expect(ran).toEqual(['before c', 'c']);
    for (const id of ['a', 'b']) {
      expect(await app.jobs.wait(id, { timeout: '1m' })).toMatchObject({
        ...expired,
        attemptCount: 0,
        startedAt: null,
      });
      expect(await app.jobs.attempts(id)).toEqual([]);
      expect(events.all.filter(event => 'id' in event && event.id === id)).toMatchObject([
        { event: 'job_staged' },
        { event: 'job_expired', name: 'code', queue: 'default', waitMs: period + 1 },
      ]);
    }
    expect((await app.jobs.admin.statistics()).total).toMatchObject({ started: 1, succeeded: 1, failed: 2 });
    expect((await app.jobs.deadLetters.groups()).groups).toMatchObject([{ reason: expired.failureReason, count: 2 }]);
    expect((await app.jobs.whyWaiting('a')).text).toMatch(/It expired.*`retry\(\)`/);
  });

  test('the log has one warning for each definition and minute', async () => {
    await app.executor([handlerOf(code)]).start();
    await submit(code, 'a b c', { notBefore: new Date(0) });
    await events.until('job_expired', 3);
    expect(app.log.entries.filter(({ level }) => level !== 'info')).toMatchObject([{ event: 'job_expired' }]);

    app.clock.advance(60_000);
    await submit(code, 'd', { notBefore: new Date(0) });
    await events.until('job_expired', 4);
    expect(app.log.of('job_expired')).toHaveLength(2);
  });

  test('a job from before the option gives its key to a new job during a pause, and expires after it', async () => {
    const dedupe = { key: 'k' };
    await app.jobs.queues.pause('default');
    await submitLate(defineJob<null>()({ name: 'code' }), 'a', { dedupe });
    await run();
    expect(await submit(code, 'b', { dedupe })).toMatchObject([{ created: true }]);

    await app.jobs.queues.resume('default');
    await run();

    expect(await get('a')).toMatchObject([expired]);
    expect(await get('b')).toMatchObject([{ state: 'succeeded' }]);
  });

  test('a delay and the wait for a parent do not count', async () => {
    await submit(code, 'delayed', { notBefore: dateOf(app.clock.now() + period * 1000) });
    const [parent] = await submit(notice, 'parent');
    await submitLate(code, 'child', { after: [parent!.job] });

    expect(await run([code, notice].map(handlerOf))).toMatchObject({ succeeded: 3, failed: 0 });
  });

  test('an expired job gets its failure job, and its children are cancelled', async () => {
    const failures: Record<string, unknown> = {};
    for (const { job } of await submit(reported, 'a b')) await submitLate(code, `${job.id}2`, { after: [job] });

    await run([handlerOf(reported), app.jobs.handler(notice, ({ failure }) => void (failures[failure!.id] = failure))]);

    const failure = { state: 'failed', reason: expired.failureReason, message };
    expect(failures).toMatchObject({ a: failure, b: failure });
    expect(await get('a2 b2')).toMatchObject(Array(2).fill({ failureReason: 'cancelled_by_parent' }));
  });

  test.each([
    ['retry', new Error('busy'), { state: 'failed', errorMessage: 'Error: busy' }],
    ['snooze', new SnoozeError('1h'), { state: 'snoozed' }],
  ])('each %s has its own period, and one that expires keeps the earlier attempts', async (_, error, attempt) => {
    const handlers = [app.jobs.handler(code, () => Promise.reject(error))];
    await submit(code, 'a b');

    for (const lateMs of [period, 3_600_000 + period, 3_600_001 + period]) {
      app.clock.advance(lateMs);
      await run(handlers);
    }

    expect(await get('a b')).toMatchObject(Array(2).fill({ ...expired, attemptCount: 2 }));
    expect([...(await app.jobs.attempts('a')), ...(await app.jobs.attempts('b'))]).toMatchObject(
      Array(4).fill(attempt),
    );
  });

  test('retry(), resurrect() and a new due time begin a new period, but runNow() on a due job does not', async () => {
    await submitLate(code, 'a b', { maxAttempts: 1 });
    await run();
    await submitLate(code, 'c d');

    await app.jobs.retry('a');
    await app.jobs.resurrect('b');
    await app.jobs.reschedule('c', dateOf(app.clock.now() + 1_000_000));
    await app.jobs.runNow('d');
    app.clock.advance(1000);

    expect(await run()).toMatchObject({ succeeded: 3, failed: 1 });
    expect(await get('d')).toMatchObject([expired]);
  });

  test('a missed cron occurrence expires, and the next one runs', async () => {
    await app.jobs.recurring.upsert('hourly', { cron: '0 * * * *', job: code.create(null), missed: 'one' });

    app.clock.advance(90 * 60_000);
    expect(await run()).toMatchObject({ succeeded: 0, failed: 1 });
    app.clock.advance(30 * 60_000);
    expect(await run()).toMatchObject({ succeeded: 1, failed: 0 });
  });

  test('a workflow that has begun never expires, not even in the backlog of one that does', async () => {
    const saga = defineWorkflow<null>()({ ...options, steps: ['reserve', 'wait', 'confirm'] });
    const handler = app.jobs.handler(saga, async job => {
      await job.step('reserve', () => {});
      await job.sleep('wait', '1m');
      await job.step('confirm', () => void ran.push(job.id));
    });
    await submit(saga, 'begun');
    await run([handler]);
    await submit(saga, 'a b');
    app.clock.advance(10 * period);

    await run([handler]);

    expect(await get('a b begun')).toMatchObject([expired, expired, { state: 'succeeded' }]);
    expect(ran).toEqual(['begun']);
  });

  test('expired members count as failed, and wake the owner of their batch', async () => {
    const owner = defineWorkflow<null>()({ name: 'owner', steps: ['stage', 'codes'] });
    const handler = app.jobs.handler(owner, async job => {
      await job.transactionalStep('stage', em => job.stageBatch(em, 'codes', [code.create(null), code.create(null)]));
      ran.push(`${(await job.waitForBatch('codes', { timeout: '1d' })).failed} failed`);
    });
    await submit(owner, 'owner');
    await run([handler]);
    app.clock.advance(period + 1);

    await app.executor([handler, handlerOf(code)], { concurrency: 1 }).start();

    await until(() => ran.length > 0);
    expect(ran).toEqual(['2 failed']);
  });

  test('the jobs of an ordered key keep their order around those that expire', async () => {
    const ordered = defineJob<null>()({ ...options, limit: { ordered: true } });
    await submitLate(ordered, 'a b');
    await submit(ordered, 'c');
    await submit(ordered, 'd', { notBefore: new Date(0) });
    await submit(ordered, 'e');

    expect(await run([handlerOf(ordered)], {})).toMatchObject({ failed: 3 });
    expect(ran).toEqual(['c', 'e']);
  });

  test('1,200 late jobs use none of a rate of one per hour, and three claims clear them', async () => {
    await submitLate(hourly, Array.from({ length: 1200 }, (_, n) => n).join(' '));
    await submit(hourly, 'fresh waits');
    const claims = claimsOf(app);

    expect(await run([handlerOf(hourly)], {})).toMatchObject({ succeeded: 1, failed: 1200 });

    expect(ran).toEqual(['fresh']);
    expect(claims.filter(({ answer }) => answer!.attempts.length > 0)).toHaveLength(3 + 1);
  });

  test('two executors expire each job once', async () => {
    await submitLate(reported, Array.from({ length: 60 }, (_, n) => n).join(' '));

    await Promise.all([run([handlerOf(reported)]), run([handlerOf(reported)])]);

    expect(events.of('job_expired')).toHaveLength(60);
    expect((await app.jobs.admin.list({ names: ['notice'] }, { limit: 100 })).jobs).toHaveLength(60);
  });

  test('an executor that waits for the rate is woken when an expiry returns the start', async () => {
    await submitLate(hourly, 'late');
    await submit(hourly, 'fresh');
    const claims = claimsOf(app);
    const settle = app.jobs.store.settle.bind(app.jobs.store);
    jest.spyOn(app.jobs.store, 'settle').mockImplementationOnce(async settlements => {
      await until(() => claims.length > 1);
      await quiet(claims);
      return settle(settlements);
    });

    await app.executor([handlerOf(hourly)]).start();

    await until(() => ran.includes('fresh'));
  });

  test('if the backlog cannot be expired, that is logged once and claims continue', async () => {
    await submitLate(code, 'a b c');
    await submit(code, 'fresh');
    jest.spyOn(app.jobs.store as unknown as ExpiringStore, 'expireLane').mockRejectedValue(new Error('timeout'));

    expect(await run()).toMatchObject({ succeeded: 1, failed: 3 });
    expect(app.log.of('expiry_failed')).toHaveLength(1);
  });

  test('after a lost commit response, the expiry is reported once and has one failure job', async () => {
    await submitLate(reported, 'a');
    const settle = app.jobs.store.settle.bind(app.jobs.store);
    jest.spyOn(app.jobs.store, 'settle').mockImplementationOnce(async settlements => {
      await settle(settlements);
      throw new Error('connection lost');
    });

    expect(await run([reported, notice].map(handlerOf))).toMatchObject({ succeeded: 1, failed: 1 });
    expect(app.log.troubles).toEqual(['settle_failed', 'job_expired']);
  });

  test('a cancel request wins', async () => {
    await submitLate(reported, 'a');
    claimsOf(app, async () => void (await app.jobs.cancel('a')));

    expect(await run([reported, notice].map(handlerOf))).toMatchObject({ succeeded: 0, failed: 0 });
    expect(await get('a')).toMatchObject([{ state: 'cancelled', lastError: null }]);
  });

  test('a job that a shutdown releases keeps its due time, and expires later', async () => {
    await submitLate(code, 'a');
    const executor = app.executor([handlerOf(code)]);
    claimsOf(app, async () => void executor.stop());
    await executor.start();
    await events.until('attempt_released');

    expect(await run()).toMatchObject({ succeeded: 0, failed: 1 });
  });

  describe('after a crash between the claim and its outcome', () => {
    async function crash(): Promise<void> {
      const { store } = app.jobs;
      await store.register(anExecutor({ id: 'dead' }));
      const { attempts } = await store.claim({ executorId: 'dead', definitions: [code], queues: null, limit: 10 });
      await store.recover(attempts, { requeue: 'declared', reason: 'lease_lapsed' });
    }

    test('onInterrupt applies, and a requeued job has a new period', async () => {
      await submit(code, 'held');
      await submitLate(code, 'requeued', { onInterrupt: 'requeue' });
      await crash();

      await run();

      expect(await get('held requeued')).toMatchObject([{ state: 'interrupted' }, { state: 'succeeded' }]);
    });

    test('a suspect that expires does not hold back the next suspect', async () => {
      const lastAttempt = { onInterrupt: 'requeue', maxAttempts: 2 };
      await submit(code, 'a', lastAttempt);
      await submit(code, 'b', lastAttempt);
      await crash();
      await app.jobs.reschedule('b', dateOf(app.clock.now() + period * 1000));
      app.clock.advance(period + 1);

      await run([handlerOf(code)], {});

      expect(await get('a b')).toMatchObject([{ ...expired, attemptCount: 1 }, { state: 'succeeded' }]);
    });
  });

  test('drain() expires a job if the clock has jumped past its period, but not at nextDueAt', async () => {
    const kit = testJobs(app.jobs);
    const handlers = [handlerOf(code)];
    await app.jobs.submit([code.create(null, { delay: '1h' }), code.create(null, { delay: '2h' })]);

    kit.clock.set((await kit.drain({ handlers })).nextDueAt!);
    expect(await kit.drain({ handlers })).toEqual({ succeeded: 1, failed: 0 });
    kit.clock.advance('1d');
    expect(await kit.drain({ handlers })).toMatchObject({ succeeded: 0, failed: 1, errors: [{ error: { message } }] });
  });
});

test.each([0, 300, '999ms', -1, NaN, Infinity, null, '', 'soon', '300', new Date(0), {}])(
  'expiresAfter: %p is refused',
  expiresAfter => {
    expect(() => defineJob()({ name: 'code', expiresAfter: expiresAfter as never })).toThrow(
      expect.objectContaining({ code: 'INVALID_OPTION', option: 'expiresAfter' }),
    );
  },
);

test('only a definition takes the option, and its jobs cannot be mergeable', () => {
  expect(() => code.create(null, { expiresAfter: '1m' } as never)).toThrow(/expiresAfter/);
  expect(() => defineJob.withDefaults({ expiresAfter: '1m' } as never)).toThrow(/expiresAfter/);
  for (const mode of [{ while: 'waiting' }, { replace: true }] as const) {
    expect(() => code.create(null, { dedupe: { key: 'k', ...mode } })).toThrow(
      expect.objectContaining({ code: 'INVALID_SUBMISSION', field: 'dedupe' }),
    );
  }
});
