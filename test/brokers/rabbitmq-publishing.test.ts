import net from 'node:net';
import { inspect } from 'node:util';
import v8 from 'node:v8';
import vm from 'node:vm';
import { afterAll, afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import { connect, type Channel, type ChannelModel } from 'amqplib';
import { PermanentError, type OutgoingMessage } from '../../src/index.ts';
import { LazyConnection } from '../../src/transports/lazy-connection.ts';
import { rabbitmq, type Rabbitmq, type RabbitmqOptions } from '../../src/transports/rabbitmq/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { ids, World } from '../relay/world.ts';
import { describeWith } from '../support/describe-with.ts';
import { dropOrm } from '../support/orm.ts';
import { LoadBalancer } from './support/load-balancer.ts';
import { RabbitmqServer } from './support/rabbitmq-server.ts';

const programs = RabbitmqServer.find();
const maxSize = 10_000;
const never = new AbortController().signal;

describeWith('rabbitmq-server', programs !== null)('publishing to RabbitMQ', () => {
  let server: RabbitmqServer;
  let connection: ChannelModel;
  let channel: Channel;
  let proxy: LoadBalancer;
  let transports: Rabbitmq[];
  let transport: Rabbitmq;

  beforeAll(async () => {
    server = await RabbitmqServer.start(programs!, [`max_message_size = ${maxSize}`]);
    connection = await connect(server.url);
    channel = await connection.createChannel();
    await channel.assertExchange('events', 'topic');
    await channel.assertQueue('billing', { durable: true });
    await channel.bindQueue('billing', 'events', '#');
    await server.control('set_topic_permissions', 'guest', 'events', '^(?!.*secret)', '.*');
  }, 120_000);
  beforeEach(async () => {
    await channel.purgeQueue('billing');
    proxy = await LoadBalancer.start([server.url]);
    transports = [];
    transport = open();
  });
  afterEach(async () => {
    jest.restoreAllMocks();
    await Promise.all(transports.map(each => each.close()));
    await proxy.stop();
  });
  afterAll(async () => {
    await connection.close();
    await server.stop();
  });

  const open = (options: Partial<RabbitmqOptions> = {}) => {
    transports.push(rabbitmq({ url: `amqp://guest:guest@127.0.0.1:${proxy.port}`, exchange: 'events', ...options }));
    return transports.at(-1)!;
  };
  /** Empties the queue, and counts the copies of each message. */
  const copies = async () => {
    const counts: Record<string, number> = {};
    for (let got; (got = await channel.get('billing', { noAck: true }));) {
      const id = got.properties.messageId as string;
      counts[id] = (counts[id] ?? 0) + 1;
    }
    return counts;
  };

  test('the ordering key travels as a header', async () => {
    await transport.publish([outgoing('a', { key: 'kunde ü' })], never);

    expect(await channel.get('billing', { noAck: true })).toMatchObject({
      properties: { headers: { 'ordering-key': 'kunde ü' } },
    });
  });

  test('a message above max_message_size is refused permanently, and the others of its batch are sent', async () => {
    const batch = [
      outgoing('before'),
      outgoing('large', { document: 'x'.repeat(maxSize + 1) }),
      outgoing('exact', { document: 'x'.repeat(maxSize) }),
      outgoing('wide', { document: 'ü'.repeat(maxSize / 2 + 1) }),
      outgoing('many frames', { document: 'x'.repeat(500_000) }),
      outgoing('after'),
    ];
    const answers = await transport.publish(batch, never);

    const refused = expect.any(PermanentError);
    expect(answers).toEqual([undefined, refused, undefined, refused, refused, undefined]);
    expect(String(answers![1])).toContain('`max_message_size` of 10000 bytes');
    expect(Object.keys(await copies()).sort()).toEqual(['after', 'before', 'exact']);
  });

  test.each([
    ['a short routing key', 'secret'],
    ['a routing key with quotes and non-ASCII characters', "secret.it's.größe.注文"],
    ['a routing key that the server truncates in its reply', `${'x'.repeat(240)}.secret`],
  ])('a denied topic fails only its own messages, with %s', async (_, denied) => {
    const destinations = ['order', denied, `${'x'.repeat(240)}.public`, denied, 'order'];
    const batch = destinations.map((destination, index) => outgoing(`m-${index}`, { destination }));
    const answers = await transport.publish(batch, never);

    const refused = expect.objectContaining({ code: 403, message: expect.stringContaining('ACCESS_REFUSED') });
    expect(answers).toEqual([undefined, refused, undefined, refused, undefined]);
    expect(Object.keys(await copies()).sort()).toEqual(['m-0', 'm-2', 'm-4']);
  });

  test('many denied topics need no new connection, and duplicate no message more than once', async () => {
    const batch = ids(200).map(({ id }, index) => outgoing(id, { destination: index % 2 ? `secret.${id}` : 'order' }));
    const answers = await transport.publish(batch, never);

    expect(answers!.map(answer => answer instanceof Error)).toEqual(batch.map((_, index) => index % 2 === 1));
    const counts = Object.values(await copies());
    expect(counts).toHaveLength(100);
    expect(Math.max(...counts)).toBeLessThanOrEqual(2);
    expect(proxy.accepted).toBe(1);
  });

  test('a refusal does not affect a concurrent call', async () => {
    const answers = await Promise.all([
      transport.publish([outgoing('denied', { destination: 'secret' })], never),
      transport.publish([outgoing('allowed')], never),
    ]);

    expect(answers).toEqual([[expect.objectContaining({ code: 403 })], [undefined]]);
    expect(await copies()).toEqual({ allowed: 1 });
  });

  test('a relay records refusals with their messages, and sends the others', async () => {
    const world = await World.open('sqlite');
    await world.add([{ id: 'large', content: 'x'.repeat(maxSize) }]);
    await world.add(ids(20, 'denied'), { destination: 'secret' });
    await world.add([{ id: 'healthy' }]);
    await world.relay({ transport }).start();
    await eventually(async () => (await world.message('healthy')).state === 'sent');
    await world.stop();

    expect(await world.message('large')).toMatchObject({ state: 'review', stopCode: 'refused' });
    expect(await world.message('denied-20')).toMatchObject({
      state: 'pending',
      failureCount: 1,
      lastError: expect.stringContaining("access to topic 'secret'"),
    });
    await dropOrm(world.orm);
  });

  test('in an alarm, publish() rejects with the reason, keeps its connection and sends nothing more', async () => {
    await server.control('set_vm_memory_high_watermark', '0.00001');
    // The server notices the alarm asynchronously, and may confirm a message before it blocks.
    const rejection = (id: string, signal = never) =>
      transport.publish([outgoing(id)], signal).then(
        () => null,
        (error: Error) => error.message,
      );
    const first = await eventually(() => rejection('first'));
    const timeout = new AbortController();
    const second = await rejection('second', timeout.signal);
    timeout.abort();
    await server.control('set_vm_memory_high_watermark', '0.6');
    await eventually(async () => (await rejection('last')) === null);

    expect([first, second]).toEqual(Array(2).fill(expect.stringContaining('blocked publishing: low on memory')));
    const counts = await copies();
    expect([counts.second, counts.last]).toEqual([undefined, 1]);
    expect(proxy.accepted).toBe(1);
  }, 120_000);

  test('a lost connection rejects the call, because the outcome of its messages is unknown', async () => {
    await transport.publish([outgoing('first')], never);
    proxy.isSilent = true;
    const lost = transport.publish([outgoing('lost')], never);
    proxy.cut();

    await expect(lost).rejects.toThrow(/Unexpected close|ECONNRESET|EPIPE/);
    proxy.isSilent = false;
    expect(await transport.publish([outgoing('next')], never)).toEqual([undefined]);
  });

  test('a call that times out on a silent server releases the socket', async () => {
    await transport.publish([outgoing('first')], never);
    proxy.isSilent = true;
    const timeout = new AbortController();
    const call = transport.publish([outgoing('lost')], timeout.signal);
    timeout.abort();

    await expect(call).rejects.toThrow('closed before all messages were confirmed');
    await eventually(() => proxy.open === 0);
  });

  test.each([
    ['`socket.timeout`', { timeout: 50 }, 50],
    ['10 s by default', {}, 10_000],
  ])('a connect to a silent server ends after %s', async (_, socket, ms) => {
    proxy.isSilent = true;

    await expect(open({ socket }).publish([outgoing('a')], never)).rejects.toMatchObject({
      code: 'ETIMEDOUT',
      message: expect.stringContaining(`within ${ms} ms`),
    });
    await eventually(() => proxy.open === 0);
  });

  test.each(['close()', 'the signal'])('%s ends a connect in progress', async how => {
    proxy.isSilent = true;
    const patient = open({ socket: { timeout: 0 } });
    const timeout = new AbortController();
    const outcome = patient.publish([outgoing('a')], timeout.signal).catch((error: Error) => error.message);
    await eventually(() => proxy.open === 1);
    await (how === 'close()' ? patient.close() : timeout.abort());

    expect(await outcome).toContain('closed before all messages were confirmed');
    await eventually(() => proxy.open === 0);
  });

  test("Nagle's algorithm is off, unless `socket.noDelay` is false", async () => {
    const setNoDelay = jest.spyOn(net.Socket.prototype, 'setNoDelay');
    await open({ url: server.url }).publish([outgoing('a')], never);
    expect(setNoDelay).toHaveBeenLastCalledWith(true);

    await open({ url: server.url, socket: { noDelay: false } }).publish([outgoing('b')], never);
    expect(setNoDelay).toHaveBeenLastCalledWith(false);
  });

  test.each([
    ['is wrong', 'hunter2', 'ACCESS-REFUSED'],
    ['makes the URL invalid', 'hunter2/#', '`url` must be a valid URL'],
  ])('a password that %s is not in the error', async (_, password, expected) => {
    const url = `amqp://guest:${password}@127.0.0.1:${proxy.port}`;
    const error = await open({ url })
      .publish([outgoing('a')], never)
      .catch((error: unknown) => error);

    expect(String(error)).toContain(expected);
    expect(inspect(error, { depth: null })).not.toContain('hunter2');
  });
});

test.each(['amqp://guest:hunter2@host', { url: 'amqp://host', password: 'hunter2' }])(
  'the error for misplaced options %j has no password',
  async options => {
    const error = await (async () => rabbitmq(options as never))().catch((thrown: unknown) => thrown);

    expect(error).toHaveProperty('code', 'INVALID_OPTION');
    expect(inspect(error, { depth: null })).not.toContain('hunter2');
  },
);

test('a connection that stays open does not retain the result of a finished call', async () => {
  v8.setFlagsFromString('--expose-gc');
  const gc = vm.runInNewContext('gc') as () => void;
  const connection = { closed: new Promise<undefined>(() => {}), close: async () => {} };
  const lazy = new LazyConnection(async () => connection);
  const call = async () => new WeakRef(await lazy.use(async () => ({}), never));
  const result = await call();
  await call();

  await eventually(() => (gc(), result.deref() === undefined));
  expect(await lazy.use(async open => open, never)).toBe(connection);
});

function outgoing(id: string, fields: Partial<OutgoingMessage> = {}): OutgoingMessage {
  const metadata = { destination: null, key: null, correlationId: null, traceParent: null, traceState: null };
  return { id, name: 'order.placed', version: '1', content: '{}', document: '{}', ...metadata, ...fields };
}
