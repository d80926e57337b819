import { expect, test } from '@jest/globals';
import type { Sent } from './simulation/setup.ts';
import { World } from './simulation/world.ts';

test.each([
  { broker: 'delaying', key: null, whileWaiting: ['requeue'], inAll: ['requeue', 'ack'] },
  { broker: 'redelivering', key: null, whileWaiting: [], inAll: ['requeue', 'ack'] },
  { broker: 'partitioned', key: null, whileWaiting: [], inAll: ['ack'] },
  { broker: 'delaying', key: 'a', whileWaiting: [], inAll: ['ack'] },
  { broker: 'redelivering', key: 'a', whileWaiting: [], inAll: ['ack'] },
] as const)('a $broker broker gets $inAll for a failed message with key $key', ({ broker, key, whileWaiting, inAll }) =>
  new World({ broker, hasKeys: key !== null }).run(async world => {
    const { answers } = world.rules.fateOf(world.send({ key, setbacks: ['fail'] }));
    await world.time.sleep(1500);
    expect(answers).toEqual(whileWaiting);

    await world.time.sleep(3000);
    expect(answers).toEqual(inAll);
  }),
);

test('a message without a key is left to the broker once its delivery is lost', () =>
  new World().run(async world => {
    const sent = world.send({ setbacks: ['slow'], defect: 'snoozing' });
    await world.time.sleep(1000);
    world.setBroker('down');
    await world.time.sleep(30_000);
    world.fix();
    await world.time.sleep(60_000);

    expect(world.rules.fateOf(sent).hasEffect).toBe(false);
  }));

test.each<{ title: string; traits: Partial<Sent> }>([
  { title: 'keeps failing with one error', traits: { setbacks: ['fail', 'fail', 'fail'] } },
  { title: 'the database keeps refusing', traits: { defect: 'refused' } },
])('a message that $title is logged once', ({ traits }) =>
  new World().run(async world => {
    const { id } = world.send(traits);
    await world.time.sleep(60_000);

    expect(world.logged('message_not_handled')).toMatchObject([{ messageId: id }]);
  }),
);

test('a callback that loses its lease is logged, and its message is retried', () =>
  new World().run(async world => {
    const sent = world.send({ defect: 'hanging' });
    await world.time.sleep(1000);
    world.setDatabase('down');
    await world.time.sleep(70_000);
    world.setDatabase('up');
    world.fix();
    await world.time.sleep(10_000);

    // The first entry is the outage's.
    expect(world.logged('message_not_handled')).toMatchObject([{ messageId: undefined }, { messageId: sent.id }]);
    expect(world.rules.fateOf(sent).answers).toEqual(['ack']);
  }));

test('a stop during a test write reports no outage', () =>
  new World().run(async world => {
    await world.time.sleep(1000);
    world.addedLatencyMs = 50;
    void world.broker.linkOf(world.replicas[0]!)!.intake.checkInbox();
    await world.deploy();

    expect(world.logged('message_not_handled')).toEqual([]);
  }));
