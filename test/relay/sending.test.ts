import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { PermanentError, RetryAfterError, SnoozeError } from '../../src/index.ts';
import { sha256 } from '../../src/core/basics/text.ts';
import { nats } from '../../src/transports/nats/index.ts';
import { dropOrm, forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { aMessage, ids, Receiver, World } from './world.ts';

forEachDriver(driver => {
  let world: World;
  beforeAll(async () => void (world = await World.open(driver)));
  beforeEach(async () => void (world = await world.refreshed()));
  afterEach(() => world.stop());
  afterAll(() => dropOrm(world.orm));

  const isSent = async (id: string) => (await world.message(id)).state === 'sent';

  test('a relay with another transport starts only when the first has stopped', async () => {
    const [first, replica, other] = [world.relay(), world.relay(), world.relay({ transport: new Receiver() })];

    const starts = await Promise.allSettled([first.start(), other.start(), replica.start()]);
    expect(starts).toMatchObject([
      { status: 'fulfilled' },
      { reason: { option: 'transport' } },
      { status: 'fulfilled' },
    ]);
    expect(other.isStarted).toBe(false);

    await Promise.all([first.stop(), replica.stop(), other.start()]);
  });

  test('brokers with equal options count as one transport', async () => {
    // They connect only for a message.
    const brokerFor = (name: string) => nats({ connection: { servers: '127.0.0.1', name } });
    await world.relay({ transport: brokerFor('a') }).start();

    await world.relay({ transport: { ...brokerFor('a') } }).start();
    for (const transport of [brokerFor('b'), { ...brokerFor('a'), publish: async () => {} }]) {
      await expect(world.relay({ transport }).start()).rejects.toMatchObject({ option: 'transport' });
    }
  });

  test.each(['xx', 'ü', '"'])('a message of more than 32 MiB as JSON is refused (%s)', async text => {
    const content = text.repeat(2 ** 24);

    await expect(world.add([{ id: 'large', content }])).rejects.toMatchObject({
      code: 'INVALID_MESSAGE',
      field: 'content',
    });
  });

  if (driver === 'sqlite') {
    test('a larger message that is stored already is sent', async () => {
      const document = JSON.stringify(aMessage({ id: 'old', content: 'x'.repeat(2 ** 25) }));
      await world.add([{ id: 'old' }]);
      await world.orm.em
        .fork()
        .execute('update durable_outbox_message set document = ?, document_sha256 = ?', [document, sha256(document)]);

      await world.relay().start();
      await until(() => world.receiver.taken.length > 0);

      expect(world.receiver.taken[0]!.document.length).toBe(document.length);
    });
  }

  test('a message of a committed unit of work arrives unchanged, and its receipt is kept', async () => {
    world.receiver.answer = messages => messages.map(({ id }) => `got ${id}`);
    await world.add([{ id: 'order-1:placed', content: '{"cents":90071992547409931}' }], {
      destination: 'orders',
      key: 'order-1',
      correlationId: 'c-1',
    });

    await world.relay().start();
    await until(() => isSent('order-1:placed'));

    expect(world.receiver.taken).toEqual([
      {
        id: 'order-1:placed',
        name: 'order.placed',
        version: '1',
        content: '{"cents":90071992547409931}',
        document:
          '{"id":"order-1:placed","name":"order.placed","version":"1","content":"{\\"cents\\":90071992547409931}"}',
        destination: 'orders',
        key: 'order-1',
        correlationId: 'c-1',
        traceParent: null,
        traceState: null,
      },
    ]);
    expect(await world.message('order-1:placed')).toMatchObject({
      receipt: 'got order-1:placed',
      sendCount: 1,
      failureCount: 0,
      mayHaveArrived: false,
      finishedAt: new Date(world.clock.now() / 1000),
    });
  });

  test('a running relay is notified of a commit, but not of a rollback', async () => {
    await world.relay({ pollInterval: '1h' }).start();
    await until(() => world.receiver.calls.length === 0);

    await expect(
      world.orm.em.fork().transactional(async em => {
        await world.jobs.outbox.add(em, aMessage({ id: 'never' }));
        throw new Error('no');
      }),
    ).rejects.toThrow('no');
    await world.orm.em.fork().transactional(async em => {
      await em
        .transactional(async inner => {
          await world.jobs.outbox.add(inner, aMessage({ id: 'in a savepoint' }));
          throw new Error('only this');
        })
        .catch(() => {});
      await world.jobs.outbox.add(em, aMessage({ id: 'in mine' }));
    });
    await until(() => world.receiver.ids.length === 1);
    await world.add([{ id: 'in a unit' }]);
    await until(() => world.receiver.ids.length === 2);

    expect(world.receiver.ids).toEqual(['in mine', 'in a unit']);
  });

  test('messages with one key are sent sequentially, in the order in which they were added', async () => {
    await world.add(ids(5, 'a'), { key: 'a' });
    await world.add(ids(5, 'b'), { key: 'b' });
    await world.add(ids(3, 'free'));

    await world.relay().start();
    await until(() => world.receiver.ids.length === 13);

    for (const key of ['a', 'b']) {
      expect(world.receiver.ids.filter(id => id.startsWith(key))).toEqual(ids(5, key).map(({ id }) => id));
    }
    expect(world.receiver.calls.every(call => call.filter(id => id.startsWith('a')).length <= 1)).toBe(true);
  });

  test('a batch is passed to the transport oldest first, whatever the order of its rows and ids', async () => {
    await world.add([{ id: 'a' }, { id: 'b' }, { id: 'c' }]);
    await world.orm.em
      .fork()
      .execute(`update durable_outbox_message set created_at = created_at - 1000 where id = 'b'`);

    await world.relay().start();
    await until(() => world.receiver.ids.length === 3);

    expect(world.receiver.calls).toEqual([['b', 'a', 'c']]);
  });

  test('a refused message blocks its key until an operator resends or discards it', async () => {
    world.receiver.answer = messages => messages.map(({ id }) => (id === 'a-1' ? new PermanentError('no') : undefined));
    await world.add(ids(2, 'a'), { key: 'a' });
    await world.add(ids(1, 'b'), { key: 'b' });
    await world.relay().start();
    await until(() => world.log.of('message_stopped').length === 1);
    await until(() => isSent('b-1'));

    expect(await world.message('a-1')).toMatchObject({ state: 'review', stopCode: 'refused', mayHaveArrived: true });
    expect((await world.message('a-2')).state).toBe('pending');

    world.receiver.answer = () => {};
    expect(await world.jobs.outbox.resend({ ids: ['a-1'] }, { limit: 1, actor: 'ann' })).toEqual({
      matched: 1,
      affected: 1,
    });
    await until(() => isSent('a-2'));
    expect(world.receiver.ids.filter(id => id.startsWith('a'))).toEqual(['a-1', 'a-2']);
    expect((await world.message('a-1')).changedBy).toBe('ann');
  });

  test('a receiver that refuses a message permanently is not reported as failing', async () => {
    world.receiver.answer = () => [new PermanentError('no')];
    await world.add([{ id: 'refused' }]);
    const relay = world.relay();
    await relay.start();
    await world.log.until('message_stopped');
    await relay.stop();

    expect(world.log.of('relay_failed')).toEqual([]);
  });

  test('a RetryAfterError that rejects a whole call postpones all its messages until then', async () => {
    let calls = 0;
    world.receiver.answer = () => {
      calls++;
      throw new RetryAfterError('5h');
    };
    await world.add(ids(3));
    await world.relay().start();

    const nextSendAt = new Date(world.clock.now() / 1000 + 18_000_000);
    await until(async () => (await world.message('m-3')).nextSendAt?.getTime() === nextSendAt.getTime());
    expect(await world.message('m-1')).toMatchObject({ state: 'pending', failureCount: 0, nextSendAt });
    expect(calls).toBe(1);
  });

  describe("the receiver's result for a message affects only that message", () => {
    test.each([
      [
        'an error',
        () => new Error('busy'),
        { state: 'pending', failureCount: 1, lastError: expect.stringContaining('busy') },
      ],
      ['a RetryAfterError', () => new RetryAfterError('2m'), { state: 'pending', failureCount: 1 }],
      [
        'a RetryAfterError of over a day',
        () => new RetryAfterError('25h'),
        { state: 'review', stopCode: 'refused', lastError: expect.stringContaining('exceeds both a day') },
      ],
      ['a SnoozeError', () => new SnoozeError('2m'), { state: 'pending', failureCount: 0, lastError: null }],
      [
        'a PermanentError',
        () => new PermanentError('never'),
        { state: 'review', stopCode: 'refused', nextSendAt: null },
      ],
    ])('%s', async (_, error, expected) => {
      world.receiver.answer = messages => messages.map(({ id }) => (id === 'm-2' ? error() : undefined));
      await world.add(ids(3));
      await world.relay({ retry: { base: '2m', jitter: 0 } }).start();
      await until(async () => (await isSent('m-3')) && (await world.message('m-2')).state !== 'sending');

      const message = await world.message('m-2');
      expect(message).toMatchObject(expected);
      expect(world.receiver.ids).toEqual(['m-1', 'm-3']);
      if (message.state === 'pending') {
        expect(message.nextSendAt).toEqual(new Date(world.clock.now() / 1000 + 120_000));
        world.receiver.answer = () => {};
        world.clock.advance(120_000);
        await until(() => isSent('m-2'));
      }
    });
  });

  test('a message that reaches its failure limit goes to review', async () => {
    world.receiver.answer = () => [new Error('no')];
    await world.add(ids(1));
    await world.relay({ maxFailures: 2, retry: { base: 0, jitter: 0 } }).start();
    await until(() => world.log.of('message_stopped').length === 1);

    expect(await world.message('m-1')).toMatchObject({ stopCode: 'failures_exhausted', failureCount: 2, sendCount: 2 });
    expect(world.receiver.calls).toHaveLength(2);
  });

  test('expired and corrupted messages are not sent', async () => {
    await world.add([{ id: 'late' }], { sendBefore: new Date(world.clock.now() / 1000) });
    await world.add([{ id: 'damaged' }, { id: 'whole' }]);
    await world.orm.em
      .fork()
      .execute(`update durable_outbox_message set document = '{"content":""}' where id = 'damaged'`);
    world.clock.advance(1);

    await world.relay().start();
    await until(() => isSent('whole'));
    await until(() => world.log.of('message_stopped').length === 2);

    expect(world.receiver.ids).toEqual(['whole']);
    expect(await world.message('late')).toMatchObject({ stopCode: 'too_late', sendCount: 0, mayHaveArrived: false });
    expect((await world.message('damaged')).stopCode).toBe('damaged');
  });

  test('a receiver outage counts no failures, and all messages arrive afterwards', async () => {
    world.receiver.answer = () => {
      throw new Error('connection refused');
    };
    await world.add(ids(10));
    const relay = world.relay();
    await relay.start();
    await world.log.until('relay_failed');
    await relay.stop();

    const { messages } = await world.jobs.outbox.list({ states: ['pending'] });
    expect(messages.map(({ failureCount }) => failureCount)).toEqual(Array(10).fill(0));
    expect(messages.every(({ mayHaveArrived }) => mayHaveArrived)).toBe(true);

    world.receiver.answer = () => {};
    await relay.start();
    await until(() => world.receiver.ids.length === 10);
  });

  test('a receiver outage counts no failures for messages that are added one by one', async () => {
    world.receiver.answer = () => {
      throw new Error('connection refused');
    };
    const relay = world.relay({ retry: { base: '10m' } });
    await relay.start();
    await world.add([{ id: 'first' }]);
    await until(async () => (await world.message('first')).failureCount === 1);

    await world.add([{ id: 'second' }]);
    await until(() => world.receiver.calls.length === 3);
    await relay.stop();
    expect(world.receiver.calls).toEqual([['first'], ['second'], ['second']]);
    expect(await world.message('second')).toMatchObject({ state: 'pending', failureCount: 0, mayHaveArrived: true });

    world.receiver.answer = () => {};
    await relay.start();
    await until(() => isSent('second'));
  });

  test.each([
    ['true', true, 'It returned true.'],
    ['fewer than it got', [], 'It returned an array of length 0.'],
    ['promises', [Promise.resolve()], 'It returned an array containing [object Promise].'],
  ])('a transport that returns %s causes a descriptive error', async (_, answers, text) => {
    world.receiver.answer = () => answers as never;
    await world.add(ids(1));
    await world.relay().start();
    await until(async () => (await world.message('m-1')).failureCount === 1);

    expect((await world.message('m-1')).lastError).toContain(text);
  });

  test('a call that times out is abandoned, and its messages are sent again', async () => {
    const signals: AbortSignal[] = [];
    await world.add(ids(1));
    const slow = {
      publish: (_: unknown, signal: AbortSignal) => {
        signals.push(signal);
        return signals.length === 1 ? new Promise<void>(() => {}) : Promise.resolve();
      },
    };
    await world.relay({ transport: slow, timeout: 20, retry: { base: 0, jitter: 0 } }).start();
    await until(() => isSent('m-1'));

    expect(signals.map(({ aborted }) => aborted)).toEqual([true, false]);
    expect((await world.message('m-1')).lastError).toContain('did not respond within 20 ms');
  });

  test('sent messages are deleted after the retention, and unsent ones never are', async () => {
    await world.add(ids(2));
    await world.add([{ id: 'refused' }]);
    world.receiver.answer = messages =>
      messages.map(({ id }) => (id === 'refused' ? new PermanentError('no') : undefined));
    const relay = world.relay({ retention: '1h' });
    await relay.start();
    await until(async () => (await isSent('m-2')) && (await world.message('refused')).state === 'review');
    await relay.stop();

    world.clock.advance(3_600_001);
    await relay.start();
    await until(async () => (await world.jobs.outbox.list({ states: ['sent'] })).messages.length === 0);
    expect((await world.message('refused')).state).toBe('review');
  });

  test('a relay that finds very old messages logs that, and then sends them', async () => {
    await world.add(ids(2));
    world.clock.advance(86_400_001);
    await world.relay().start();

    expect(world.log.of('old_messages')).toEqual([expect.objectContaining({ level: 'warn', count: 2 })]);
    await until(() => world.receiver.ids.length === 2);
  });
});
