import { expect, test } from '@jest/globals';
import { succeeded } from '../../../src/conformance/builders.ts';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { forEachStore, keyed } from './keyed-queue.ts';

const fair = keyed({});
const two = keyed({ concurrency: 2 });

forEachStore(queue => {
  test("an operator's concurrency wins for that key, until it is removed", async () => {
    const worker = await queue.worker(two);
    await queue.jobs.limits.set('a', { concurrency: 4 });
    await queue.submit(two, 'a1 a2 a3 a4 a5 b1 b2 b3');

    expect(await worker.claimAll()).toEqual(['a1', 'a2', 'a3', 'a4', 'b1', 'b2']);
    await queue.end('a1');
    await queue.jobs.limits.set('a', null);
    expect([await worker.claimAll(), await worker.tryStart('a5')]).toEqual([[], false]);
  });

  test('an operator can limit a key whose definition only takes turns', async () => {
    const worker = await queue.worker(fair);
    await queue.submit(fair, 'a1 a2 b1 b2 c1 c2');
    await queue.jobs.limits.set('a', { concurrency: 1 });
    await queue.jobs.limits.set('b', { rate: { max: 1, per: '1m' } });

    expect(await worker.claimAll()).toEqual(['a1', 'b1', 'c1', 'c2']);
    expect([await worker.tryStart('a2'), await worker.tryStart('b2')]).toEqual([false, false]);
    expect(await worker.claim()).toMatchObject({ nextDueAt: queue.at(60_000), isHeldBack: true });
  });

  test("an operator's rate replaces the definition's, and leaves its concurrency", async () => {
    const both = keyed({ concurrency: 2, rate: { max: 1, per: '1s' } });
    const worker = await queue.worker(both);
    await queue.jobs.limits.set('a', { rate: { max: 3, per: '1m' } });
    await queue.submit(both, 'a1 a2 a3 a4');

    expect(await worker.claimAll()).toEqual(['a1', 'a2']);
    await queue.end('a1');
    expect(await worker.runInOrder()).toEqual(['a3']);
    expect(await worker.claim()).toMatchObject({ nextDueAt: queue.at(60_000) });
  });

  test('a lowered concurrency stops no job, and nothing starts until there is room', async () => {
    const worker = await queue.worker(two);
    await queue.submit(two, 'a1 a2 a3');
    await worker.claimAll();

    await queue.jobs.limits.set('a', { concurrency: 1 });

    expect(await queue.store.status([...queue.attempts.values()])).toEqual(['active', 'active']);
    await queue.end('a1');
    expect(await worker.claimAll()).toEqual([]);
    await queue.end('a2');
    expect(await worker.claimAll()).toEqual(['a3']);
  });

  test('a new rate counts the starts before it, and the newest of them decide when the next is due', async () => {
    const worker = await queue.worker(fair);
    await queue.submit(fair, 'a1 a2 a3 a4');
    for (let start = 0; start < 3; start++) {
      await worker.runInOrder(1);
      queue.clock.advance(1000);
    }

    await queue.jobs.limits.set('a', { rate: { max: 2, per: '10s' } });

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(8000) });
  });

  test.each(['job', 'nothing'] as const)("an operator's rate counts the starts of jobs with keep: %s", async keep => {
    const worker = await queue.worker(fair);
    await queue.jobs.limits.set('a', { rate: { max: 2, per: '1m' } });
    await queue.submit(fair, 'a1 a2 a3', { keep });
    const withoutResult = (attempt: Attempt) => succeeded(attempt, { resultRef: null });

    await worker.claim({ limit: 1 });
    await queue.end('a1', withoutResult);
    await worker.tryStart('a2');
    await queue.end('a2', withoutResult);

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(60_000) });
  });

  test('a paused key starts nothing and is not due, until it is resumed', async () => {
    const worker = await queue.worker(fair);
    await queue.jobs.limits.pause('a');
    await queue.submit(fair, 'a1 a2 b1');

    expect([await worker.claimAll(), await worker.tryStart('a1')]).toEqual([['b1'], false]);
    expect(await worker.claim()).toMatchObject({ nextDueAt: null, isHeldBack: false });
    await queue.jobs.limits.resume('a');
    expect(await worker.claimAll()).toEqual(['a1', 'a2']);
  });

  test("an operator's concurrency does not break the order", async () => {
    const ordered = keyed({ ordered: true });
    await queue.jobs.limits.set('a', { concurrency: 5 });
    await queue.submit(ordered, 'a1 a2');

    expect(await (await queue.worker(ordered)).claimAll()).toEqual(['a1']);
  });
});
