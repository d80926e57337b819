import { describe, expect, test } from '@jest/globals';
import type { Replica } from './simulation/replica.ts';
import { replay, unprocessed } from './simulation/scripts.ts';
import { brokerKinds, type Sent } from './simulation/setup.ts';
import { World } from './simulation/world.ts';

const faults: Record<string, (world: World, receiver: Replica) => void> = {
  stops: (_, receiver) => receiver.stop(),
  crashes: (_, receiver) => receiver.crash(),
  'loses its connection': (world, receiver) => world.breakConnection(receiver),
  'loses the database': (world, receiver) => {
    world.setDatabase('silent', [receiver]);
    world.time.after(70_000, () => world.setDatabase('up'));
  },
};

describe.each(brokerKinds)('on a %s broker', broker => {
  test.each(Object.keys(faults))('a key keeps its order when its receiver %s', fault =>
    new World({ broker, replicas: 3 }).run(async world => {
      await world.time.sleep(2000);
      const all = [world.send({ key: 'a', setbacks: ['slow'] }), world.send({ key: 'a' })];
      faults[fault]!(world, await runnerOf(world, all[0]!));
      for (let left = 20; left > 0; left--) {
        all.push(world.send({ key: 'a' }));
        await world.time.sleep(3000);
      }
      await world.until('all are processed', () => unprocessed(world, all), 60_000);

      expect(world.rules.effects).toEqual(all);
    }),
  );

  test('only the replica that receives a key runs its replays', () =>
    new World({ broker, replicas: 3 }).run(async world => {
      await world.time.sleep(2000);
      const receiver = await runnerOf(world, world.send({ key: 'a', setbacks: ['slow'] }));

      for (let left = 6; left > 0; left--) {
        const [letter] = await replay(world, [{ key: 'a' }]);
        letter!.setbacks.push('slow');
        expect((await runnerOf(world, letter!)).name).toBe(receiver.name);
        await world.time.sleep(25_000 + world.random.integer(0, 5000));
      }
    }));
});

describe.each(['redelivering', 'delaying'] as const)('on a %s broker', broker => {
  test.each([
    { hasKeys: true, receivers: 1 },
    { hasKeys: false, receivers: 3 },
  ])('$receivers of 3 replicas receive with `hasKeys: $hasKeys`', ({ hasKeys, receivers }) =>
    new World({ broker, hasKeys, replicas: 3, concurrency: 1 }).run(async world => {
      for (let round = 0; round < 5; round++) {
        await world.time.sleep(8000);
        for (let left = 20; left > 0; left--) world.send();
        await world.until('all are processed', () => world.broker.unfinished());
        const holders = world.messages.slice(-20).flatMap(sent => [...world.rules.fateOf(sent).holders.keys()]);

        expect(new Set(holders).size).toBe(receivers);
        await world.deploy();
      }
    }),
  );

  test('a standby takes over within seconds of a stop', () =>
    new World({ broker, replicas: 2 }).run(async world => {
      (await runnerOf(world, world.send({ key: 'a', setbacks: ['slow'] }))).stop();
      await world.until('the receiver finishes', () => world.broker.unfinished());
      const sent = world.send({ key: 'a' });

      await expect(
        world.until('the standby receives', () => unprocessed(world, [sent]), 5000),
      ).resolves.toBeUndefined();
    }));
});

test('a NATS receiver that loses its database during a handover runs nothing out of order afterwards', () =>
  new World({ broker: 'delaying', replicas: 2 }).run(async world => {
    const all = [world.send({ key: 'a', defect: 'snoozing' })];
    const first = await runnerOf(world, all[0]!);
    const second = world.replicas.find(replica => replica !== first)!;
    await world.time.sleep(1000);
    world.breakConnection(first);
    first.stop();
    await world.time.sleep(200);
    // The successor holds this one back, because the server redelivers the first only after `ack_wait`.
    all.push(world.send({ key: 'a' }));
    await world.time.sleep(4000);
    world.setDatabase('silent', [second]);
    await world.time.sleep(70_000);
    world.setDatabase('up');
    await world.time.sleep(10_000);
    world.fix();
    await world.until('all are processed', () => unprocessed(world, all), 300_000);

    expect(world.rules.effects).toEqual(all);
  }));

async function runnerOf(world: World, sent: Sent): Promise<Replica> {
  const find = () => world.rules.running().find(({ members }) => members.includes(sent));
  while (find() === undefined) await world.time.sleep(100);

  return find()!.process as Replica;
}
