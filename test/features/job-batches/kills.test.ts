import { expect, test } from '@jest/globals';
import { transactionalBatch } from '../../../src/index.ts';
import { spawnNode } from '../../support/child.ts';
import { dbNameOf } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';
import { forEachShop, numbers } from './support.ts';

forEachShop(
  (shop, driver) => {
    async function isKilled(mode: string): Promise<boolean> {
      const child = spawnNode('test/features/job-batches/worker.ts', [driver, dbNameOf(shop.world.orm), mode]);
      const { signal } = await child.exited;
      expect(child.stderr()).toBe('');

      return signal === 'SIGKILL';
    }

    test("a crash requeues a batch's jobs, which then run alone", async () => {
      await shop.submit(4, n => (n < 2 ? { metadata: { fault: 'kill' }, maxAttempts: 3 } : { maxAttempts: 3 }));
      expect(await isKilled('batches')).toBe(true);

      await shop.executor(transactionalBatch({}, shop.write), { lease: false }).runUntilIdle();

      expect(await shop.states(4)).toEqual(Array(4).fill('succeeded 2 0'));
      expect(await shop.effects()).toEqual([0, 1, 2, 3]);
      expect(shop.sizes).toEqual([1, 1, 1, 1]);
    });

    const seed = Number(process.env.SEED ?? 1);
    test.each(['singly', 'batches'])(
      `failures, cancels and kills leave the same rows: %s, seed ${seed}`,
      async mode => {
        const random = randomNumbers(seed);
        const faults = numbers(60).map(() => ['throw', 'cancel'][Math.floor(random() * 12)] ?? 'none');
        faults[Math.floor(random() * 20)] = 'kill';
        faults[40 + Math.floor(random() * 20)] = 'kill after commit';
        await shop.submit(60, n => ({ metadata: { fault: faults[n] }, onInterrupt: 'requeue', maxAttempts: 9 }));

        let kills = 0;
        while (await isKilled(mode)) kills++;

        const expected = faults.map(fault => ({ throw: 'failed', cancel: 'cancelled' })[fault] ?? 'succeeded');
        expect(kills).toBe(2);
        expect((await shop.states(60)).map(state => state.split(' ')[0])).toEqual(expected);
        expect(await shop.effects()).toEqual(numbers(60).filter(n => expected[n] === 'succeeded'));
      },
    );
  },
  { file: true },
);
