import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Jobs } from '../../src/jobs.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { aMessage, entities, handled, handleOrder, nothingStored, receiptOf, stored, type Em } from './world.ts';

forEachDriver(driver => {
  let orm: TestOrm;
  let child: Child;

  beforeEach(async () => {
    orm = await createOrm(driver, entities, { file: true });
  });

  afterEach(async () => {
    await child.kill();
    await dropOrm(orm);
  });

  const unitOfWorkIn = (ms: number) =>
    new Jobs<Em>({ orm, clock: { now: () => (Date.now() + ms) * 1000 }, unitOfWork: { busyWait: 0 } }).unitOfWork;
  const consumeIn = async (ms: number) => (await unitOfWorkIn(ms).consume(aMessage(), 'billing', handleOrder)).outcome;

  test.each(['between acquiring and work', 'inside of work', 'before the commit'])(
    'a process killed %s leaves nothing but the receipt, and the redelivery has each effect once',
    async barrier => {
      child = spawnNode('test/unit-of-work/crash-child.ts', [driver, dbNameOf(orm), barrier]);
      await child.line('at the barrier');
      await child.kill();

      expect(await stored({ orm })).toEqual({ ...nothingStored, inbox: ['m-1/billing: processing'] });
      expect(await consumeIn(0)).toBe('busy');
      expect(await consumeIn(61_000)).toBe('processed');
      expect(await consumeIn(61_000)).toBe('already_processed');
      expect(await stored({ orm })).toEqual(handled);
    },
  );

  test.each([
    { maxFailures: 0, poison: ['poison-1', 'poison-2'], crashes: 3, failures: 2 },
    { maxFailures: 2, poison: ['poison-1'], crashes: 3, failures: 3 },
  ])(
    'messages that kill their process are dead-lettered, and their neighbours are not (maxFailures: $maxFailures)',
    async ({ maxFailures, poison, crashes, failures }) => {
      const neighbours = ['a', 'b', 'c'];
      const exits: Array<string | number | null> = [];

      for (let run = 0; run <= crashes; run++) {
        const args = [driver, dbNameOf(orm), run, maxFailures, ...poison, ...neighbours].map(String);
        child = spawnNode('test/unit-of-work/poison-child.ts', args);
        const { signal, code } = await child.exited;
        exits.push(signal ?? code);
      }

      expect(exits).toEqual([...Array<string>(crashes).fill('SIGKILL'), 0]);
      expect((await stored({ orm })).payments).toEqual(neighbours);
      for (const id of neighbours) {
        expect(await receiptOf({ orm }, id)).toMatchObject({ state: 'processed' });
      }
      for (const id of poison) {
        expect(await receiptOf({ orm }, id)).toMatchObject({ state: 'dead_lettered', failureCount: failures });
      }
    },
    120_000,
  );

  test('a process killed between commit and acknowledgement has stored everything, and the redelivery adds nothing', async () => {
    child = spawnNode('test/unit-of-work/crash-child.ts', [driver, dbNameOf(orm), 'after the commit']);
    await child.line('at the barrier');
    await child.kill();

    expect(await stored({ orm })).toEqual(handled);
    expect(await consumeIn(0)).toBe('already_processed');
    expect(await stored({ orm })).toEqual(handled);
  });
});
