import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { DeadlockException } from '@mikro-orm/core';
import { transactionalBatch } from '../../../src/index.ts';
import { World } from '../../executor/support/world.ts';
import { ManualTime } from '../../unit-of-work/manual-time.ts';
import { forever, numbers, Shop, book, type Batch } from './support.ts';

let time: ManualTime;
let shop: Shop;

beforeEach(async () => {
  time = new ManualTime();
  shop = Object.assign(new Shop(), { world: await World.open('sqlite', { clock: time }) });
});
afterEach(() => shop.world.close());

/** Runs 40 jobs, and returns the sizes of the shared transactions. Each that `fails` takes 100 ms of the clock. */
async function sizesWith(options: object, fails: (call: number, batch: Batch) => Promise<never> | false | void) {
  const sizes: number[] = [];
  const run = transactionalBatch({ size: 8, ...options }, async (em, batch: Batch) => {
    const failure = batch.length > 1 && fails(sizes.push(batch.length), batch);
    if (failure) time.advance(100);
    await (failure || shop.write(em as never, batch));
  });
  await shop.jobs.submit(numbers(40).map(n => book.create({ n })));
  await shop.executor(run, { concurrency: 1 }).runUntilIdle();

  expect(await shop.effects()).toEqual(numbers(40));
  return sizes;
}

const deadlock = () => Promise.reject(new DeadlockException(new Error('planned')));

test('batches that deadlock repeatedly get smaller, and grow back', async () => {
  const sizes = await sizesWith({}, call => (call <= 2 ? deadlock() : time.advance(call === 4 ? 2000 : 0)));

  expect(sizes.slice(0, 6)).toEqual([8, 8, 2, 2, 8, 8]);
});

test('jobs run alone if even pairs deadlock', async () => {
  expect(await sizesWith({}, deadlock)).toEqual([8, 8, 2]);
});

test.each([
  ['in a row get smaller, until one commits quickly', [1, 2], [8, 8, 2, 8]],
  ['between full commits keep their size', [1, 3], [8, 8, 8, 8]],
])('batches that time out %s', async (_, hanging, expected) => {
  const sizes = await sizesWith({ splitAfter: 300 }, call => hanging.includes(call) && forever());

  expect(sizes.slice(0, 4)).toEqual(expected);
});
