import { expect, test } from '@jest/globals';
import type { PrunesLimitKeys } from '../../../src/core/contracts/limits.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { MemoryJobs } from '../../../src/memory/memory-jobs.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aJob, forEachStore, keyed, type Keyed } from './keyed-queue.ts';

const one = keyed({ concurrency: 1 });
const hourly = keyed({ rate: { max: 1, per: '1h' } }, 'call');
const ordered = keyed({ ordered: true }, 'post');
const minutes = 60_000;

test("an executor is refused if a retention is shorter than a handler's period", () => {
  const jobs = new MemoryJobs();
  const handlers = [jobs.handler(hourly, () => {})];

  expect(() => jobs.executor({ handlers, retention: { cancelled: '59m' } })).toThrow(
    expect.objectContaining({ name: 'InvalidOptionError', option: 'retention.cancelled' }),
  );
  expect(() => jobs.executor({ handlers, retention: { cancelled: '1h', audit: '1m' } })).not.toThrow();
});

forEachStore(queue => {
  /** What any executor with a retention of a minute does. */
  const prune = async () => {
    const before = queue.at(-60_000);
    const finishedBefore = { succeeded: before, failed: before, cancelled: before, interrupted: before };
    await queue.store.prune({ finishedBefore, executorsBefore: 0, limit: 100 });

    return (await queue.jobs.admin.list()).jobs.map(({ id }) => id).sort();
  };

  test("retention spares keyed jobs for the longest period, also of a stopped executor's definition", async () => {
    const worker = await queue.worker(hourly);
    await queue.submit(hourly, 'a1 free1');
    await worker.runInOrder();
    await queue.store.retire(worker.id);

    queue.clock.advance(59 * minutes);
    expect(await prune()).toEqual(['a1']);
    queue.clock.advance(2 * minutes);
    expect(await prune()).toEqual([]);
  });

  test("retention spares keyed jobs for an operator's period, and not at all without a rate", async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1');
    await worker.runInOrder();
    await queue.jobs.limits.set('a', { rate: { max: 1, per: '1h' } });
    queue.clock.advance(59 * minutes);

    expect(await prune()).toEqual(['a1']);
    await queue.jobs.limits.set('a', null);
    expect(await prune()).toEqual([]);
  });

  test("an operator's rate counts the jobs of a definition that keeps nothing", async () => {
    const brief = defineJob<Keyed>()({ name: 'brief', keep: 'nothing', limit: { key: ({ key }) => key } });
    const worker = await queue.worker(brief);
    await queue.jobs.limits.set('a', { rate: { max: 1, per: '1h' } });
    await queue.jobs.submit([brief.create({ key: 'a' }), brief.create({ key: 'a' })]);

    expect(await worker.runInOrder()).toHaveLength(1);
    expect(await queue.jobs.limits.list()).toMatchObject([{ key: 'a', full: 'rate' }]);
  });

  test('retention spares an interrupted job that holds an ordered key', async () => {
    const worker = await queue.worker(ordered, one);
    await queue.submit(ordered, 'a1 a2 free1');
    await queue.submit(one, 'b1');
    await worker.claimAll();
    await queue.store.recover([...queue.attempts.values()], { requeue: 'never', reason: 'shutdown' });
    queue.clock.advance(3000 * minutes);

    expect(await prune()).toEqual(['a1', 'a2']);
  });

  test("retention spares an interrupted job with a key after its executor's row is gone", async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1 a2');
    await worker.claimAll();
    await queue.store.recover([...queue.attempts.values()], { requeue: 'never', reason: 'shutdown' });
    await queue.store.retire(worker.id);
    queue.clock.advance(20_000 * minutes);
    const finishedBefore = { succeeded: null, failed: null, cancelled: null, interrupted: null };
    expect(await queue.store.prune({ finishedBefore, executorsBefore: queue.at(0), limit: 100 })).toMatchObject({
      executors: 1,
    });

    expect(await prune()).toEqual(['a1', 'a2']);
  });

  test('a purged job no longer counts for the rate', async () => {
    const worker = await queue.worker(hourly);
    await queue.submit(hourly, 'a1 a2');
    expect(await worker.runInOrder()).toEqual(['a1']);

    await queue.jobs.scope('').purge({ states: ['succeeded'] }, { limit: 10 });

    expect(await worker.runInOrder()).toEqual(['a2']);
  });

  test('the rows of keys without settings and unfinished jobs are pruned', async () => {
    const { limits } = queue.jobs;
    const keys = ['done', 'interrupted', 'overridden', 'paused', 'running', 'unused', 'waiting'];
    const worker = await queue.worker(one);
    await queue.submit(one, 'done1 interrupted1 running1');
    await worker.claimAll();
    await queue.end('done1');
    await queue.store.recover([queue.attempts.get('interrupted1')!], { requeue: 'never', reason: 'shutdown' });
    await queue.submit(one, 'waiting1');
    for (const key of keys) await limits.resume(key);
    await limits.set('overridden', { concurrency: 2 });
    await limits.pause('paused');

    const store = queue.store as unknown as PrunesLimitKeys;
    for (let after: string | null = ''; after !== null;) after = await store.pruneLimitKeys(after, 3);

    const deleted = (await limits.list({ keys })).filter(({ updatedAt }) => updatedAt === null);
    expect(deleted.map(({ key }) => key)).toEqual(['done', 'unused']);
  });
});

forEachDriver(driver => {
  const on = useJobs(driver);
  const rows = () => on.orm.em.fork().execute('select limit_key from durable_job_key order by limit_key');

  test('an executor with a limit prunes the rows of unused keys', async () => {
    await on.jobs.limits.resume('old');
    await on.jobs.submit(aJob(one, 'a1'));

    await on.jobs.executor({ handlers: [on.jobs.handler(one, () => {})] }).runUntilIdle();

    expect(await rows()).toEqual([]);
  });

  if (driver !== 'sqlite') {
    test('pruning skips the row of a key that a claim has locked', async () => {
      await on.jobs.limits.resume('locked');
      await on.jobs.limits.resume('unused');

      await on.orm.em.fork().transactional(async claim => {
        await claim.execute(`select 1 from durable_job_key where limit_key = 'locked' for update`);
        await (on.store as unknown as PrunesLimitKeys).pruneLimitKeys('', 10);
      });

      expect(await rows()).toEqual([{ limit_key: 'locked' }]);
    });
  }
});
