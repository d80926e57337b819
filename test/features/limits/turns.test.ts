import { expect, test } from '@jest/globals';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { aJob, forEachStore, idsOf, keyed, type Keyed } from './keyed-queue.ts';

const fair = keyed({});

/** The keys of each round of `size` jobs, sorted, because a store may begin at any key. */
function roundsOf(ids: readonly string[], size: number): string[] {
  const keys = ids.map(id => id.replace(/\d+$/, ''));
  return Array.from({ length: keys.length / size }, (_, round) =>
    keys
      .slice(round * size, (round + 1) * size)
      .sort()
      .join(' '),
  );
}

forEachStore(queue => {
  test('a job without a key starts when it arrives after keyed jobs have had a turn', async () => {
    const single = keyed({ concurrency: 1 });
    const worker = await queue.worker(single);
    await queue.submit(single, 'a1 a2');
    expect(idsOf(await worker.claim())).toEqual(['a1']);

    await queue.jobs.submit([defineJob<Keyed>()({ name: single.name }).create({ key: 'a' }, { id: 'old' })]);

    expect(idsOf(await worker.claim())).toEqual(['old']);
  });

  test('keys take turns from one claim to the next, and jobs without a key take a turn too', async () => {
    await queue.submit(fair, 'a1 a2 a3 b1 b2 b3 free1 free2 free3');

    const ran = await (await queue.worker(fair)).runInOrder();

    expect(roundsOf(ran, 3)).toEqual(['a b free', 'a b free', 'a b free']);
  });

  test('keys take turns within a claim', async () => {
    await queue.submit(fair, 'a1 a2 a3 a4 a5 a6 b1 b2 b3 c1 c2 c3');

    const answer = await (await queue.worker(fair)).claim({ limit: 6 });

    expect(idsOf(answer).sort()).toEqual(['a1', 'a2', 'b1', 'b2', 'c1', 'c2']);
  });

  test('every key gets a turn before any gets a second, also with more keys than one claim looks at', async () => {
    const keys = Array.from({ length: 30 }, (_, index) => `k${index}x`);
    await queue.jobs.submit(keys.flatMap(key => [aJob(fair, `${key}1`), aJob(fair, `${key}2`)]));

    const ran = await (await queue.worker(fair)).runInOrder(30);

    expect(ran.sort()).toEqual(keys.map(key => `${key}1`).sort());
  });

  test.each([
    ['is submitted', 0],
    ['becomes due', 10],
  ])('a key whose first job %s during a backlog of other keys starts within a round', async (_, delayMs) => {
    const backlog = Array.from({ length: 60 }, (_, n) => [`a${n}`, `b${n}`, `c${n}`]).flat();
    await queue.submit(fair, backlog.join(' '));
    if (delayMs > 0) await queue.submit(fair, 'new1', queue.in(delayMs));
    const worker = await queue.worker(fair);
    const unsubscribe = queue.store.subscribe(() => {});
    expect(roundsOf(await worker.runInOrder(12), 3)).toEqual(Array(4).fill('a b c'));

    if (delayMs === 0) await queue.submit(fair, 'new1');
    queue.clock.advance(delayMs);

    expect(await worker.runInOrder(4)).toContain('new1');
    await unsubscribe();
  });

  test('a higher priority goes before turns', async () => {
    await queue.submit(fair, 'b1');
    await queue.submit(fair, 'a1 a2 a3', { priority: 1 });

    expect(await (await queue.worker(fair)).runInOrder()).toEqual(['a1', 'a2', 'a3', 'b1']);
  });

  test('a key that is full for a higher priority still starts the jobs of a definition with a larger limit', async () => {
    const [one, two] = [keyed({ concurrency: 1 }, 'one'), keyed({ concurrency: 2 }, 'two')];
    await queue.submit(one, 'a1 a2', { priority: 5 });
    await queue.submit(two, 'a3 a4');

    expect(await (await queue.worker(one, two)).claimAll()).toEqual(['a1', 'a3']);
  });

  test("a later job with a higher priority doesn't reserve an ordered key", async () => {
    const inOrder = keyed({ ordered: true }, 'in-order');
    await queue.submit(inOrder, 'a1 a2');
    await queue.submit(inOrder, 'a3', { priority: 5 });
    await queue.submit(inOrder, 'a4');

    expect(await (await queue.worker(inOrder)).runInOrder()).toEqual(['a1', 'a2', 'a3', 'a4']);
  });

  test('priorities apply across definitions with and without `limit`', async () => {
    const plain = defineJob<Keyed>()({ name: 'plain' });
    await queue.submit(fair, 'a1', { priority: 1 });
    await queue.submit(plain, 'plain1', { priority: 2 });
    await queue.submit(fair, 'a2', { priority: 3 });
    await queue.submit(plain, 'plain2');

    expect(await (await queue.worker(fair, plain)).runInOrder()).toEqual(['a2', 'plain1', 'a1', 'plain2']);
  });

  test('within a key, the job that has been due longest starts first', async () => {
    await queue.submit(fair, 'a1', queue.in(2000));
    await queue.submit(fair, 'a2', queue.in(1000));
    await queue.submit(fair, 'a3');
    queue.clock.advance(2000);

    expect(await (await queue.worker(fair)).runInOrder()).toEqual(['a3', 'a2', 'a1']);
  });

  test('a due job is found among many keys that only have scheduled jobs', async () => {
    await queue.jobs.submit(Array.from({ length: 200 }, (_, index) => aJob(fair, `k${index}x1`, queue.in(60_000))));
    await queue.submit(fair, 'k77y1');
    const worker = await queue.worker(fair);

    expect(idsOf(await worker.claim({ limit: 1 }))).toEqual(['k77y1']);
    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(60_000) });
  });

  test.each([
    ['jobs from before the limit', defineJob<Keyed>()({ name: 'sync' })],
    ['jobs of a definition without `limit`', defineJob<Keyed>()({ name: 'plain' })],
    ['jobs of another definition with `limit`', keyed({}, 'other')],
  ])('newer keyed jobs do not starve %s', async (_, older) => {
    const worker = await queue.worker(fair, ...(older.name === fair.name ? [] : [older]));
    await queue.submit(older, 'old1');
    queue.clock.advance(1000);
    await queue.jobs.submit(Array.from({ length: 20 }, (_, index) => aJob(fair, `a${index}`)));

    expect(await worker.runInOrder(5)).toContain('old1');
  });
});
