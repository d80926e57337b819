import { describe, expect, test } from '@jest/globals';
import { sql } from '../../src/adapter/sql/statement.ts';
import { query, tables } from './simulation/database.ts';
import { replay, times, unprocessed } from './simulation/scripts.ts';
import { brokerKinds, type Sent } from './simulation/setup.ts';
import { World } from './simulation/world.ts';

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

test('a key drains beside a backlog of live messages that fills the prefetch', () =>
  new World({ concurrency: 4 }).run(async world => {
    const letters = await replay(world, times(10, { key: 'a' }));
    for (let left = 200; left > 0; left--) world.send({ setbacks: ['slow'] });
    await world.time.sleep(600_000);

    expect(unprocessed(world, letters)).toEqual([]);
  }));

describe("the order of a key's replays", () => {
  test.each(brokerKinds)('survives a takeover from a replica that still holds the messages (%s)', broker =>
    new World({ broker, replicas: 2, concurrency: 1 }).run(async world => {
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

async function expectReplaysInOrder(world: World, letters: readonly Sent[]): Promise<void> {
  await world.until('dead letters are stored', () => world.broker.unfinished());
  world.fix();
  world.replay();
  await world.until('all are replayed', () => unprocessed(world, letters));

  expect(world.rules.effects.filter(sent => letters.includes(sent))).toEqual(letters);
}
