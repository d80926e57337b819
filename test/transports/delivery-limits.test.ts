import { expect, test } from '@jest/globals';
import { sql } from '../../src/adapter/sql/statement.ts';
import { query, tables } from './simulation/database.ts';
import { unprocessed } from './simulation/scripts.ts';
import type { Sent } from './simulation/setup.ts';
import { World } from './simulation/world.ts';

const expected = { isListed: 1, letters: 1 };
/** It runs from the database. No discard may erase it, so it isn't listed. */
const storedAsWaiting = { isListed: 0, letters: 1 };

test('a message that fails on its only delivery is listed and logged', () =>
  new World({ broker: 'delaying', deliveryLimit: 1 }).run(async world => {
    const sent = world.send({ setbacks: ['fail'] });
    await world.time.sleep(5000);

    expect(keptOf(world, sent)).toEqual(expected);
    expect(world.logged('message_near_delivery_limit')).toMatchObject([{ messageId: sent.id }]);
  }));

test('a message that succeeds on its last delivery is no longer listed', () =>
  new World({ broker: 'delaying', deliveryLimit: 2 }).run(async world => {
    const sent = world.send({ setbacks: ['fail'] });
    await world.time.sleep(5000);

    expect(keptOf(world, sent)).toEqual({ isListed: 0, letters: 0 });
  }));

test('a stop lists a last delivery that was on its way', () =>
  new World({ broker: 'delaying', deliveryLimit: 1 }).run(async world => {
    await world.time.sleep(1000);
    world.replicas[0]!.stop();
    await world.time.sleep(1);
    const sent = world.send();
    await world.time.sleep(5000);

    expect(keptOf(world, sent)).toEqual(expected);
  }));

test('a stop stores the waiting last deliveries while a handler still runs', () =>
  new World({ broker: 'delaying', deliveryLimit: 1 }).run(async world => {
    world.send({ key: 'a', defect: 'hanging' });
    const waiting = world.send({ key: 'a' });
    await world.time.sleep(1000);
    world.replicas[0]!.stop();
    await world.time.sleep(1000);

    expect(keptOf(world, waiting)).toEqual(storedAsWaiting);
  }));

test("a stop lists a waiting last delivery that can't be stored", () =>
  new World({ broker: 'delaying', deliveryLimit: 1 }).run(async world => {
    world.send({ key: 'a', defect: 'snoozing' });
    const waiting = world.send({ key: 'a', defect: 'unstorable' });
    await world.time.sleep(1000);
    await world.deploy();

    expect(keptOf(world, waiting)).toEqual({ isListed: 1, letters: 0 });
  }));

test('a failed last delivery is not returned while its listing fails', () =>
  new World({ broker: 'delaying', deliveryLimit: 1 }).run(async world => {
    world.onStatement = text => {
      if (text.includes('receipt.finished_at') && world.time.now < 1500) throw new Error('The disk is full.');
    };
    const sent = world.send({ setbacks: ['fail', 'fail'] });
    await world.time.sleep(10_000);

    expect(keptOf(world, sent)).toEqual(expected);
  }));

test('a stop repeats a listing that has just failed', () =>
  new World({ broker: 'delaying', deliveryLimit: 2 }).run(async world => {
    const waiting = await redeliverInOutage(world);
    world.setDatabase('up');
    await world.deploy();

    expect(keptOf(world, waiting)).toEqual(storedAsWaiting);
  }));

test('a waiting last delivery that arrived during an outage is stored after it', () =>
  new World({ broker: 'delaying', deliveryLimit: 2 }).run(async world => {
    const waiting = await redeliverInOutage(world);
    world.setDatabase('up');
    await world.time.sleep(11_000);

    expect(keptOf(world, waiting)).toEqual(storedAsWaiting);
  }));

test('a stop stores an unreadable last delivery that waits for a slot', () =>
  new World({ broker: 'delaying', deliveryLimit: 1, concurrency: 1 }).run(async world => {
    world.send({ setbacks: ['slow'] });
    const unreadable = world.send({ defect: 'unreadable' });
    await world.time.sleep(1000);
    await world.deploy();

    expect(world.database.lettersOf(unreadable)).toMatchObject([
      { id: expect.stringMatching(/^unreadable:/), state: 'stored' },
    ]);
  }));

test('a last delivery that snoozes stays in the process, also without its connection', () =>
  new World({ broker: 'delaying', deliveryLimit: 1 }).run(async world => {
    const sent = world.send({ defect: 'snoozing' });
    await world.time.sleep(1000);
    world.breakConnection(world.replicas[0]!);
    await world.time.sleep(60_000);
    world.fix();
    await world.time.sleep(60_000);

    expect(world.rules.fateOf(sent).hasEffect).toBe(true);
  }));

test.each(['down', 'silent'] as const)(
  "a stop names the last deliveries that it can't list while the database is %s",
  reach =>
    new World({ broker: 'delaying', deliveryLimit: 2 }).run(async world => {
      await redeliverInOutage(world);
      world.setDatabase(reach);
      await world.deploy();
      world.setDatabase('up');

      expect(world.logged('stop_incomplete').at(-1)).toMatchObject({ level: 'error', messageIds: ['m0', 'm1'] });
    }),
);

test('a failed last delivery is not returned until it is stored', () =>
  new World({ broker: 'delaying', deliveryLimit: 2 }).run(async world => {
    await world.time.sleep(1000);
    world.failToStore(2);
    const sent = world.send({ setbacks: ['fail', 'fail'] });
    await world.time.sleep(10_000);

    expect(keptOf(world, sent)).toEqual({ isListed: 1, letters: 1 });
  }));

test('a stuck key moves to the database before its queue drops it, and keeps its order', () =>
  new World({ deliveryLimit: 7, holdLimitMs: 20_000 }).run(async world => {
    const all = [world.send({ key: 'a', defect: 'snoozing' }), world.send({ key: 'a' })];
    await world.until('the queue is empty', () => world.broker.unfinished());
    expect(all.map(sent => keptOf(world, sent))).toEqual([storedAsWaiting, storedAsWaiting]);

    all.push(world.send({ key: 'a' }));
    world.fix();
    await world.time.sleep(40_000);
    expect(world.rules.effects).toEqual(all);
  }));

test.each([
  ['redelivering', 'a'],
  ['redelivering', null],
  ['delaying', 'a'],
] as const)('restarts that never reach a message of a %s queue with the key %s make no dead letter', (broker, key) =>
  new World({ broker, deliveryLimit: 8, concurrency: 1 }).run(async world => {
    const before = Array.from({ length: 12 }, () => world.send({ key: 'a', setbacks: ['slow'] }));
    const last = world.send({ key });
    for (let restarts = 0; restarts < 10; restarts++) {
      await world.time.sleep(5000);
      await world.deploy();
      expect(keptOf(world, last).isListed ?? 0).toBe(0);
    }
    await world.time.sleep(600_000);

    expect(world.logged('message_near_delivery_limit')).not.toEqual([]);
    expect(world.rules.effects.filter(sent => sent.key !== null)).toEqual(key ? [...before, last] : before);
    expect(world.rules.fateOf(last).hasEffect).toBe(true);
  }),
);

test('each message is acknowledged as soon as it has moved, so that crashes leave ever fewer to store', () =>
  new World({ deliveryLimit: 6 }).run(async world => {
    world.addedLatencyMs = 10;
    const all = Array.from({ length: 200 }, () => world.send({ key: 'a' }));
    while (world.database.lettersOf(all[20]!).length === 0) await world.time.sleep(100);
    expect(world.database.lettersOf(all.at(-1)!)).toEqual([]);
    expect(world.rules.fateOf(all[0]!).answers).toEqual(['ack']);

    for (let crashes = 0; crashes < 5 && world.broker.unfinished().length > 0; crashes++) {
      const replica = world.replicas[0]!;
      while (replica.log.of('message_near_delivery_limit').length === 0) await world.time.sleep(100);
      await world.time.sleep(6000);
      replica.crash();
      while (world.replicas[0] === replica) await world.time.sleep(100);
    }

    expect(world.broker.unfinished()).toEqual([]);
    await world.until('all are processed', () => unprocessed(world, all));
    expect(world.rules.effects).toEqual(all);
  }));

test('a move that an outage has interrupted sends few statements for each message', () =>
  new World({ deliveryLimit: 6 }).run(async world => {
    const all = Array.from({ length: 200 }, () => world.send({ key: 'a' }));
    while (world.logged('message_near_delivery_limit').length < all.length) await world.time.sleep(10);
    world.setDatabase('down');
    await world.time.sleep(3000);
    world.setDatabase('up');
    let writes = 0;
    world.onStatement = text => void (text.includes('set finished_at = null, next_attempt_at = case') && writes++);
    await world.until('all are processed', () => unprocessed(world, all));

    expect(writes).toBeGreaterThan(100);
    expect(writes).toBeLessThanOrEqual(all.length);
  }));

test('a moved message that snoozes for long is claimed rarely', () =>
  new World({ deliveryLimit: 7 }).run(async world => {
    const sent = world.send({ key: 'a', defect: 'snoozing' });
    await world.time.sleep(1000);
    query(sql`update ${tables.inbox} set next_attempt_at = next_attempt_at + 36000000000`);
    world.fix();
    await world.deploy();
    await world.time.sleep(60_000);
    let claims = 0;
    world.onStatement = text => void (text.includes(`state = 'running', due_at`) && claims++);
    await world.time.sleep(4_000_000);

    expect([claims, keptOf(world, sent)]).toEqual([1, storedAsWaiting]);
  }));

test('a snooze keeps its length when its message moves to the database', () =>
  new World({ deliveryLimit: 7 }).run(async world => {
    const sent = world.send({ key: 'a', defect: 'snoozing' });
    await world.time.sleep(1000);
    world.fix();
    await world.deploy();
    await world.time.sleep(20_000);
    expect([keptOf(world, sent), world.rules.effects]).toEqual([storedAsWaiting, []]);

    await world.time.sleep(20_000);
    expect(world.rules.effects).toEqual([sent]);
  }));

/** Returns a message that waits for its key on its second delivery, while the database is down. */
async function redeliverInOutage(world: World): Promise<Sent> {
  world.send({ key: 'a', defect: 'snoozing' });
  const waiting = world.send({ key: 'a' });
  await world.time.sleep(1000);
  await world.deploy();
  // Only a replica that has the lease receives.
  while (world.rules.fateOf(waiting).holders.size < 2) await world.time.sleep(1);
  world.setDatabase('down');
  await world.time.sleep(10_000);
  return waiting;
}

function keptOf({ database }: World, sent: Sent) {
  return { isListed: database.receiptOf(sent)?.isListed, letters: database.lettersOf(sent).length };
}
