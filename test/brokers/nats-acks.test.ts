// Answers deliveries by hand, and counts what the client has sent before any timer can fire.
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { jetstreamManager, type JetStreamManager, type JsMsg } from '@nats-io/jetstream';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { openJetStream } from '../../src/transports/nats/connection.ts';
import { openDurable } from '../../src/transports/nats/consumer.ts';
import type { Answer, Deliveries, DeliveryHandle, Intake } from '../../src/transports/source.ts';
import { describeWith } from '../support/describe-with.ts';
import { until } from '../support/until.ts';
import { NatsServer } from './support/nats-server.ts';

const programs = NatsServer.find();
const ack: Answer = { kind: 'ack' };

describeWith('nats-server', programs !== null)("a NATS consumer's acknowledgements", () => {
  let server: NatsServer;
  let admin: NatsConnection;
  let manager: JetStreamManager;
  let deliveries: Deliveries;

  beforeAll(async () => {
    server = await NatsServer.start(programs!);
    admin = await connect({ servers: server.url });
    manager = await jetstreamManager(admin);
  });
  afterEach(async () => {
    await deliveries.close();
    await manager.streams.delete('events');
  });
  afterAll(async () => {
    await admin.close();
    await server.stop();
  });

  const untilPending = (count: number) =>
    until(async () => (await manager.consumers.info('events', 'billing')).num_ack_pending === count);

  /** Receives `count` messages. The returned function answers the next, and returns how many answers that has sent. */
  async function receive(count: number, limit = 1000): Promise<(answer: Answer) => number> {
    await manager.streams.add({ name: 'events', subjects: ['order'] });
    await manager.consumers.add('events', { durable_name: 'billing', ack_policy: 'explicit', max_ack_pending: limit });
    for (let sent = 0; sent < count; sent++) await manager.jetstream().publish('order');

    const handles: DeliveryHandle[] = [];
    const intake: Partial<Intake<JsMsg>> = {
      freeCapacity: () => count - handles.length,
      take: (_, handle) => void handles.push(handle),
      isIdle: () => false,
      onChange() {},
      checkLimit() {},
      setFull() {},
      setBlocked() {},
    };
    const open = await openJetStream({ connection: { servers: server.url } }, new AbortController().signal);
    deliveries = await openDurable(open, 'events', 'billing', intake as Intake<JsMsg>);
    await until(() => handles.length === count);
    const unanswered = [...handles];

    return answer => {
      const before = open.client.stats().outMsgs;
      unanswered.shift()!.answer(answer);
      return open.client.stats().outMsgs - before;
    };
  }

  test.each([
    ["don't wait for a lone message", 1, 1000, [1]],
    ['are sent together with that of the last unanswered message', 3, 1000, [0, 0, 3]],
    ['also wait without a `max_ack_pending`', 2, -1, [0, 2]],
    ["don't wait near `max_ack_pending`", 4, 4, [1, 1, 0, 2]],
  ])('%s', async (_, count, limit, expected) => {
    const answer = await receive(count, limit);

    expect(expected.map(() => answer(ack))).toEqual(expected);
    await untilPending(0);
  });

  test('are sent although another message stays unanswered', async () => {
    const answer = await receive(3);

    for (const pending of [2, 1]) {
      answer(ack);
      await untilPending(pending);
    }
  });

  test.each<Answer>([{ kind: 'requeue', afterMs: 0 }, { kind: 'reject' }])("aren't overtaken by %j", async other => {
    const answer = await receive(3);

    expect([answer(ack), answer(other)]).toEqual([0, 2]);
  });

  test('are sent when a stop begins, and no longer wait during it', async () => {
    const answer = await receive(3);
    answer(ack);

    const ended = deliveries.end();
    expect(answer(ack)).toBe(1);
    await ended;
    await deliveries.requeueAndClose([]);

    await untilPending(1);
  });
});
