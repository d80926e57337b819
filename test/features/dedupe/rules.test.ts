import { describe, expect, test } from '@jest/globals';
import { InvalidOptionError, InvalidSubmissionError } from '../../../src/core/basics/errors.ts';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { ended, rescheduled, succeeded } from '../../adapter/store/given.ts';
import { active, change, forEachStore, reindex, replacing, waiting, type Queue } from './queue.ts';

const saveHistory = defineJob<{ rev: number }>()({ name: 'page.history' });
const reindexV2 = defineJob<{ rev: number }>()({ name: 'page.reindex', version: '2', queue: 'slow' });

describe('the dedupe option', () => {
  const parent = reindex.create({ rev: 0 });

  test.each<[string, object]>([
    ['dedupe', { dedupe: 'page-1' }],
    ['dedupe', { dedupe: null }],
    ['dedupe.ttl', { dedupe: { key: 'a', ttl: 5 } }],
    ['dedupe.key', { dedupe: {} }],
    ['dedupe.key', { dedupe: { key: 7 } }],
    ['dedupe.key', { dedupe: { key: 'x'.repeat(256) } }],
    ['dedupe.while', { dedupe: { key: 'a', while: 'queued' } }],
    ['dedupe.while', { dedupe: { key: 'a', while: 'active', replace: true } }],
    ['dedupe.replace', { dedupe: { key: 'a', replace: 'yes' } }],
    ['dedupe.maxDelay', { dedupe: { ...waiting, maxDelay: '1m' } }],
    ['dedupe.maxDelay', { dedupe: { ...replacing, maxDelay: 'soon' } }],
    ['id', { dedupe: waiting, id: 'a' }],
    ['after', { dedupe: replacing, after: [parent] }],
    ['after', { after: [change(1, waiting)] }],
  ])('an invalid `%s` is refused by create(): %j', (field, options) => {
    expect(() => reindex.create({ rev: 1 }, options)).toThrow(InvalidSubmissionError);
    expect(() => reindex.create({ rev: 1 }, options)).toThrow(expect.objectContaining({ field }));
  });

  test("`while` is 'active' by default, and 'waiting' with `replace`", () => {
    expect(change(1, active).dedupe).toEqual({ key: 'page-1', while: 'active', replace: false, maxDelayMs: null });
    expect(change(1, { ...replacing, maxDelay: '5m' }).dedupe).toMatchObject({ while: 'waiting', maxDelayMs: 300_000 });
  });
});

forEachStore(queue => {
  describe("while: 'active'", () => {
    test('a submission returns the unfinished job of its key, and creates one once that has finished', async () => {
      const q = queue();
      const attempt = await q.running(1, active);

      expect(await q.jobs.submit(change(2, active))).toMatchObject({
        created: false,
        matched: 'uniqueKey',
        job: { id: attempt.id, uniqueKey: null, dedupe: { key: 'page-1', while: 'active' } },
      });
      await q.settle(succeeded(attempt));
      await q.submit(3, active);

      expect(await q.ofKey()).toEqual(['queued:3']);
    });

    test('the job may have an id, parents and children', async () => {
      const { jobs } = queue();
      const parent = reindex.create({ rev: 0 });
      const job = change(1, active, { id: 'own', after: [parent] });
      await jobs.submit([parent, job, reindex.create({ rev: 2 }, { after: [job] })]);

      expect(await queue().ofKey()).toEqual(['awaiting:1']);
      expect(await queue().kit.drain({ handlers: [jobs.handler(reindex, () => {})] })).toMatchObject({ succeeded: 3 });
    });
  });

  test.each([active, waiting])('a key belongs to its scope and name, across versions and queues: %j', async dedupe => {
    const { jobs } = queue();
    await jobs.submit([
      change(1, dedupe),
      reindexV2.create({ rev: 2 }, { dedupe }),
      change(3, dedupe, { scope: 'acme' }),
      change(4, { ...dedupe, key: 'page-2' }),
      saveHistory.create({ rev: 5 }, { dedupe }),
    ]);

    expect((await jobs.admin.list({ states: ['queued'] })).jobs).toHaveLength(4);
    expect(await jobs.listByKey(reindexV2, 'page-1')).toMatchObject([{ scope: '', version: '1' }]);
    expect(await jobs.scope('acme').listByKey(reindex, 'page-1')).toMatchObject([{ scope: 'acme' }]);
    expect(await jobs.listByKey(reindex, 'page-3')).toEqual([]);
    expect(queue().log.troubles).toEqual([]);
  });

  describe("while: 'waiting'", () => {
    test('every job is reported as created, and the first one survives', async () => {
      const q = queue();
      const first = await q.jobs.submit(change(1, waiting));
      const second = await q.jobs.submit(change(2, waiting));

      expect([first, second]).toMatchObject(Array(2).fill({ created: true, job: { state: 'awaiting' } }));
      expect(await q.ofKey()).toEqual(['queued:1']);
      expect(await q.jobs.get(second.job.id)).toBeNull();
      expect(q.events).toMatchObject([
        { event: 'job_staged', id: first.job.id },
        { event: 'job_resolved', id: first.job.id, state: 'queued' },
        { event: 'job_staged', id: second.job.id },
        { event: 'job_merged', id: second.job.id, name: 'page.reindex', into: first.job.id },
      ]);
    });

    test('in one call, the last job with `replace` survives, or else the first', async () => {
      const other = { ...waiting, key: 'page-2' };
      await queue().jobs.submit([change(1, waiting), change(2, replacing), change(3, replacing), change(4, waiting)]);
      await queue().jobs.submit([change(1, other), change(2, other)]);

      expect([await queue().ofKey(), await queue().ofKey('page-2')]).toEqual([['queued:3'], ['queued:1']]);
    });

    test('a call with more keys than one merge takes is merged completely', async () => {
      const keys = Array.from({ length: 120 }, (_, index) => ({ ...waiting, key: `page-${index % 60}` }));
      await queue().jobs.submit(keys.map((dedupe, rev) => change(rev, dedupe)));

      expect(await queue().jobs.scope('').counts()).toMatchObject({ byState: { queued: 60, awaiting: 0 } });
    });

    test('behind a job that has started, one job waits, and nothing but a merge queues it', async () => {
      const q = queue();
      const holder = await q.running(1, waiting);
      const id = await q.submit(2, waiting);
      await q.submit(3, waiting);

      await q.jobs.store.resolve({ limit: 100 });
      await q.jobs.store.resolve({ keys: [{ scope: '', id }], limit: 1 });
      expect(await q.jobs.runNow(id)).toBe('not_queued');
      expect(await q.jobs.retry(id)).toBe('not_finished');
      expect(await q.jobs.repair(id, { priority: 1 })).toBe('repaired');
      expect(await q.jobs.reschedule(id, q.in(0))).toBe('rescheduled');
      expect(await q.tryStart(id)).toBeNull();
      expect(await q.kit.drain({ handlers: [q.jobs.handler(reindex, () => {})] })).toMatchObject({ succeeded: 0 });

      expect(await q.ofKey()).toEqual(['running:1', 'awaiting:2']);
      expect(await q.jobs.whyWaiting(id)).toEqual({
        reason: 'dedupe',
        holderId: holder.id,
        text: expect.stringContaining(holder.id),
      });
    });

    type Move = (q: Queue, attempt: Attempt) => Promise<unknown>;

    test.each<[string, Move]>([
      ['a retry', (q, attempt) => q.settle(rescheduled(attempt))],
      ['a snooze', (q, attempt) => q.settle({ ...attempt, outcome: 'snoozed', progress: null, nextRunAt: 0 })],
      ['a recovery', (q, attempt) => q.jobs.store.recover([attempt], { requeue: 'always', reason: 'lease_lapsed' })],
    ])('a holder keeps its key through %s, and is not replaced', async (_, move) => {
      const q = queue();
      await move(q, await q.running(1, replacing));
      await q.submit(2, replacing);

      expect(await q.ofKey()).toEqual(['queued:1', 'awaiting:2']);
    });

    test.each<[string, Move, object?]>([
      ['succeeds', (q, attempt) => q.settle(succeeded(attempt, { resultRef: null }))],
      ['succeeds with a result', (q, attempt) => q.settle(succeeded(attempt))],
      ['succeeds and keeps the job', (q, a) => q.settle(succeeded(a, { resultRef: null })), { keep: 'job' }],
      ['succeeds and is deleted', (q, a) => q.settle(succeeded(a, { resultRef: null })), { keep: 'nothing' }],
      ['fails', (q, attempt) => q.settle(ended(attempt, 'failed'))],
      ['is interrupted', (q, attempt) => q.settle(ended(attempt, 'interrupted'))],
      ['is recovered and held', (q, a) => q.jobs.store.recover([a], { requeue: 'never', reason: 'lease_lapsed' })],
      ['is cancelled while it runs', (q, a) => q.jobs.cancel(a.id).then(() => q.settle(succeeded(a)))],
      ['is cancelled before its retry', (q, a) => q.settle(rescheduled(a)).then(() => q.jobs.cancel(a.id))],
      [
        'is cancelled in bulk',
        (q, a) => q.settle(rescheduled(a)).then(() => q.jobs.scope('').cancelAll({ states: ['queued'] }, { limit: 9 })),
      ],
    ])('the waiting job is queued when the holder %s', async (_, finish, options = {}) => {
      const q = queue();
      const attempt = await q.running(1, waiting, options);
      await q.submit(2, waiting);

      await finish(q, attempt);

      expect(await q.ofKey()).toEqual(['queued:2']);
      expect(q.log.troubles).toEqual([]);
    });

    test('the wait for the key counts neither as queue delay nor towards `retry.lifetime`', async () => {
      const q = queue();
      const attempt = await q.running(1, waiting);
      const id = await q.submit(2, waiting, { retry: { lifetime: '1h' } });
      q.kit.clock.advance('2h');

      await q.settle(succeeded(attempt));

      expect(await q.jobs.get(id, { payload: true })).toMatchObject({
        nextRunAt: q.in(0),
        retryUntil: q.in(3_600_000),
      });
    });

    test.each([active, waiting, replacing])(
      'a failed job with %j is a duplicate while another has its key',
      async dedupe => {
        const q = queue();
        const attempt = await q.running(1, dedupe);
        await q.settle(ended(attempt, 'failed'));
        await q.submit(2, dedupe);

        expect(await q.jobs.retry(attempt.id)).toBe('duplicate');
        expect(await q.jobs.deadLetters.resurrect({}, { limit: 'all' })).toEqual({ matched: 1, affected: 0 });

        expect(await q.ofKey()).toEqual(['queued:2']);
      },
    );

    test.each([waiting, replacing])('a new job with %j waits for a retried one', async dedupe => {
      const q = queue();
      const attempt = await q.running(1, dedupe);
      await q.settle(ended(attempt, 'failed'));

      expect(await q.jobs.retry(attempt.id)).toBe('queued');
      await q.submit(2, dedupe);

      expect(await q.ofKey()).toEqual(['queued:1', 'awaiting:2']);
    });

    test('a cancelled job absorbs no later one', async () => {
      const q = queue();
      await q.jobs.cancel(await q.submit(1, waiting));
      await q.running(2, waiting);
      await q.jobs.cancel(await q.submit(3, waiting));
      await q.submit(4, waiting);

      expect(await q.ofKey()).toEqual(['running:2', 'awaiting:4']);
    });

    test('a stored job that may be merged is refused as a parent, and a schedule refuses dedupe', async () => {
      const { jobs } = queue();
      const id = await queue().submit(1, waiting);

      const child = jobs.submit(saveHistory.create({ rev: 1 }, { after: [{ scope: '', id }] }));
      await expect(child).rejects.toMatchObject({ field: 'after', message: expect.stringContaining('merge') });
      const schedule = jobs.recurring.upsert('daily', { cron: '0 0 * * *', job: change(1, active) });
      await expect(schedule).rejects.toThrow(InvalidOptionError);

      expect((await jobs.admin.list()).jobs).toHaveLength(1);
    });
  });

  describe('replace', () => {
    test('the new job survives with its own payload and options, and inherits the creation time', async () => {
      const q = queue();
      const { job: first } = await q.jobs.submit(change(1, replacing, { delay: '30s' }));
      q.kit.clock.advance('20s');

      const id = await q.submit(2, replacing, { delay: '30s', priority: 5, queue: 'slow' });

      expect(await q.jobs.listByKey(reindex, 'page-1')).toMatchObject([
        { id, state: 'queued', priority: 5, queue: 'slow', createdAt: first.createdAt, nextRunAt: q.in(30_000) },
      ]);
      expect(q.events).toContainEqual(expect.objectContaining({ event: 'job_merged', id: first.id, into: id }));
    });

    test.each([false, true])('steady changes run after `maxDelay` (behind a running job: %s)', async isBehind => {
      const q = queue();
      const attempt = isBehind ? await q.running(0, replacing) : null;
      const deadline = q.in(60_000);
      for (const rev of [1, 2, 3]) {
        await q.submit(rev, { ...replacing, maxDelay: '1m' }, { delay: '30s' });
        q.kit.clock.advance('19s');
      }
      if (attempt !== null) await q.settle(succeeded(attempt));

      expect(await q.ofKey()).toEqual(['queued:3']);
      expect(await q.jobs.listByKey(reindex, 'page-1')).toMatchObject([{ nextRunAt: deadline }]);
    });

    test('an overdue job keeps its place in the queue when it is replaced', async () => {
      const q = queue();
      const debounce = { ...replacing, maxDelay: '1m' } as const;
      const place = q.in(30_000);
      await q.submit(1, debounce, { delay: '30s' });
      q.kit.clock.advance('10m');

      const id = await q.submit(2, debounce, { delay: '30s' });

      expect(await q.jobs.get(id)).toMatchObject({ state: 'queued', nextRunAt: place });
    });

    test('steady changes without a delay do not move the job to the end of the queue', async () => {
      const q = queue();
      const ran: number[] = [];
      await q.submit(1, replacing);
      q.kit.clock.advance('1s');
      await q.jobs.submit(reindex.create({ rev: 0 }));
      q.kit.clock.advance('1s');

      await q.submit(2, replacing);

      await q.kit.drain({ handlers: [q.jobs.handler(reindex, job => void ran.push(job.payload.rev))] });
      expect(ran).toEqual([2, 0]);
    });

    test('`maxDelay` does not undo the reschedule() of a job that waits for its key', async () => {
      const q = queue();
      const attempt = await q.running(1, replacing);
      const id = await q.submit(2, { ...replacing, maxDelay: '1m' });
      await q.jobs.reschedule(id, q.in(3_600_000));

      await q.settle(succeeded(attempt));

      expect(await q.jobs.get(id)).toMatchObject({ state: 'queued', nextRunAt: q.in(3_600_000) });
    });
  });

  describe('both modes on one key', () => {
    test("a job with while: 'active' matches any holder", async () => {
      const id = await queue().submit(1, waiting);
      expect(await queue().submit(2, active)).toBe(id);
    });

    test("a holder with while: 'active' absorbs a job, but is never replaced", async () => {
      const q = queue();
      const id = await q.submit(1, active, { id: 'own' });
      await q.submit(2, waiting);
      expect(await q.ofKey()).toEqual(['queued:1']);

      await q.submit(3, replacing);
      expect(await q.ofKey()).toEqual(['queued:1', 'awaiting:3']);

      await q.settle(succeeded((await q.tryStart(id))!));
      expect(await q.ofKey()).toEqual(['queued:3']);
    });

    test.each([active, waiting])("a holder with keep: 'nothing' leaves no row, and frees its key: %j", async dedupe => {
      const q = queue();
      const attempt = await q.running(1, dedupe, { keep: 'nothing' });
      await q.submit(2, waiting);

      await q.settle(succeeded(attempt, { resultRef: null }));

      expect([await q.jobs.get(attempt.id), await q.jobs.attempts(attempt.id)]).toEqual([null, []]);
      expect(await q.ofKey()).toEqual(['queued:2']);
    });

    test('a holder that awaits its parent absorbs nothing, and frees the key if the parent is cancelled', async () => {
      const q = queue();
      const { job: parent } = await q.jobs.submit(saveHistory.create({ rev: 0 }));
      const holderId = await q.submit(1, active, { after: [parent] });
      const id = await q.submit(2, waiting);
      expect(await q.ofKey()).toEqual(['awaiting:1', 'awaiting:2']);
      expect(await q.jobs.whyWaiting(id)).toMatchObject({ reason: 'dedupe', holderId });

      await q.jobs.cancel(parent.id);

      expect(await q.ofKey()).toEqual(['queued:2']);
    });
  });

  test('listByKey() refuses an invalid definition or key', async () => {
    await expect(queue().jobs.listByKey('page.reindex' as never, 'a')).rejects.toThrow(InvalidOptionError);
    await expect(queue().jobs.listByKey(reindex, '')).rejects.toThrow(InvalidOptionError);
  });
});
