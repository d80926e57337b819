import { expect, test } from '@jest/globals';
import { rescheduled, snoozed } from '../../../src/conformance/builders.ts';
import { aJob, forEachStore, keyed } from './keyed-queue.ts';

const twoPerSecond = keyed({ rate: { max: 2, per: '1s' } });

forEachStore(queue => {
  test('a key starts at most `max` jobs in any period, and the claim says when the next may start', async () => {
    const worker = await queue.worker(twoPerSecond);
    await queue.submit(twoPerSecond, 'a1');
    await worker.runInOrder();
    queue.clock.advance(600);
    await queue.submit(twoPerSecond, 'a2 a3 a4 a5');

    expect(await worker.runInOrder()).toEqual(['a2']);
    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(400), isHeldBack: false });
    queue.clock.advance(399);
    expect(await worker.claimAll()).toEqual([]);
    queue.clock.advance(1);
    expect(await worker.claimAll()).toEqual(['a3']);
    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(600) });
  });

  test('each key has its own rate, and the earliest next start is reported', async () => {
    const worker = await queue.worker(twoPerSecond);
    await queue.submit(twoPerSecond, 'b1 b2 b3');
    expect(await worker.claimAll()).toEqual(['b1', 'b2']);
    queue.clock.advance(300);
    await queue.submit(twoPerSecond, 'a1 a2 a3 c1 c2 c3');

    expect(await worker.claimAll()).toEqual(['a1', 'a2', 'c1', 'c2']);
    expect(await worker.claim()).toMatchObject({ nextDueAt: queue.at(700) });
  });

  test('a delayed job is due when both its delay and the rate allow it', async () => {
    const worker = await queue.worker(twoPerSecond);
    await queue.submit(twoPerSecond, 'a1 a2');
    await worker.runInOrder();
    await queue.submit(twoPerSecond, 'a3', queue.in(5000));

    expect(await worker.claim()).toMatchObject({ nextDueAt: queue.at(5000) });
  });

  test('tryStart obeys the rate, and counts for it', async () => {
    const worker = await queue.worker(twoPerSecond);
    await queue.submit(twoPerSecond, 'a1 a2 a3');

    expect([await worker.tryStart('a1'), await worker.tryStart('a2'), await worker.tryStart('a3')]).toEqual([
      true,
      true,
      false,
    ]);
    expect(await worker.claimAll()).toEqual([]);
    queue.clock.advance(1000);
    expect(await worker.tryStart('a3')).toBe(true);
  });

  test.each([
    ['retry', rescheduled],
    ['snooze', snoozed],
  ])('the start after a %s counts for the rate', async (_, outcome) => {
    const worker = await queue.worker(twoPerSecond);
    await queue.submit(twoPerSecond, 'a1');

    for (let start = 0; start < 2; start++) {
      expect(await worker.claimAll()).toEqual(['a1']);
      await queue.end('a1', attempt => outcome(attempt, queue.at(0)));
    }

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(1000) });
  });

  test('a released claim does not count for the rate, and a recovered one does', async () => {
    const worker = await queue.worker(twoPerSecond);
    await queue.submit(twoPerSecond, 'a1 a2 a3');
    await worker.claimAll();

    await queue.store.release([queue.attempts.get('a1')!]);
    await queue.store.recover([queue.attempts.get('a2')!], { requeue: 'always', reason: 'shutdown' });

    expect(await worker.claimAll()).toEqual(['a1']);
  });

  test('a start counts although it lies ahead of the clock', async () => {
    const worker = await queue.worker(twoPerSecond);
    await queue.submit(twoPerSecond, 'a1 a2 a3');
    queue.clock.advance(500);
    await worker.runInOrder();

    queue.clock.advance(-500);

    expect(await worker.claim()).toMatchObject({ attempts: [], nextDueAt: queue.at(1500) });
  });

  test('the starts of a clock that was far ahead do not block the key', async () => {
    const worker = await queue.worker(twoPerSecond);
    await queue.submit(twoPerSecond, 'a1 a2 a3');
    queue.clock.advance(61_000);
    await worker.runInOrder();

    queue.clock.advance(-61_000);

    expect(await worker.runInOrder()).toEqual(['a3']);
  });

  test('definitions that share a key share its starts', async () => {
    const other = keyed({ rate: { max: 2, per: '1s' } }, 'other');
    await queue.submit(twoPerSecond, 'a1 a2');
    await queue.submit(other, 'a3 a4', { scope: 'tenant', queue: 'slow' });

    expect(await (await queue.worker(twoPerSecond, other)).claimAll()).toHaveLength(2);
  });

  test('the concurrency and the rate apply together', async () => {
    const both = keyed({ concurrency: 1, rate: { max: 2, per: '1s' } });
    const worker = await queue.worker(both);
    await queue.submit(both, 'a1 a2 a3');

    expect(await worker.claimAll()).toEqual(['a1']);
    expect(await worker.claim()).toMatchObject({ isHeldBack: true });
    await queue.end('a1');
    expect(await worker.runInOrder()).toEqual(['a2']);
    expect(await worker.claim()).toMatchObject({ nextDueAt: queue.at(1000) });
  });

  test('a key that has used up its rate does not hold up others', async () => {
    const worker = await queue.worker(twoPerSecond);
    await queue.jobs.submit(Array.from({ length: 200 }, (_, index) => aJob(twoPerSecond, `a${index}`)));
    await worker.runInOrder();
    await queue.submit(twoPerSecond, 'b1', { priority: -1 });

    expect(await worker.runInOrder()).toEqual(['b1']);
  });
});
