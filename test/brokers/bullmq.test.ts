import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { Queue, Worker } from 'bullmq';
import { bullmq, type BullmqMessage } from '../../src/transports/bullmq/index.ts';
import { ids, World } from '../relay/world.ts';
import { dropOrm } from '../support/orm.ts';
import { describeWith } from '../support/describe-with.ts';
import { until } from '../support/until.ts';
import { RedisServer } from './support/redis-server.ts';

const programs = RedisServer.find();

describeWith('redis-server', programs !== null)('with BullMQ', () => {
  let server: RedisServer;
  let world: World;
  let queue: Queue<BullmqMessage>;

  beforeAll(async () => {
    server = await RedisServer.start(programs!);
    world = await World.open('sqlite');
  });
  beforeEach(async () => {
    world = await world.refreshed();
    queue = new Queue('billing', { connection: { host: '127.0.0.1', port: server.port } });
    queue.on('error', () => {});
    await queue.obliterate({ force: true });
  });
  afterEach(async () => {
    await world.stop();
    await queue.close();
  });
  afterAll(async () => {
    await dropOrm(world.orm);
    await server.stop();
  });

  const allSent = () => until(async () => (await world.jobs.outbox.counts()).pending === 0);

  test('a message becomes a job with its id, content and metadata', async () => {
    await world.add([{ id: 'order-1:placed', content: '{"cents":90071992547409931}' }], {
      correlationId: 'c-1',
      baggage: 'tenant=acme',
      traceParent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01',
      traceState: 'a=1',
    });
    await world.add([{ id: '17' }], { destination: 'book' });
    await world.relay({ transport: bullmq({ queue }) }).start();
    await allSent();

    const [second, first] = await queue.getJobs('waiting');
    expect(first).toMatchObject({
      id: '847ff49ac5255c1212e6ab2f51c709863c2fbfdc4cab6985f84ef83c57fb6767',
      name: 'order.placed',
      data: {
        id: 'order-1:placed',
        name: 'order.placed',
        version: '1',
        content: '{"cents":90071992547409931}',
        correlationId: 'c-1',
      },
    });
    expect(JSON.parse(first!.opts.telemetry!.metadata!)).toEqual({
      traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01',
      tracestate: 'a=1',
      baggage: 'tenant=acme',
    });
    expect(second).toMatchObject({ name: 'book', data: { id: '17', name: 'order.placed' } });
    expect(second!.opts.telemetry).toBeUndefined();
  });

  test('a resent message creates no second job', async () => {
    const transport = bullmq({ queue });
    await world.add(ids(3));
    let calls = 0;
    const forgetful = {
      async publish(...given: Parameters<typeof transport.publish>) {
        await transport.publish(...given);
        if (++calls === 1) throw new Error('the answer is lost');
      },
    };
    await world.relay({ transport: forgetful }).start();
    await allSent();

    expect(calls).toBeGreaterThan(1);
    expect(await queue.count()).toBe(3);
  });

  test('a worker hands each message to the unit of work', async () => {
    const handled: string[] = [];
    const worker = new Worker<BullmqMessage>(
      'billing',
      async ({ data }) => {
        const { reply } = await world.jobs.unitOfWork.consume(data, 'billing', async () => void handled.push(data.id));
        if (reply !== 'ack') throw new Error(reply);
      },
      { connection: { host: '127.0.0.1', port: server.port } },
    );
    await world.add(ids(50));
    await world.relay({ transport: bullmq({ queue }) }).start();
    await until(() => handled.length === 50);
    await worker.close();

    expect(new Set(handled).size).toBe(50);
  });

  test('while Redis is down, messages wait without a failure, and its client buffers at most one batch', async () => {
    let calls = 0;
    const counted = { addBulk: (...given: Parameters<typeof queue.addBulk>) => (calls++, queue.addBulk(...given)) };
    await world.add(ids(1, 'before'));
    // The first message must not time out.
    const relay = world.relay({ transport: bullmq({ queue: counted }), timeout: '5s' });
    await relay.start();
    await allSent();

    await server.crash();
    await world.add(ids(200, 'meanwhile'));
    await until(() => world.log.of('relay_failed').length === 1);
    const callsBefore = calls;
    await server.start();
    await allSent();

    expect(callsBefore).toBe(2);
    expect(await queue.count()).toBe(201);
    expect(await world.message('meanwhile-1')).toMatchObject({ state: 'sent', failureCount: 0 });
  });

  test('messages above the size limit go to review, and the others are added', async () => {
    const connection = { host: '127.0.0.1', port: server.port };
    const limited = new Queue('billing', { connection, defaultJobOptions: { sizeLimit: 500 } });
    await world.add([...ids(20, 'large').map(({ id }) => ({ id, content: 'x'.repeat(1000) })), ...ids(2)]);
    await world.relay({ transport: bullmq({ queue: limited }) }).start();
    await until(() => world.log.of('message_stopped').length === 20);
    await limited.close();

    expect(await queue.count()).toBe(2);
    expect(await world.message('large-1')).toMatchObject({ lastError: expect.stringContaining('sizeLimit') });
    expect(world.log.of('relay_failed')).toEqual([]);
  });

  test('an outage counts no failure for the only pending message', async () => {
    await world.add(ids(1));
    await server.crash();
    await world.relay({ transport: bullmq({ queue }), timeout: 100, maxFailures: 1 }).start();
    await world.log.until('relay_failed');
    await server.start();
    await allSent();

    expect(await world.message('m-1')).toMatchObject({ state: 'sent', failureCount: 0 });
  });

  test('the transport requires a queue', () => {
    expect(() => bullmq({ queue: 'billing' as never })).toThrow('`queue` must be a BullMQ `Queue`');
    expect(() => bullmq({ queue, attempts: 3 } as never)).toThrow('`attempts`');
  });
});
