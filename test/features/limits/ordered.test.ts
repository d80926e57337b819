import { expect, test } from '@jest/globals';
import { failed, interrupted, rescheduled, snoozed } from '../../../src/conformance/builders.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { aJob, forEachStore, keyed, type Keyed } from './keyed-queue.ts';

const ordered = keyed({ ordered: true });

forEachStore(queue => {
  test('the jobs of an ordered key run one at a time, in the order in which they were enqueued', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a3 a1 b1 a2 b2');

    expect(await worker.claimAll()).toEqual(['a3', 'b1']);
    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: null, isHeldBack: true });
    await queue.end('a3');
    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
  });

  test('tryStart starts only the first job', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1 a2');

    expect([await worker.tryStart('a2'), await worker.tryStart('a1'), await worker.tryStart('a2')]).toEqual([
      false,
      true,
      false,
    ]);
    await queue.end('a1');
    expect(await worker.tryStart('a2')).toBe(true);
  });

  test('neither a higher priority nor an earlier due time overtakes', async () => {
    await queue.submit(ordered, 'a1', { priority: -1 });
    await queue.submit(ordered, 'a2', { priority: 5 });
    await queue.submit(ordered, 'a3', { priority: 5, ...queue.in(-60_000) });

    expect(await (await queue.worker(ordered)).runInOrder()).toEqual(['a1', 'a2', 'a3']);
  });

  test('the first job is found behind many successors that each have a higher priority', async () => {
    await queue.jobs.submit(Array.from({ length: 60 }, (_, index) => aJob(ordered, `a${index}`, { priority: index })));

    expect(await (await queue.worker(ordered)).runInOrder(2)).toEqual(['a0', 'a1']);
  });

  test.each([
    ['waits for a retry', rescheduled],
    ['snoozes', snoozed],
  ])('a job that %s holds the key', async (_, outcome) => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1 a2');
    await worker.claimAll();
    await queue.end('a1', attempt => outcome(attempt, queue.at(5000)));

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(5000) });
    queue.clock.advance(5000);
    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
  });

  test('a scheduled job holds the key', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1', queue.in(5000));
    await queue.submit(ordered, 'a2');

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(5000) });
    queue.clock.advance(5000);
    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
  });

  test('a job that awaits its parent holds the key', async () => {
    const parent = defineJob<Keyed>()({ name: 'parent' });
    const worker = await queue.worker(ordered);
    await queue.submit(parent, 'parent1');
    await queue.submit(ordered, 'a1', { after: [{ scope: '', id: 'parent1' }] });
    await queue.submit(ordered, 'a2');

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: null });
    await (await queue.worker(parent)).runInOrder();
    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
  });

  test.each<[string, () => Promise<unknown>, string[]]>([
    ['retries', () => queue.store.retry({ scope: '', id: 'a1' }, {}), ['a1', 'a2']],
    ['marks as succeeded', () => queue.store.markSucceeded({ scope: '', id: 'a1' }, { resultRef: null }), ['a2']],
    ['purges', () => queue.store.purge([{ scope: '', id: 'a1' }], ['interrupted']), ['a2']],
  ])('an interrupted job holds the key until an operator %s it', async (_, act, expected) => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1 a2');
    await worker.claimAll();
    await queue.end('a1', interrupted);
    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: null });
    expect(await worker.tryStart('a2')).toBe(false);

    await act();

    expect(await worker.runInOrder()).toEqual(expected);
  });

  test('a job that is requeued after a crash stays first, even for a claim that skips it', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1 a2');
    const { attempts } = await worker.claim();
    queue.clock.advance(1000);
    await queue.store.recover(attempts, { requeue: 'always', reason: 'lease_lapsed' });

    expect(await worker.claimAll({ maxSuspicion: 'none' })).toEqual([]);
    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
  });

  test('the next job starts after a permanent failure, and after a cancel', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1 a2 a3');
    await worker.claimAll();

    await queue.end('a1', failed);
    await queue.jobs.scope('').cancel('a2');

    expect(await worker.claimAll()).toEqual(['a3']);
  });

  test('the order holds across queues and scopes, also if the first queue is paused or not served', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1', { queue: 'slow', scope: 'tenant' });
    await queue.submit(ordered, 'a2');

    expect(await worker.claim({ queues: ['default'] })).toMatchObject({
      attempts: [],
      nextDueAt: null,
      isHeldBack: true,
    });
    await queue.jobs.queues.pause('slow');
    expect(await worker.claimAll()).toEqual([]);
    await queue.jobs.queues.resume('slow');
    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
  });

  test('the order holds across definitions', async () => {
    const other = keyed({ ordered: true }, 'other');
    await queue.submit(other, 'a1');
    await queue.submit(ordered, 'a2');
    await queue.submit(other, 'a3');

    expect(await (await queue.worker(ordered)).claimAll()).toEqual([]);
    expect(await (await queue.worker(ordered, other)).runInOrder()).toEqual(['a1', 'a2', 'a3']);
  });

  test('a resurrected job waits for the running one, and then goes before the rest', async () => {
    const worker = await queue.worker(ordered);
    await queue.submit(ordered, 'a1 a2 a3');
    await worker.claimAll();
    await queue.end('a1', failed);
    await worker.claimAll();
    queue.clock.advance(1000);

    await queue.jobs.scope('').resurrect('a1');
    expect([await worker.claimAll(), await worker.tryStart('a1')]).toEqual([[], false]);

    await queue.end('a2');
    expect(await worker.runInOrder()).toEqual(['a1', 'a3']);
  });

  test('a blocked key does not hold up others, and jobs without a key are not ordered', async () => {
    await queue.submit(ordered, 'a0', queue.in(5000));
    await queue.jobs.submit(Array.from({ length: 100 }, (_, index) => aJob(ordered, `a${index + 1}`)));
    await queue.submit(ordered, 'b1 free1 free2');

    expect(await (await queue.worker(ordered)).claimAll({ limit: 1 })).toEqual(['b1', 'free1', 'free2']);
  });

  test('an ordered key obeys its rate', async () => {
    const slow = keyed({ ordered: true, rate: { max: 2, per: '1s' } });
    const worker = await queue.worker(slow);
    await queue.submit(slow, 'a1 a2 a3 a4');

    expect(await worker.runInOrder()).toEqual(['a1', 'a2']);
    expect(await worker.claim()).toMatchObject({ nextDueAt: queue.at(1000) });
  });
});
