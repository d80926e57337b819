import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { jetstreamManager, type ConsumerConfig, type JetStreamManager } from '@nats-io/jetstream';
import { connect, nanos, type NatsConnection } from '@nats-io/transport-node';
import { messagingProblemsOf } from '../../src/core/events/problems.ts';
import { jobEntities, Jobs } from '../../src/index.ts';
import { nats, type Nats, type RunningConsumer } from '../../src/transports/nats/index.ts';
import { Log } from '../executor/support/log.ts';
import { PostgresProxy } from '../faults/outages/support/postgres-proxy.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { aMessage, ids } from '../relay/world.ts';
import { spawnNode } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { LoadBalancer } from './support/load-balancer.ts';
import { NatsServer } from './support/nats-server.ts';
import { unreachableHost } from './support/unreachable-host.ts';

const programs = NatsServer.find();

describeWith('nats-server', programs !== null && drivers.includes('postgresql'))('a NATS consumer', () => {
  let server: NatsServer;
  let proxy: PostgresProxy;
  let orm: TestOrm;
  let admin: NatsConnection;
  let manager: JetStreamManager;
  let broker: Nats;
  let jobs: Jobs;
  let log: Log;
  let handled: string[];
  let failing: Set<string>;
  const consumers: RunningConsumer[] = [];

  beforeAll(async () => {
    server = await NatsServer.start(programs!);
    proxy = await PostgresProxy.start();
    orm = await createOrm('postgresql', jobEntities, { port: proxy.port });
  });
  beforeEach(async () => {
    await orm.em.fork().execute('delete from durable_inbox_message; delete from durable_inbox_content');
    admin = await connect({ servers: server.url, reconnectTimeWait: 100, maxReconnectAttempts: -1 });
    manager = await jetstreamManager(admin);
    await manager.streams.delete('events').catch(() => {});
    await addStream();
    log = new Log();
    broker = nats({ connection: { servers: server.url }, logger: log });
    const unitOfWork = { maxFailures: 100_000, retry: { base: 50, cap: 200 } };
    jobs = new Jobs({ orm, logger: log, notifications: false, unitOfWork });
    handled = [];
    failing = new Set();
  });
  afterEach(async () => {
    await Promise.all(consumers.splice(0).map(consumer => consumer.stop()));
    await broker.close();
    await admin.close();
  });
  afterAll(async () => {
    await dropOrm(orm);
    await proxy.stop();
    await server.stop();
  });

  const addStream = () => manager.streams.add({ name: 'events', subjects: ['order.*'] });
  /** The default `ack_wait` outlasts a test, so a message that waits for it fails the test. */
  const addDurable = (config: Partial<ConsumerConfig> = {}) =>
    manager.consumers.add('events', {
      durable_name: 'billing',
      ack_policy: 'explicit',
      ack_wait: nanos(6e5),
      ...config,
    });
  const durable = () => manager.consumers.info('events', 'billing');
  const named = (count: number, prefix: string) => ids(count, prefix).map(({ id }) => id);
  const problems = () => messagingProblemsOf(jobs).current.map(({ code }) => code);
  const handledCount = (count: number) => eventually(() => handled.length >= count);
  const allAcknowledged = () => eventually(async () => (await durable()).num_ack_pending === 0);
  const publish = async (messageIds: readonly string[], key: string | null = null) => {
    const metadata = { key, destination: null, correlationId: null, traceParent: null, traceState: null };
    const messages = messageIds.map(id => aMessage({ id }));
    const outgoing = messages.map(message => ({ ...message, ...metadata, document: JSON.stringify(message) }));
    await broker.publish(outgoing, new AbortController().signal);
  };
  const consume = async (before: (id: string) => Promise<unknown> | void = () => {}) => {
    // One `Jobs` would refuse a second handler for the queue.
    const replica = { unitOfWork: jobs.unitOfWork };
    const consumer = await broker.consume(replica, { stream: 'events', durable: 'billing' }, async (_, { id }) => {
      await before(id);
      if (failing.has(id)) throw new Error('not yet');
      handled.push(id);
    });
    consumers.push(consumer);
    return consumer;
  };
  const killDuring = async (id: string, whileRunning: () => Promise<unknown> = async () => {}) => {
    const child = spawnNode('test/brokers/programs/stuck-consumer.ts', [dbNameOf(orm), server.url]);
    try {
      await child.line(`handling ${id}`);
      await whileRunning();
    } finally {
      await child.kill();
    }
    // Skips the 20 s after which the receiver's lease expires.
    await orm.em.fork().execute("update durable_inbox_content set due_at = 0 where consumer = ''");
  };
  /** Makes the server redeliver what a closed connection held. */
  const shortenAckWait = () => manager.consumers.update('events', 'billing', { ack_wait: nanos(1000) });

  test('handles a key in order across retries, without delaying other keys or causing redeliveries', async () => {
    await addDurable();
    failing.add('a-1');
    await publish(named(5, 'a'), 'clé\n');
    await publish(['b-1'], 'clé ');
    await consume();
    await log.until('message_not_handled');
    await handledCount(1);
    failing.clear();
    await handledCount(6);

    expect(handled).toEqual(['b-1', ...named(5, 'a')]);
    expect((await durable()).delivered.consumer_seq).toBe(6);
  });

  test('handles a key in order across a graceful restart', async () => {
    await addDurable();
    failing.add('a-1');
    await publish(named(5, 'a'), 'a');
    const first = await consume();
    await log.until('message_not_handled');
    await first.stop();
    failing.clear();
    await publish(['a-6'], 'a');
    await consume();
    await handledCount(6);

    expect(handled).toEqual(named(6, 'a'));
  });

  test('keeps the order, and uses up no delivery, while the database is down', async () => {
    await addDurable({ max_deliver: 1 });
    await consume();
    await eventually(async () => (await durable()).num_waiting > 0);
    proxy.goAway();
    try {
      await publish(named(15, 'a'), 'a');
      await publish(named(30, 'free'));
      await eventually(() => problems().includes('consumer_paused'));
      const { asked } = proxy;
      await eventually(() => proxy.asked > asked);
    } finally {
      proxy.comeBack();
    }
    await handledCount(45);
    await allAcknowledged();

    expect(handled.filter(id => id.startsWith('a'))).toEqual(named(15, 'a'));
    expect((await durable()).delivered.consumer_seq).toBe(45);
    expect(log.of('message_near_delivery_limit')).toEqual([]);
  });

  test('reports a database outage while it stands by, and takes over afterwards', async () => {
    await addDurable();
    const receiver = await consume();
    await eventually(async () => (await durable()).num_waiting > 0);
    await consume();
    proxy.goAway();
    try {
      await eventually(() => problems().includes('consumer_paused'));
    } finally {
      proxy.comeBack();
    }
    await eventually(() => problems().length === 0);
    await receiver.stop();
    await publish(['a-1'], 'a');
    await handledCount(1);

    expect(handled).toEqual(['a-1']);
  });

  test('keeps the order of held messages while the server is down, and reports the outage', async () => {
    await addDurable();
    failing.add('a-1');
    await publish(named(3, 'a'), 'a');
    await consume();
    await log.until('message_not_handled');
    await eventually(async () => (await durable()).num_ack_pending === 3);

    await server.crash();
    await log.until('consumer_connect_failed');
    const during = problems();
    await server.start();
    await log.until('consumer_connected');
    await publish(['a-4'], 'a');
    failing.clear();
    // The new connection waits for the redelivery of what the old one has left unanswered.
    await shortenAckWait();
    await handledCount(4);

    expect(handled).toEqual(named(4, 'a'));
    expect([during, problems()]).toEqual([['consumer_disconnected'], []]);
  });

  test("handles a killed process's messages after ack_wait, before later ones with their key", async () => {
    await addDurable();
    await publish(['a-1'], 'a');
    await killDuring('a-1');
    // Until the server notices the closed connection, it would deliver to the killed process's pull request.
    await eventually(async () => (await durable()).num_waiting === 0);
    await publish(['a-2'], 'a');
    await consume();
    await eventually(async () => (await durable()).num_ack_pending === 2);
    await shortenAckWait();
    await handledCount(2);

    expect(handled).toEqual(['a-1', 'a-2']);
  });

  test('keeps a standby waiting until its last callback has ended', async () => {
    await addDurable({ max_batch: 1 });
    let release = () => {};
    const released = new Promise<void>(resolve => (release = resolve));
    await publish(['a-1'], 'a');
    const first = await consume(() => released);
    await eventually(async () => (await orm.em.fork().execute('select 1 from durable_inbox_message')).length === 1);
    const stopped = first.stop();
    await eventually(async () => (await durable()).num_waiting === 0);
    await consume();
    await publish(['a-2'], 'a');
    const leaseEnd = async () =>
      JSON.stringify(await orm.em.fork().execute('select due_at from durable_inbox_content'));
    const before = await leaseEnd();
    await eventually(async () => (await leaseEnd()) !== before);
    const { num_pending: undelivered } = await durable().finally(release);
    await stopped;
    await handledCount(2);

    expect([undelivered, handled]).toEqual([1, ['a-1', 'a-2']]);
  });

  test('keeps the order among several processes with max_ack_pending 1, also if one is killed', async () => {
    await addDurable({ max_ack_pending: 1 });
    await publish(named(10, 'a'), 'a');
    await killDuring('a-1', () => Promise.all([consume(), consume()]));
    await shortenAckWait();
    await handledCount(10);

    expect(handled).toEqual(named(10, 'a'));
  });

  test('handles healthy messages behind failing ones, and reports when those reach max_ack_pending', async () => {
    await addDurable({ max_ack_pending: 30 });
    failing = new Set(named(30, 'bad'));
    await publish([...named(29, 'bad'), 'first', 'bad-30', 'second']);
    await consume();
    await handledCount(1);
    await eventually(() => problems().includes('consumer_full'));
    expect(handled).toEqual(['first']);

    failing.clear();
    await handledCount(32);
    await eventually(() => problems().length === 0);
    expect(log.of('consumer_full')).not.toEqual([]);
  });

  test('logs and lists a message that fails until max_deliver', async () => {
    await addDurable({ max_deliver: 2 });
    failing.add('bad');
    await publish(['bad']);
    await consume();

    expect(await log.until('message_near_delivery_limit')).toMatchObject({ messageId: 'bad' });
    expect((await durable()).delivered.consumer_seq).toBe(2);
    await eventually(async () => (await jobs.inbox.list()).messages.length === 1);
  });

  test('moves the last deliveries of a key to the database at a stop, and the next consumer runs them', async () => {
    await addDurable({ max_deliver: 1 });
    failing.add('a-1');
    await publish(['a-1', 'a-2'], 'a');
    const consumer = await consume();
    await log.until('message_not_handled');
    await consumer.stop();

    expect(log.of('message_near_delivery_limit')).toMatchObject([{ messageId: 'a-1' }, { messageId: 'a-2' }]);
    expect((await jobs.inbox.list()).messages).toEqual([]);

    failing.clear();
    await consume();
    await handledCount(2);
    expect(handled).toEqual(['a-1', 'a-2']);
  });

  test('lists a message before its last delivery can crash the process', async () => {
    await addDurable({ max_deliver: 2 });
    await publish(['crashing']);
    const delivery = await (await manager.jetstream().consumers.get('events', 'billing')).next();
    delivery!.nak();
    await killDuring('crashing');

    await eventually(async () => (await jobs.inbox.list()).messages.length === 1);
    expect(handled).toEqual([]);
  });

  test.each([{ max_batch: 3 }, { max_expires: nanos(2000) }, { max_bytes: 10 }])('pulls within %j', async limit => {
    await addDurable(limit);
    await publish(named(10, 'm'));
    await consume();
    await handledCount(10);

    expect(log.troubles).toEqual([]);
  });

  test('follows a limit that changes, without reconnecting', async () => {
    await addDurable();
    await consume(async id => id === 'm-1' && manager.consumers.update('events', 'billing', { max_batch: 2 }));
    await publish(named(60, 'm'));
    await handledCount(60);

    expect(log.troubles).toEqual([]);
  });

  test("rejects a max_expires below the client's minimum", async () => {
    await addDurable({ max_expires: nanos(500) });

    await expect(consume()).rejects.toThrow('`max_expires` is unset or at least 1 s');
  });

  test.each(['consumer', 'stream'])('reports that its %s was deleted, and resumes when it is back', async deleted => {
    await addDurable();
    await consume();
    await (deleted === 'stream' ? manager.streams.delete('events') : manager.consumers.delete('events', 'billing'));
    const { error } = await log.until('consumer_connect_failed');
    await addStream();
    await addDurable();
    await publish(['later']);
    await handledCount(1);

    expect(error).toMatchObject({ message: `${deleted} not found` });
  });

  test.each([
    ['nothing while receipts exist', false, 0, ['old', 'new']],
    ['a message whose receipt was pruned', true, 0, ['old', 'old', 'new']],
    ['nothing after pruning if max_age is shorter', true, 100, ['old', 'new']],
  ])('a replay of the stream repeats %s', async (_, prunes, maxAgeMs, expected) => {
    await addDurable();
    await publish(['old'], 'a');
    await consume();
    await handledCount(1);
    await allAcknowledged();
    if (maxAgeMs > 0) {
      await manager.streams.update('events', { max_age: nanos(maxAgeMs), duplicate_window: nanos(maxAgeMs) });
      await eventually(async () => (await manager.streams.info('events')).state.messages === 0);
      // The next message must not expire before the consumer is back.
      await manager.streams.update('events', { max_age: nanos(6e5) });
    }
    if (prunes) {
      await eventually(async () => (await jobs.unitOfWork.prune({ olderThan: 200, consumers: ['billing'] })) === 1);
    }

    await manager.consumers.delete('events', 'billing');
    await log.until('consumer_connect_failed');
    await addDurable();
    await publish(['new'], 'a');
    await eventually(() => handled.includes('new'));

    expect(handled).toEqual(expected);
    expect((await durable()).delivered.consumer_seq).toBe(maxAgeMs > 0 ? 1 : 2);
  });

  test('a stop ends the connects to silent servers, of the consumer and of the publisher', async () => {
    await addDurable();
    const proxies = await Promise.all([1, 2, 3].map(() => LoadBalancer.start([server.url])));
    const open = () => proxies.reduce((sum, each) => sum + each.open, 0);
    const servers = proxies.map(({ port }) => `127.0.0.1:${port}`);
    broker = nats({ connection: { servers, timeout: 600_000 }, logger: log });

    try {
      const consumer = await consume();
      for (const each of proxies) {
        each.isSilent = true;
        each.cut();
      }
      await log.until('consumer_disconnected');
      const published = publish(['a']).catch((error: Error) => error.message);
      await eventually(() => open() === 2);

      await Promise.all([consumer.stop(), broker.close()]);

      expect(await published).toContain('The connection was closed');
      await eventually(() => open() === 0);
    } finally {
      await Promise.all(proxies.map(each => each.stop()));
    }
  });

  test('leaves no socket connecting to a server that it has given up for the next one', async () => {
    await addDurable();
    const host = await unreachableHost();
    const sockets: Socket[] = [];
    const collect = (message: unknown) => sockets.push((message as { readonly socket: Socket }).socket);
    const servers = [`127.0.0.1:${host.port}`, server.url];
    broker = nats({ connection: { servers, noRandomize: true, timeout: 1000 }, logger: log });
    subscribe('net.client.socket', collect);

    try {
      await consume();

      expect(sockets.map(({ destroyed }) => destroyed)).toEqual([true, false]);
    } finally {
      unsubscribe('net.client.socket', collect);
      await host.stop();
    }
  });
});
