import { describe, expect, test } from '@jest/globals';
import { sql } from '../../src/adapter/sql/statement.ts';
import { SchemaMissingError } from '../../src/index.ts';
import { query, tables } from './simulation/database.ts';
import { replay, times, unprocessed } from './simulation/scripts.ts';
import { brokerKinds, type Sent } from './simulation/setup.ts';
import { World } from './simulation/world.ts';

describe('the notice', () => {
  test('delays ordered replays by 10 to 15 s, and not the others behind them', () =>
    new World().run(async world => {
      const letters = await replay(world, [...times(30, { key: 'a' }), {}]);
      await world.time.sleep(6000);
      expect(unprocessed(world, letters)).toEqual(letters.slice(0, 30));

      await world.time.sleep(3900);
      expect(unprocessed(world, letters)).toHaveLength(30);
      await world.time.sleep(6000);
      expect(unprocessed(world, letters)).not.toContain(letters[0]);
    }));

  test("isn't repeated for a retry that follows soon", () =>
    new World().run(async world => {
      const letters = await replay(world, [{ key: 'a' }]);
      letters[0]!.setbacks.push('fail');
      await world.time.sleep(22_000);

      expect(unprocessed(world, letters)).toEqual([]);
    }));

  test("isn't repeated, and no poll is awaited, while a key's replays alternate with another source", () =>
    new World().run(async world => {
      const letters = await replay(world, times(3, { key: 'a' }));
      query(sql`update ${tables.content} set source = 'other' where message_id = 'm1'`);
      await world.until('the first is replayed', () => unprocessed(world, letters.slice(0, 1)));
      await world.time.sleep(6000);
      query(sql`delete from ${tables.content} where message_id = 'm1'`);
      world.rules.fateOf(letters[1]!).isDiscarded = true;
      await world.time.sleep(1200);

      expect(unprocessed(world, letters)).toEqual([letters[1]]);
    }));

  test('starts no replay while the announcement is not renewed', () =>
    new World().run(async world => {
      const letters = await replay(world, [{ key: 'a' }, { key: 'a' }]);
      letters[0]!.setbacks.push('slow');
      await world.until('the replay starts', () => (world.rules.running().length > 0 ? [] : letters));
      world.onStatement = text => {
        if (text.includes('ordinal + 1')) throw new Error('The disk is full.');
      };
      await world.time.sleep(33_000);

      expect(unprocessed(world, letters)).toEqual([letters[1]]);
    }));

  test('is repeated if the announcement was deleted as expired', () =>
    new World({ concurrency: 1 }).run(async world => {
      const letters = await replay(world, [{ key: 'a' }, { key: 'b' }]);
      letters[0]!.setbacks.push('slow');
      await world.until('the replay starts', () => (world.rules.running().length > 0 ? [] : letters));
      await world.time.sleep(18_000);
      query(sql`delete from ${tables.content} where consumer = ''`);

      await world.time.sleep(15_000);
      expect(unprocessed(world, letters)).toEqual([letters[1]]);
      await world.time.sleep(15_000);
      expect(unprocessed(world, letters)).toEqual([]);
    }));
});

describe('a live message', () => {
  test('locks its key only while a replay can run', () =>
    new World({ replicas: 2 }).run(async world => {
      await world.time.sleep(200);
      expect(await isLocking(world)).toBe(false);
      const [letter] = await replay(world, [{ key: 'a' }]);
      letter!.setbacks.push('hang');

      for (const ms of [11_000, 100_000]) {
        await world.time.sleep(ms);
        expect(await isLocking(world)).toBe(true);
      }
    }));

  test.each([
    ['has ended', sql`ordered = ordered`],
    ['nobody claims', sql`source = 'retired'`],
    ['is retried in an hour', sql`due_at = due_at + 3600000000 where message_id = 'm0'`],
  ])('takes no lock for a replay that %s', (_, change) =>
    new World({ replicas: 2 }).run(async world => {
      await replay(world, times(3, { key: 'a' }));
      query(sql`update ${tables.content} set ${change}`);
      await world.time.sleep(26_000);

      expect(await isLocking(world)).toBe(false);
    }),
  );

  test('takes no lock after a deployment has ended the announcement', () =>
    new World().run(async world => {
      const [letter] = await replay(world, [{ key: 'a' }]);
      await world.time.sleep(6000);
      world.discard(letter!);
      await world.deploy();

      expect(await isLocking(world)).toBe(false);
    }));

  test('takes no lock once the announcement of a crashed process has expired', () =>
    new World({ replicas: 2 }).run(async world => {
      const [letter] = await replay(world, [{ key: 'a' }]);
      await world.time.sleep(6000);
      world.discard(letter!);
      for (const replica of world.replicas) replica.crash();
      await world.time.sleep(10_000);
      expect(await isLocking(world)).toBe(true);

      await world.time.sleep(90_000);
      expect(await isLocking(world)).toBe(false);
    }));

  test.each([
    ['locks its key while the poll fails', new Error('The disk is broken.'), true],
    ['takes no lock without the table', new SchemaMissingError({ missing: [tables.content.sql] }), false],
  ])('%s', (_, error, isLocked) =>
    new World().run(async world => {
      await world.time.sleep(1000);
      world.onStatement = text => {
        if (text.includes(tables.content.sql)) throw error;
      };
      await world.time.sleep(8000);

      expect(await isLocking(world)).toBe(isLocked);
    }),
  );

  test('counts no failure while its key is locked, and is reported after a lease', () =>
    new World({ broker: 'partitioned', maxFailures: 0 }).run(async world => {
      const letters = await replay(world, [{ key: 'a' }]);
      letters[0]!.setbacks.push('hang');
      await world.time.sleep(16_000);
      const live = world.send({ key: 'a' });
      await world.time.sleep(55_000);
      expect([world.logged('message_not_handled'), world.replicas[0]!.problems]).toEqual([[], []]);
      await world.time.sleep(40_000);
      expect(world.logged('message_not_handled')).toMatchObject([{ messageId: live.id }]);
      expect(world.replicas[0]!.problems).toEqual(['consumer_blocked']);

      await world.time.sleep(30_000);
      expect([unprocessed(world, [live]), world.replicas[0]!.problems]).toEqual([[], []]);
    }));

  test("doesn't start if its consumer stops while it waits for the lock", () =>
    new World({ broker: 'partitioned' }).run(async world => {
      const letters = await replay(world, [{ key: 'a' }]);
      letters[0]!.setbacks.push('slow');
      await world.until('the replay starts', () => (world.rules.running().length > 0 ? [] : letters));
      await world.time.sleep(world.rules.running()[0]!.startedAt + 24_000 - world.time.now);
      const live = world.send({ key: 'a' });
      await world.time.sleep(500);
      await world.deploy();

      expect(unprocessed(world, [...letters, live])).toEqual([live]);
    }));

  test.each([
    ['runs again if the polls fail for a part of its run', 15_000, 2],
    ['runs again if the polls fail until its end', 40_000, 2],
    ['runs once if it is slow while the polls find no announcement', 0, 1],
  ])('%s', (_, failingMs, runs) =>
    new World({ maxFailures: 0 }).run(async world => {
      const live = world.send({ key: 'a', setbacks: ['slow', 'slow', 'slow'] });
      await world.time.sleep(1000);
      world.onStatement = text => {
        if (text.includes('due_at >= 0') && world.time.now < failingMs) throw new Error('The pool is full.');
      };
      await world.until('it is processed', () => unprocessed(world, [live]));

      expect(3 - live.setbacks.length).toBe(runs);
      expect(world.rules.fateOf(live).wasLocked).toBe(runs > 1);
    }),
  );

  test.each([
    ['is rolled back, without a failure, if it outlasts the notice without a lock', 1000, ['m0', 'm1'], 1],
    ['commits if it ends during the notice', 18_000, ['m1', 'm0'], 0],
  ])('%s', (_, headStartMs, order, rollbacks) =>
    new World({ broker: 'partitioned', maxFailures: 0 }).run(async world => {
      world.send({ key: 'a', defect: 'rejected' });
      world.send({ key: 'a', setbacks: ['slow'] });
      await world.time.sleep(headStartMs);
      world.fix();
      world.replay();
      await world.time.sleep(30_000);

      expect(world.rules.effects.map(({ id }) => id)).toEqual(order);
      expect(world.logged('message_not_handled')).toHaveLength(rollbacks);
    }),
  );
});

test('replays get a fifth of the slots beside a backlog of live messages, and otherwise half', () =>
  new World({ concurrency: 10, poolSize: 40 }).run(async world => {
    const mostAtOnce = async (seconds: number) => {
      let most = 0;
      for (let left = seconds; left > 0; left--) {
        await world.time.sleep(1000);
        most = Math.max(most, world.rules.running().filter(({ isReplay }) => isReplay).length);
      }
      return most;
    };
    for (const letter of await replay(world, times(20, {}))) letter.setbacks.push('slow');
    for (let left = 60; left > 0; left--) world.send({ setbacks: ['slow'] });

    expect([await mostAtOnce(90), await mostAtOnce(150)]).toEqual([2, 5]);
  }));

describe("the order of a key's replays", () => {
  test.each(brokerKinds)('survives a takeover from a replica that still holds the messages (%s)', broker =>
    new World({ broker, replicas: 2, isExclusive: broker !== 'partitioned', concurrency: 1 }).run(async world => {
      await world.time.sleep(2000);
      world.send({ setbacks: ['slow'] });
      const letters = times(6, { key: 'a', defect: 'rejected' }).map(traits => world.send(traits));
      await world.time.sleep(1000);
      world.breakConnection(world.rules.running()[0]!.process as never);

      await expectReplaysInOrder(world, letters);
    }),
  );

  test('survives a stream that is created again', () =>
    new World({ broker: 'delaying' }).run(async world => {
      const letters = [];
      for (const count of [3, 2, 5]) {
        letters.push(...times(count, { key: 'a', defect: 'rejected' }).map(traits => world.send(traits)));
        await world.until('dead letters are stored', () => world.broker.unfinished());
        world.broker.restartPositions();
      }

      await expectReplaysInOrder(world, letters);
    }));

  test('is that of sending for a backlog in several partitions', () =>
    new World({ broker: 'partitioned', partitions: 3, replicas: 2 }).run(async world => {
      world.setBroker('down');
      const letters = [];
      for (let left = 40; left > 0; left--) {
        letters.push(world.send({ key: 'a', defect: 'rejected', partition: world.random.integer(0, 2) }));
        await world.time.sleep(1);
      }
      world.setBroker('up');

      await expectReplaysInOrder(world, letters);
    }));

  test('has an unreadable record in its place, also once that is stored as a message', () =>
    new World({ broker: 'partitioned' }).run(async world => {
      const rejectedAgain = { key: 'a', defect: 'unreadable', defectAfterFix: 'rejected' } as const;
      const letters = await replay(world, [rejectedAgain, rejectedAgain]);
      letters.push(world.send({ key: 'a', defect: 'rejected' }));
      await world.time.sleep(30_000);

      const rows = query(sql<{ id: string }>`select message_id as id from ${tables.content} order by ordinal`);
      expect(rows.map(({ id }) => id)).toEqual(letters.map(({ id }) => id));
    }));
});

/** Whether a live message of a key without replays takes the lock now. */
async function isLocking(world: World): Promise<boolean> {
  const sent = world.send({ key: 'live' });
  await world.until('a live message is processed', () => unprocessed(world, [sent]), 20_000);

  return world.rules.fateOf(sent).wasLocked;
}

async function expectReplaysInOrder(world: World, letters: readonly Sent[]): Promise<void> {
  await world.until('dead letters are stored', () => world.broker.unfinished());
  world.fix();
  world.replay();
  await world.until('all are replayed', () => unprocessed(world, letters));

  expect(world.rules.effects.filter(sent => letters.includes(sent))).toEqual(letters);
}
