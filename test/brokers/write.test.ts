import { inspect } from 'node:util';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import {
  defineJob,
  defineMessage,
  messageHandler,
  PermanentError,
  RetryAfterError,
  type Message,
  type OutgoingMessage,
} from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { nats, type NatsOptions } from '../../src/transports/nats/index.ts';
import { rabbitmq, type RunningConsumer } from '../../src/transports/rabbitmq/index.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { aMessage, ids, World } from '../relay/world.ts';
import { describeWith } from '../support/describe-with.ts';
import { dropOrm } from '../support/orm.ts';
import { NatsServer } from './support/nats-server.ts';
import { RabbitmqServer } from './support/rabbitmq-server.ts';
import { maxSize, NatsWire, RabbitmqWire, type Read, type Wire } from './support/wires.ts';

type Mistake = readonly [error: string, write: () => unknown];

const never = new AbortController().signal;
const secret = 'hunter2';
const rejected = () => Promise.reject(new Error('late'));
const fail = (thrown: unknown) => {
  throw thrown;
};
const reserved = (name: string): Mistake => [`'${name}', which is reserved`, () => ({ headers: { [name]: secret } })];
const refusal = (text: string) => expect.objectContaining({ message: expect.stringContaining(text) });

const mistakes: readonly Mistake[] = [
  ['`write` option threw TypeError: no format', () => fail(new TypeError('no format'))],
  ['`write` option threw a string', () => fail('a string')],
  ['`write` option threw', () => fail(undefined)],
  ['threw a getter', () => Object.defineProperty({}, 'body', { get: () => fail('a getter') })],
  ['be synchronous', async () => ({ body: '' })],
  ['be synchronous', rejected],
  ['be synchronous', () => ({ body: rejected(), headers: { a: rejected(), b: rejected() } })],
  ['return an object such as `{ body }`, got undefined', () => {}],
  ['got null', () => null],
  ['got string', () => secret],
  ['got Array', () => []],
  ['got Uint8Array', () => Buffer.alloc(0)],
  ["the field 'content'. Valid fields: body, headers", () => ({ content: secret })],
  ['as `body`, got Object', () => ({ body: { secret } })],
  ['as `body`, got null', () => ({ body: null })],
  ['as `body`, got Uint16Array', () => ({ body: new Uint16Array(1) })],
  ['a well-formed string', () => ({ body: '\ud800' })],
  ['as `headers`, got Map', () => ({ headers: new Map([['a', secret]]) })],
  ["'a' a well-formed string, got number", () => ({ headers: { a: 1 } })],
  ...['', 'a b', 'a:b', 'a\n', 'ü', 'a'.repeat(256)].map((name): Mistake => [
    'header names',
    () => ({ headers: { [name]: '' } }),
  ]),
  ['4096 bytes', () => ({ headers: { a: secret.repeat(30_000) } })],
  ['4096 bytes', () => ({ headers: { a: 'ü'.repeat(2045) } })],
  ['4096 bytes', () => ({ headers: Object.fromEntries(ids(500).map(({ id }) => [id, ''])) })],
  ...['ordering-key', 'TraceParent', 'tracestate', 'baggage'].map(reserved),
];

const formats = ['Json', 'NestEvent', 'CloudEvent'] as const;
const orderPlaced = defineMessage<{ orderId: string }>()({ name: 'order.placed', version: '2', key: () => 'k' });
const orderPlacedV1 = defineMessage<{ orderId: string }>()({ name: 'order.placed', key: () => 'k' });

let world: World;
beforeAll(async () => void (world = await World.open('sqlite')));
beforeEach(async () => void (world = await world.refreshed()));
afterAll(() => dropOrm(world.orm));

const untilPending = (count: number) => eventually(async () => (await world.jobs.outbox.counts()).pending === count);

describeWith('rabbitmq-server', RabbitmqServer.find() !== null)('`write` on RabbitMQ', () => {
  const wire = new RabbitmqWire();
  const exchangeOf = ({ id }: Message) => ({ exchange: id.split('-')[0] });

  testWrite(wire, [
    ...['CC', 'BCC', 'x-death', 'x-first-death-queue', 'x-delivery-count'].map(reserved),
    ['255 bytes as `exchange`', () => ({ exchange: 'ü'.repeat(128) })],
    ['as `exchange`, got null', () => ({ exchange: null })],
    ['a boolean as `mandatory`', () => ({ mandatory: 'false' })],
    ['at most 255 bytes', () => ({ headers: { 'content-type': 'x'.repeat(256) } })],
  ]);

  test.each(formats)(
    "a rejected message in the manual's format %s is dead-lettered, and can be replayed",
    async name => {
      const { write, read } = await formatOf(name, wire);
      let calls = 0;
      await world.add([orderPlaced.create({ orderId: '1' }, { id: 'a' })]);
      await world.relay({ transport: wire.open(write) }).start();
      await untilPending(0);
      const consumer = await wire.consume(world.jobs, read, async () => {
        if (++calls === 1) throw new PermanentError('not yet');
      });
      await eventually(() => world.jobs.inbox.get('a', 'billing'));

      expect(await world.jobs.inbox.replay('a', 'billing', { outOfOrder: true })).toBe('resent');
      await eventually(() => calls === 2).finally(() => consumer.stop());
    },
  );

  test("the manual's samples select an exchange, and let a key pass an event without a subscriber", async () => {
    const scope = { url: '', rabbitmq: (options: object) => options };
    const writeOf = (text: string) =>
      runSample<() => object>(sampleWith('docs/message-formats.md', text), scope, 'broker.write');
    const routed = wire.open(await writeOf("'shipping'"));
    const answers = await routed.publish([outgoing('a'), outgoing('b', { name: 'parcel.sent' })], never);
    await routed.close();
    expect(answers).toEqual([undefined, refusal("no exchange 'shipping'")]);

    await world.add([{ id: 'unbound', name: 'order.viewed' }, { id: 'c' }], { key: 'k' });
    await world.relay({ transport: wire.open(await writeOf('mandatory')) }).start();
    await untilPending(0);
    expect(await wire.received()).toMatchObject([{ id: 'a' }, { id: 'c' }]);
  });

  test('the AMQP properties stay, and two headers set the content type and encoding', async () => {
    const headers = { 'Content-Type': 'text/csv', 'content-encoding': 'gzip', cc: ' a\nb ' };
    const broker = wire.open(({ id }) => (id === 'a' ? { body: '1' } : { headers }));
    await broker.publish([outgoing('a', { correlationId: 'c' }), outgoing('b')], never);

    const [a, b] = await wire.received();
    expect(a!.properties).toMatchObject({
      messageId: 'a',
      type: 'order.placed',
      correlationId: 'c',
      deliveryMode: 2,
      contentType: 'application/json',
    });
    expect(b!.properties).toMatchObject({ contentType: 'text/csv', contentEncoding: 'gzip' });
    expect(b!.headers).toEqual({ cc: ' a\nb ' });
  });

  test("the exchange '' routes by queue name", async () => {
    const broker = wire.open(() => ({ exchange: '' }));

    expect(await broker.publish([outgoing('a', { destination: 'billing' })], never)).toEqual([undefined]);
    expect(await wire.received()).toMatchObject([{ id: 'a' }]);
  });

  test('among equal bodies, only the unroutable and mandatory messages fail', async () => {
    const broker = wire.open(m => ({ ...exchangeOf(m), body: '', mandatory: !m.id.endsWith('optional') }));
    const batch = [
      ...['events-1', 'amq.topic-1', 'amq.topic-optional', 'events-optional'].map(id => outgoing(id)),
      outgoing('events-2', { destination: 'nobody' }),
    ];

    expect(await broker.publish(batch, never)).toEqual([
      undefined,
      refusal('exchange "amq.topic"'),
      undefined,
      undefined,
      refusal('`mandatory: false`'),
    ]);
    expect(await wire.received()).toMatchObject([{ id: 'events-1' }, { id: 'events-optional' }]);
  });

  test('a missing, denied or internal exchange fails only its messages, and the others arrive once and in order', async () => {
    await wire.channel.assertExchange('denied', 'fanout');
    await wire.channel.assertExchange('internal', 'fanout', { internal: true });
    await wire.server.control('set_permissions', 'guest', '.*', '^(?!denied)', '.*');
    await world.add(ids(10, 'events'), { key: 'healthy' });
    for (const key of ['missing', 'denied', 'internal']) {
      await world.add([{ id: `${key}-1` }, { id: `events-after-${key}` }], { key });
    }
    await world.relay({ transport: wire.open(exchangeOf) }).start();
    await untilPending(6);

    expect(await wire.received()).toMatchObject(ids(10, 'events'));
    expect((await world.message('events-1')).failureCount).toBe(0);
    for (const key of ['missing', 'denied', 'internal']) {
      const lastError = expect.stringContaining(`exchange '${key}'`);
      expect(await world.message(`${key}-1`)).toMatchObject({ state: 'pending', failureCount: 1, lastError });
    }

    await wire.channel.assertExchange('missing', 'fanout');
    await wire.channel.bindQueue('billing', 'missing', '');
    world.clock.advance(10_000);
    await untilPending(4);
    expect(await wire.received()).toMatchObject([{ id: 'missing-1' }, { id: 'events-after-missing' }]);
    expect(wire.proxy.accepted).toBe(1);
  }, 120_000);

  test("a backlog for the transport's own exchange, which is missing, backs off instead of pausing the relay", async () => {
    await world.add(ids(4, 'own'));
    world.clock.advance(1);
    await world.add([{ id: 'events-1' }]);
    await world.relay({ transport: wire.open(exchangeOf, 'own'), batchSize: 2 }).start();
    await untilPending(4);

    const lastError = expect.stringContaining("no exchange 'own'");
    expect(await world.message('own-1')).toMatchObject({ state: 'pending', failureCount: 1, lastError });
    expect(await wire.received()).toMatchObject([{ id: 'events-1' }]);
  });

  test('without `write`, a missing exchange is an outage', async () => {
    await expect(wire.open(undefined, 'own').publish([outgoing('a')], never)).rejects.toThrow("no exchange 'own'");
  });

  test('a `write` that fails during an outage gets no failure counted against the other messages', async () => {
    let hasFailed = false;
    let triesSince = 0;
    const write = ({ id }: Message) => {
      if (id === 'bad') throw new Error('no format');
      if (hasFailed) triesSince++;
      return {};
    };
    await world.add([{ id: 'healthy' }]);
    await wire.server.control('set_vm_memory_high_watermark', '0');
    await world.relay({ transport: wire.open(write) }).start();
    await world.log.until('relay_failed');
    // A message with a key is claimed apart from those without, so it gets a call of its own.
    await world.add([{ id: 'bad' }], { key: 'k' });
    await world.log.until('message_not_sent');
    hasFailed = true;
    await eventually(async () => triesSince > 0 || (await world.message('healthy')).failureCount > 0);
    await world.stop();
    await wire.server.control('set_vm_memory_high_watermark', '0.6');

    expect(await world.message('healthy')).toMatchObject({ state: 'pending', failureCount: 0 });
  }, 120_000);
});

describeWith('nats-server', NatsServer.find() !== null)('`write` on NATS', () => {
  const wire = new NatsWire();

  testWrite(wire, [
    ...['Nats-Msg-Id', 'nats-rollup', 'Nats-Expected-Stream', 'correlation-id'].map(reserved),
    ["the field 'exchange'", () => ({ exchange: 'events' })],
    ['without line breaks', () => ({ headers: { a: `${secret}\r\nb: c` } })],
    ['surrounding whitespace', () => ({ headers: { a: `${secret} ` } })],
  ]);

  test('the stream deduplicates by message id, whatever the body and the other headers say', async () => {
    const broker = wire.open(() => ({ body: 'same', headers: { 'Original-Nats-Msg-Id': 'same' } }));
    for (const id of ['a', 'b', 'a']) {
      await broker.publish([outgoing(id, { correlationId: 'Nats-Msg-Id: same' })], never);
    }

    expect(await wire.received()).toMatchObject([{ id: 'a' }, { id: 'b' }]);
  });
});

test.each([null, 'json', { body: '' }])('%j as `write` is an invalid option', given => {
  const write = given as never;
  const error = expect.objectContaining({ code: 'INVALID_OPTION', option: 'write' });

  expect(() => rabbitmq({ url: 'amqp://host', write })).toThrow(error);
  expect(() => nats({ connection: {}, write })).toThrow(error);
});

test("the manual's CloudEvents have the required attributes, and ids are unique per source", async () => {
  const { write, read } = await formatOf('CloudEvent');
  const event = JSON.parse(write(outgoing('a')).body as string) as object;
  const idWith = (fields: object) => read(JSON.stringify({ ...event, ...fields }), null).id;

  expect(event).toMatchObject({ specversion: '1.0', id: 'a', source: expect.any(String), type: 'order.placed' });
  expect(Object.keys(event).filter(name => !/^[a-z0-9]{1,20}$/.test(name))).toEqual([]);
  expect(new Set([{}, { source: '/a' }, { source: '/b' }].map(idWith)).size).toBe(3);
  expect(() => idWith({ source: '/a', id: undefined })).toThrow('Expected a CloudEvent');
});

function testWrite(wire: Wire, ownMistakes: readonly Mistake[]): void {
  beforeAll(() => wire.start(), 120_000);
  beforeEach(() => wire.setUp());
  afterEach(async () => {
    await world.stop();
    await wire.tearDown();
  });
  afterAll(() => wire.stop());

  test("the manual's consumer stages a job", async () => {
    const name = wire instanceof NatsWire ? 'nats' : 'rabbitmq';
    const chargeCard = defineJob<{ orderId: string }>()({ name });
    const code = ['messageHandler(', `${name}({`].map(text => sampleWith('docs/brokers.md', text)).join('\n');
    const jobs = { unitOfWork: world.jobs.unitOfWork, relay: world.relay.bind(world) };
    const scope = { defineMessage, messageHandler, chargeCard, jobs, [name]: () => wire.open(undefined) };
    const consumer = await runSample<RunningConsumer>(code, scope, 'consumer');
    await world.add([{ id: 'a', content: '{"orderId":"1"}' }]);
    const staged = () => testJobs(world.jobs).staged(world.orm.em.fork(), chargeCard);
    await eventually(async () => (await staged()).length > 0).finally(() => consumer.stop());

    expect(await staged()).toMatchObject([{ payload: { orderId: '1' } }]);
  });

  test("three replicas on the manual's setup stage each key's ordered jobs in order, behind a failing message", async () => {
    const name = wire instanceof NatsWire ? 'nats' : 'rabbitmq';
    const [first, start, ordered] = ['messageHandler(', `${name}({`, 'ordered: true'].map(text =>
      sampleWith('docs/brokers.md', text),
    );
    const defined = { defineJob, defineMessage, messageHandler, chargeCard: null };
    const inOrder = await runSample<(unit: never, message: Message) => Promise<void>>(
      `${first}\n${ordered}`,
      defined,
      'inOrder',
    );
    const handled: string[] = [];
    let tries = 0;
    const charge = async (unit: never, message: Message) => {
      if (++tries === 1) throw new RetryAfterError(0);
      await inOrder(unit, message);
      handled.push(message.id);
    };
    const broker = wire.open(undefined);
    const jobs = { unitOfWork: world.jobs.unitOfWork, relay: () => ({ start() {} }) };
    const scope = { charge, jobs, [name]: () => broker };
    const consumers = await Promise.all([1, 2, 3].map(() => runSample<RunningConsumer>(start!, scope, 'consumer')));

    const sent = ids(30).map(({ id }) => orderPlacedV1.create({ orderId: '1' }, { id }));
    await world.add(sent);
    await world.relay({ transport: broker }).start();
    await eventually(() => handled.length === sent.length).finally(() =>
      Promise.all(consumers.map(each => each.stop())),
    );

    expect(handled).toEqual(sent.map(({ id }) => id));
  });

  test.each(formats)("the manual's `read` restores the messages of its `write`, in the format %s", async name => {
    const { write, read } = await formatOf(name, wire);
    const sent = [undefined, 'größe "1"', '注'.repeat(255)].map(id => orderPlaced.create({ orderId: 'ü\n"' }, { id }));
    const handled: unknown[] = [];
    await world.add(sent);
    await world.relay({ transport: wire.open(write) }).start();
    const consumer = await wire.consume(
      world.jobs,
      read,
      messageHandler(orderPlaced, (_, message) => void handled.push(message)),
    );
    await eventually(() => handled.length === sent.length).finally(() => consumer.stop());

    expect(handled).toMatchObject(
      sent.map(({ id, name, version, content, payload }) => ({ id, name, version, content, payload })),
    );
  });

  test.each([
    ['an empty body', ''],
    ['a byte order mark', '\ufeffa,b'],
  ])('a consumer receives %s', async (_name, body) => {
    const { write, read } = await formatOf('Json', wire);
    const contents: string[] = [];
    await wire.open(write).publish([outgoing('a', { content: body })], never);
    const consumer = await wire.consume(world.jobs, read, async (_, { content }) => void contents.push(content));
    await eventually(() => contents.length > 0).finally(() => consumer.stop());

    expect(contents).toEqual([body]);
  });

  test('a body is a string or bytes, may be empty, and defaults to the document', async () => {
    const bodies = ['größe', '', new Uint8Array([9, 0, 255, 9]).subarray(1, 3), Buffer.alloc(0), undefined];
    const batch = bodies.map((_, index) => outgoing(String(index)));
    await wire.open(({ id }) => ({ body: bodies[Number(id)] })).publish(batch, never);

    expect((await wire.received()).map(({ body }) => body)).toEqual(
      bodies.map(body => Buffer.from(body ?? 'document')),
    );
  });

  test('`write` may reuse its buffer', async () => {
    const buffer = Buffer.alloc(1);
    await wire.open(({ id }) => ({ body: buffer.fill(id) })).publish([outgoing('a'), outgoing('b')], never);

    expect((await wire.received()).map(({ body }) => String(body))).toEqual(['a', 'b']);
  });

  test('headers are sent beside the ordering key and the trace context', async () => {
    const broker = wire.open(() => ({ headers: { 'X-Tenant': 'größe: 1', empty: '', unset: undefined } }));
    await broker.publish([outgoing('a', { key: 'k', traceParent: 'p', traceState: 's', baggage: 'b' })], never);

    const { headers } = (await wire.received())[0]!;
    expect(headers).toMatchObject({ 'X-Tenant': 'größe: 1', empty: '' });
    expect(headers).toMatchObject({ 'ordering-key': 'k', traceparent: 'p', tracestate: 's', baggage: 'b' });
    expect(headers).not.toHaveProperty('unset');
  });

  test('the largest headers fit beside the largest metadata', async () => {
    const wide = (length: number) => '注'.repeat(length);
    const headers = { a: 'x'.repeat(4089) };
    const trace = { correlationId: wide(85), traceParent: wide(128), traceState: wide(512) };
    const message = outgoing(wide(85), { name: wide(85), destination: 'order.placed', key: wide(255), ...trace });
    await wire.open(() => ({ headers })).publish([message], never);

    expect(await wire.received()).toMatchObject([{ headers }]);
  });

  test("the broker's size limit applies to the written body", async () => {
    const large = 'x'.repeat(maxSize + 1);
    const broker = wire.open(({ id }) => ({ body: id === 'grown' ? large : '' }));
    const answers = await broker.publish([outgoing('grown'), outgoing('shrunk', { document: large })], never);

    expect(answers![0]).toBeInstanceOf(PermanentError);
    expect(await wire.received()).toMatchObject([{ id: 'shrunk' }]);
  });

  test('a failing `write` is logged and holds only its key, and nothing is lost once it is fixed', async () => {
    const all = [...mistakes, ...ownMistakes];
    const failing = new Map(all.map((mistake, index) => [`bad-${index + 1}`, mistake]));
    const transport = wire.open(({ id }) => (failing.has(id) ? (failing.get(id)![1]() as never) : {}));
    await world.add(ids(5), { key: 'healthy' });
    for (const id of failing.keys()) await world.add([{ id }], { key: id });
    await world.add([{ id: 'behind' }], { key: 'bad-1' });
    await world.relay({ transport }).start();
    await untilPending(all.length + 1);

    expect(await wire.received()).toMatchObject(ids(5));
    expect(world.log.of('message_not_sent')[0]!.error).toContain('`write`');
    for (const [id, [error]] of failing) {
      const message = await world.message(id);
      expect(message).toMatchObject({ state: 'pending', failureCount: 1, lastError: expect.stringContaining(error) });
      expect(inspect(message)).not.toContain(secret);
    }

    failing.clear();
    world.clock.advance(10_000);
    await untilPending(0);
    const received = (await wire.received()).map(({ id }) => id);
    expect(received.toSorted()).toEqual([...ids(all.length, 'bad').map(({ id }) => id), 'behind'].sort());
    expect(received.at(-1)).toBe('behind');
    expect(wire.proxy.accepted).toBe(1);
  });

  test('a `PermanentError` from `write` sends the message to review', async () => {
    await world.add(ids(1));
    await world.relay({ transport: wire.open(() => fail(new PermanentError('no format'))) }).start();
    await untilPending(0);

    expect(await world.message('m-1')).toMatchObject({ state: 'review', stopCode: 'refused' });
  });
}

/** The `write` and `read` functions of a format in the manual. */
async function formatOf(format: (typeof formats)[number], wire?: Wire) {
  const functionOf = <T>(name: string) =>
    runSample<T>(sampleWith('docs/message-formats.md', `function ${name}`), { rabbitmq }, name);
  const write = await functionOf<NonNullable<NatsOptions['write']>>(`write${format}`);
  if (format !== 'Json') {
    return { write, read: await functionOf<Read>(`read${format}`) };
  }

  const readJson = await functionOf<(delivery: unknown) => Message>(
    wire instanceof NatsWire ? 'readNatsJson' : 'readRabbitmqJson',
  );
  return { write, read: (_: string, delivery: unknown) => readJson(delivery) };
}

function outgoing(id: string, fields: Partial<OutgoingMessage> = {}): OutgoingMessage {
  const metadata = { destination: null, key: null, correlationId: null, traceParent: null, traceState: null };
  return { ...aMessage({ id }), document: 'document', ...metadata, ...fields };
}
