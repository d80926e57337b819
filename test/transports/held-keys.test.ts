import { describe, expect, test } from '@jest/globals';
import { replay, times, unprocessed } from './simulation/scripts.ts';
import { brokerKinds, type Sent } from './simulation/setup.ts';
import { World } from './simulation/world.ts';

describe.each(brokerKinds)('on a %s broker', broker => {
  const setup = { broker, replicas: 2, partitions: 2, maxFailures: 0 };

  test.each(['failing', 'unreadable'] as const)('later messages wait for a %s one, and follow its replay', defect =>
    new World(setup).run(async world => {
      const all = await sendHeld(world, defect);
      const other = world.send({ key: 'b' });
      await world.deploy();
      await world.time.sleep(20_000);
      expect(world.rules.effects).toEqual([other]);

      world.fix();
      world.replay();
      all.push(world.send({ key: 'a' }));
      await world.until('the key drains', () => unprocessed(world, all), 15_000);
      expect(world.rules.effects).toEqual([other, ...all]);
    }),
  );

  test('a discard of all dead letters erases only the holder, and the waiting messages run in order', () =>
    new World(setup).run(async world => {
      const [, ...waiting] = await sendHeld(world, 'failing');
      for (const sent of world.messages.toReversed()) world.discard(sent);
      await world.until('the key drains', () => unprocessed(world, waiting), 15_000);

      expect(world.rules.effects).toEqual(waiting);
    }));

  test("the handler's own `PermanentError` frees the key", () =>
    new World(setup).run(async world => {
      const [, ...later] = await sendHeld(world, 'rejected');

      expect(world.rules.effects).toEqual(later);
    }));
});

test.each([
  { title: 'holds the key in its turn', defect: 'failing', effects: ['m0'] },
  { title: 'frees the key with a `PermanentError`', defect: 'rejected', effects: ['m0', 'm2'] },
] as const)('a waiting message that fails $title', ({ defect, effects }) =>
  new World({ maxFailures: 0 }).run(async world => {
    for (const traits of [{ setbacks: ['fail' as const] }, { defect }, {}]) world.send({ key: 'a', ...traits });
    await world.until('all are stored', () => world.broker.unfinished());
    world.replay();
    await world.time.sleep(20_000);

    expect(world.rules.effects.map(({ id }) => id)).toEqual(effects);
  }),
);

test('a failure holds its key although its process crashes before storing it', () =>
  new World({ maxFailures: 0 }).run(async world => {
    await world.time.sleep(1000);
    world.failToStore(Infinity);
    const all = [{ setbacks: ['fail' as const] }, {}].map(traits => world.send({ key: 'a', ...traits }));
    await world.time.sleep(1000);
    world.replicas[0]!.crash();
    world.failToStore(0);
    await world.until('all are stored', () => world.broker.unfinished());
    await world.time.sleep(10_000);

    expect(unprocessed(world, all)).toEqual(all);
  }));

test('a live message waits in memory for the replay before it, and in the database after 30 s', () =>
  new World({ maxFailures: 0 }).run(async world => {
    await replay(world, [{ key: 'a', defect: 'failing', defectAfterFix: 'snoozing' }]);
    const live = world.send({ key: 'a' });
    await world.time.sleep(25_000);
    expect([world.broker.unfinished(), world.database.lettersOf(live)]).toEqual([[live], []]);

    await world.time.sleep(10_000);
    expect(world.broker.unfinished()).toEqual([]);
    expect(world.database.lettersOf(live)).toMatchObject([{ state: 'queued' }]);
  }));

test('a batch leaves out the members whose key is held', () =>
  new World({ batchSize: 5, concurrency: 1, maxFailures: 0 }).run(async world => {
    await sendHeld(world, 'failing');
    const others = ['b', 'c', 'a', 'd'].map(key => world.send({ key })).filter(({ key }) => key !== 'a');
    await world.until('all are answered', () => world.broker.unfinished());

    expect(world.rules.effects).toEqual(others);
  }));

/** Sends a defective message and three more of its key, and waits until the broker has none of them. */
async function sendHeld(world: World, defect: Sent['defect']): Promise<Sent[]> {
  const all = [{ defect }, ...times(3, {})].map(traits => world.send({ key: 'a', ...traits }));
  await world.until('the broker is relieved of a held key', () => world.broker.unfinished());
  return all;
}
