import { expect, test } from '@jest/globals';
import { failed, interrupted, rescheduled, snoozed, succeeded } from '../../../src/conformance/builders.ts';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { aJob, forEachStore, idsOf, keyed, Worker, type Keyed } from './keyed-queue.ts';

const one = keyed({ concurrency: 1 });
const two = keyed({ concurrency: 2 });
const withoutLimit = defineJob<Keyed>()({ name: 'sync' });

forEachStore(queue => {
  test('claims start no more jobs of a key than its concurrency, oldest first', async () => {
    const [first, second] = [await queue.worker(two), await queue.worker(two)];
    await queue.submit(two, 'a3 a1 a2 a4 b1 b2 b3');

    expect(await first.claimAll()).toEqual(['a1', 'a3', 'b1', 'b2']);
    expect(await second.claimAll()).toEqual([]);
    await queue.end('a1');
    expect(await second.claimAll()).toEqual(['a2']);
  });

  test('concurrent claims and tryStart calls together stay within the concurrency', async () => {
    const workers = await Promise.all([1, 2, 3].map(() => queue.worker(two)));
    await queue.submit(two, 'a1 a2 a3 a4 a5 a6');

    await Promise.all(
      workers.flatMap((worker, index) => [worker.claim({ limit: 1 }), worker.tryStart(`a${index + 4}`)]),
    );
    await workers[0]!.claimAll();

    expect(queue.attempts.size).toBe(2);
  });

  test('tryStart obeys the concurrency, and takes a place', async () => {
    const worker = await queue.worker(two);
    await queue.submit(two, 'a1 a2 a3');

    expect([await worker.tryStart('a3'), await worker.tryStart('a2'), await worker.tryStart('a1')]).toEqual([
      true,
      true,
      false,
    ]);
    expect(await worker.claimAll()).toEqual([]);
    await queue.end('a3');
    expect(await worker.tryStart('a1')).toBe(true);
  });

  test('tryStart obeys a limit that only another executor declares', async () => {
    await queue.worker(one);
    const stranger = await queue.worker(keyed({}, 'other'));
    await queue.submit(one, 'a1 a2');

    expect([await stranger.tryStart('a1'), await stranger.tryStart('a2')]).toEqual([true, false]);
  });

  test('a claim from notified lanes obeys the concurrency, and does not call the lanes exhausted', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2');
    const lanes = [{ queue: 'default', name: 'sync', version: '1', priority: 0, count: 2 }];

    const answer = await worker.claim({ lanes });
    await worker.claimAll();

    expect(answer).not.toMatchObject({ isExhausted: true });
    expect([...queue.attempts.keys()]).toEqual(['a1']);
  });

  test('a claim for a queue map obeys the concurrency, and passes over a queue whose keys are full', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2', { queue: 'first' });
    await queue.submit(one, 'b1 b2', { queue: 'second' });
    const slotsByQueue = new Map([
      ['first', 5],
      ['second', 5],
    ]);

    expect(await worker.claimAll({ queues: ['first', 'second'], slotsByQueue })).toEqual(['a1', 'b1']);
  });

  test('a full key holds its jobs back, and they are not reported as due', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2');
    await worker.claimAll();

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: null, isHeldBack: true });
    expect(await worker.claim({ limit: 0 })).toMatchObject({ attempts: [], nextDueAt: null });
  });

  test('the due time of a delayed job is reported although its key is full', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1');
    await queue.submit(one, 'a2', queue.in(5000));
    await worker.claimAll();

    const { nextDueAt, limitedDueAt } = await worker.claim();
    expect(Math.min(nextDueAt ?? Infinity, limitedDueAt ?? Infinity)).toBe(queue.at(5000));
  });

  test("the due time of a delayed job is reported behind another key's blocked jobs", async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2');
    await queue.submit(one, 'b1', queue.in(5000));
    await worker.claimAll();

    expect(await worker.claim()).toMatchObject({ nextDueAt: queue.at(5000), isHeldBack: true });
  });

  test('a full key does not hold up other keys, lower priorities or other definitions', async () => {
    const plain = defineJob<Keyed>()({ name: 'plain' });
    const worker = await queue.worker(one, plain);
    await queue.jobs.submit(Array.from({ length: 200 }, (_, index) => aJob(one, `a${index}`)));
    await worker.claimAll();
    await queue.submit(one, 'b1');
    await queue.submit(one, 'c1', { priority: -1 });
    await queue.submit(plain, 'plain1');

    expect(await worker.claimAll({ limit: 1 })).toEqual(['b1', 'c1', 'plain1']);
  });

  test('a key is shared by scopes, queues, priorities and definitions', async () => {
    const other = keyed({ concurrency: 1 }, 'other');
    const worker = await queue.worker(one, other);
    await queue.submit(one, 'a1', { priority: 1 });
    await queue.submit(one, 'a2', { scope: 'tenant' });
    await queue.submit(one, 'a3', { queue: 'slow' });
    await queue.submit(other, 'a4');

    expect(await worker.claimAll()).toEqual(['a1']);
  });

  test('definitions that share a key each go by their own concurrency', async () => {
    const wide = keyed({ concurrency: 3 }, 'wide');
    await queue.submit(one, 'a1 a2');
    await queue.submit(wide, 'a3 a4 a5');

    expect(await (await queue.worker(one)).claimAll()).toEqual(['a1']);
    expect(await (await queue.worker(one, wide)).claimAll()).toEqual(['a3', 'a4']);
  });

  test('without `key`, all jobs of a definition share one key', async () => {
    const single = defineJob<Keyed>()({ name: 'single', limit: { concurrency: 2 } });
    await queue.submit(single, 'a1 b1 c1');

    expect(await (await queue.worker(single)).claimAll()).toEqual(['a1', 'b1']);
  });

  test('jobs whose key is null, and jobs from before the limit, are unlimited', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2 free1 free2 free3');
    await queue.submit(withoutLimit, 'a3 a4 a5');

    expect([await worker.tryStart('free3'), await worker.tryStart('a5')]).toEqual([true, true]);
    expect(await worker.claimAll()).toEqual(['a1', 'a3', 'a4', 'free1', 'free2']);
  });

  test('a definition without `limit` ignores the keys of its jobs', async () => {
    await queue.submit(one, 'a1 a2');

    expect(await (await queue.worker(withoutLimit)).claimAll()).toEqual(['a1', 'a2']);
  });

  test('a job that is scheduled or awaits a parent holds no place', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1', queue.in(5000));
    await queue.submit(one, 'a2', { after: [{ scope: '', id: 'a1' }] });
    await queue.submit(one, 'a3');

    expect(await worker.claimAll()).toEqual(['a3']);
  });

  test.each<[string, (attempt: Attempt) => ReturnType<typeof succeeded>]>([
    ['succeeded', succeeded],
    ['failed', failed],
    ['interrupted', interrupted],
    ['rescheduled', attempt => rescheduled(attempt, queue.at(60_000))],
    ['snoozed', attempt => snoozed(attempt, queue.at(60_000))],
  ])('a %s job gives its place back', async (_, outcome) => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2 a3');
    await worker.claimAll();

    await queue.end('a1', outcome);

    expect(await worker.claimAll()).toEqual(['a2']);
  });

  test('a cancelled running job keeps its place until its handler has ended', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2');
    await worker.claimAll();

    await queue.jobs.scope('').cancel('a1');
    expect(await worker.claimAll()).toEqual([]);

    await queue.end('a1', interrupted);
    expect(await worker.claimAll()).toEqual(['a2']);
  });

  test("a dead executor's place is free after the recovery, not before", async () => {
    const dying = await new Worker(queue, [one]).register(30_000);
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2');
    await dying.claimAll();

    queue.clock.advance(60_000);
    expect(await worker.claimAll()).toEqual([]);

    await queue.store.recoverLapsed(10);
    expect(await worker.claimAll()).toEqual(['a2']);
  });

  test('a released claim gives its place back', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1 a2');
    await queue.store.release((await worker.claim()).attempts);

    expect(await worker.claimAll()).toEqual(['a1']);
  });

  test('a claim that skips a crash suspect starts the next job of its key', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1');
    await queue.store.recover((await worker.claim()).attempts, { requeue: 'always', reason: 'lease_lapsed' });
    queue.clock.advance(1000);
    await queue.submit(one, 'a2');

    expect(idsOf(await worker.claim({ maxSuspicion: 'none' }))).toEqual(['a2']);
  });

  test('an executor that is not active starts nothing', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1');
    await queue.store.retire(worker.id);

    expect([await worker.claimAll(), await worker.tryStart('a1')]).toEqual([[], false]);
  });

  test("a queue's limit and a key's limit apply together", async () => {
    const worker = await queue.worker(one);
    await queue.jobs.queues.limit('default', 2);
    await queue.submit(one, 'a1 a2 b1 b2');
    expect(await worker.tryStart('a1')).toBe(true);
    expect(await worker.tryStart('a2')).toBe(false);
    expect(await worker.claimAll()).toEqual(['b1']);

    await queue.submit(one, 'c1');
    expect([await worker.claimAll(), await worker.tryStart('c1')]).toEqual([[], false]);

    await queue.jobs.queues.limit('default', 10);
    expect(await worker.claimAll()).toEqual(['c1']);
  });

  test('a paused queue starts no keyed job', async () => {
    const worker = await queue.worker(one);
    await queue.submit(one, 'a1');
    await queue.jobs.queues.pause('default');

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: null });
    expect(await worker.tryStart('a1')).toBe(false);
  });
});
