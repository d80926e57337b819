import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineMessage, messageBatchHandler, messageHandler, routeMessages, type Message } from '../../src/index.ts';
import { openTelemetry } from '../../src/opentelemetry/index.ts';
import { kafka, type HandleMessage, type KafkaOptions, type KafkaRecord } from '../../src/transports/kafka/index.ts';
import { activeBaggage, inBaggage } from '../opentelemetry/support/baggage.ts';
import { placeOf, Recording } from '../opentelemetry/support/recording.ts';
import { spawnNode } from '../support/child.ts';
import { dbNameOf, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { documentRecord } from './support/kafka-peer.ts';
import { useKafka } from './support/service.ts';

const schema = z.object({ orderId: z.number() });
const placed = defineMessage({ name: 'order.placed', schema, key: ({ orderId }) => `order:${orderId}` });
const paid = defineMessage({ name: 'order.paid', schema, key: ({ orderId }) => `order:${orderId}` });

describeWithKafka('what Kafka shares with the other brokers', () => {
  const setting = useKafka();
  let recording: Recording;

  beforeAll(() => void (recording = new Recording()));
  afterAll(() => recording.end());

  test("a router passes typed messages to single and batch handlers, in their key's order", async () => {
    const service = await setting.service();
    const orderIds = [1, 2, 3, 4, 5, 6];
    const records = [placed, paid].flatMap(({ name }) =>
      orderIds.map(orderId => documentRecord(`${name}:${orderId}`, `order:${orderId}`, { orderId }, name)),
    );
    await service.sendRecords([...records, documentRecord('invalid', null, { orderId: '7' }, paid.name)]);
    const batches: number[][] = [];
    const paidOrders: Array<[orderId: number, wasPlaced: boolean]> = [];

    await service.consume(
      routeMessages([
        messageBatchHandler(placed, { size: 50 }, (_, all) => void batches.push(all.map(m => m.payload.orderId))),
        messageHandler(paid, (_, { payload: { orderId } }) => {
          paidOrders.push([orderId, batches.flat().includes(orderId)]);
        }),
      ]),
    );

    await service.untilNoLag();
    expect(batches.flat().sort()).toEqual(orderIds);
    expect(batches.length).toBeLessThan(orderIds.length);
    expect(paidOrders.sort()).toEqual(orderIds.map(orderId => [orderId, true]));
    expect(await service.listed()).toMatchObject([{ id: 'invalid' }]);
  });

  test('a message keeps its trace and baggage from the outbox to the handler, through `write` and `read`', async () => {
    const write: KafkaOptions['write'] = ({ name, content }) => ({ body: content, headers: { type: name } });
    const service = await setting.service(1, { telemetry: openTelemetry() });
    const message = placed.create({ orderId: 1 });
    const seen: unknown[] = [];
    const read = ({ headers, value }: KafkaRecord): Message => ({
      id: String(headers['message-id']),
      name: String(headers.type),
      version: '1',
      content: String(value),
    });
    const handle = messageHandler(placed, (_, { id, payload }) => void seen.push(id, payload, activeBaggage()));
    await service.consume(handle, { read });
    const relay = service.jobs.relay({ transport: kafka({ connection: setting.cluster.connection, write }) });
    await relay.start();

    await inBaggage({ tenant: 'acme' }, () =>
      recording.request('checkout', () =>
        service.jobs.unitOfWork.execute(async ({ outbox }) => void outbox.add(message, { destination: service.name })),
      ),
    );

    await until(() => recording.named(`process ${service.name}`).length > 0).finally(() => relay.stop());
    expect(seen).toEqual([message.id, { orderId: 1 }, { tenant: 'acme' }]);
    const span = recording.one(`process ${service.name}`);
    expect(placeOf(span)).toEqual({ parent: undefined, links: [recording.one('checkout').spanContext().spanId] });
    expect(span.attributes).toMatchObject({
      'messaging.destination.name': service.name,
      'messaging.message.id': message.id,
    });
  });

  test('`requestContext` and telemetry see only the real message of a replayed unreadable record', async () => {
    const selected: unknown[] = [];
    const service = await setting.service(1, {
      telemetry: openTelemetry(),
      unitOfWork: {
        requestContext({ em, message }, next) {
          selected.push(message?.id);
          em.setFilterParams('tenant', { tenant: Reflect.get(message!, 'tenant') });
          return next();
        },
      },
    });
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    await service.sendRecords([{ key: 'key', value: 'm-1', headers: { tenant: 'acme', traceparent } }]);
    const tenants: unknown[] = [];
    const handle: HandleMessage<TestOrm['em']> = async ({ em }) => void tenants.push(em.getFilterParams('tenant'));
    const broken = await service.consume(handle);
    await service.untilNoLag();
    await broken.stop();

    await service.replayAll();
    const fixed = await service.consume(handle, {
      read: ({ value, headers }) => {
        return { id: String(value), name: 'event', version: '1', content: '{}', tenant: String(headers.tenant) };
      },
    });
    await until(() => tenants.length > 0);
    await fixed.stop();

    expect([selected, tenants]).toEqual([['m-1'], [{ tenant: 'acme' }]]);
    const span = recording.one(`process ${service.name}`);
    expect([span.attributes['messaging.message.id'], placeOf(span).links]).toEqual(['m-1', ['b7ad6b7169203331']]);
    expect(await service.listed()).toEqual([]);
  });

  test('`stopOnSignals()` lets the running callback commit, and the process leaves its group and ends', async () => {
    const service = await setting.service();
    await service.sendRecords([documentRecord('running', 'key')]);
    const args = [dbNameOf(setting.orm), setting.cluster.brokers.join(), service.name];
    const child = spawnNode('test/kafka/programs/stop-on-signals.ts', args);
    await child.line('running running');

    const exited = child.kill('SIGTERM');
    // A stopping consumer leaves its group after 3 s, even if a callback still runs.
    await service.untilGroup('Empty 0').finally(() => child.process.stdin!.write('\n'));

    expect([await exited, child.stderr()]).toEqual([{ code: 143, signal: null }, '']);
    const message = { id: 'running', name: 'event', version: '1', content: '{}' };
    const again = await service.jobs.unitOfWork.consume(message, service.name, async () => {});
    expect(again.outcome).toBe('already_processed');
  });
});
