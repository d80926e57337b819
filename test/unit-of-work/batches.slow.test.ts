import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { LockMode } from '@mikro-orm/core';
import {
  InboxMessage,
  PermanentError,
  SnoozeError,
  type BatchConsumed,
  type ConsumeBatchOptions,
  type Message,
  type Unit,
} from '../../src/index.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { dropOrm, forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import {
  aMessage,
  createUnitOfWork,
  createWorld,
  gate,
  Payment,
  receiptOf,
  refresh,
  sendReceipt,
  stored,
  type Em,
  type World,
} from './world.ts';

/** One message for each letter. */
const messagesOf = (ids: string) => ids.split('').map(id => aMessage({ id }));
const outcomesOf = (results: readonly BatchConsumed[]) => results.map(({ outcome }) => outcome).join(' ');

forEachDriver(driver => {
  let world: World;
  let calls: string[];

  beforeAll(async () => {
    world = await createWorld(driver);
  });
  beforeEach(async () => {
    world = await refresh(world);
    calls = [];
  });
  afterAll(() => dropOrm(world.orm));

  type Then = (ids: string, unit: Unit<Em>) => unknown;

  /** Writes a payment, a job and an outbox message for each message, and then calls `then`. */
  const consume = (given: string | Message[], then: Then = () => {}, options?: ConsumeBatchOptions) => {
    const work = async (unit: Unit<Em>, messages: Message[]) => {
      const ids = messages.map(({ id }) => id);
      calls.push(ids.join(''));
      await unit.em.persist(ids.map(id => new Payment(id))).flush();
      await unit.stage(ids.map(id => sendReceipt.create({ payment: id }, { id })));
      ids.forEach(id => unit.outbox.add(aMessage({ id })));
      await then(ids.join(''), unit);
    };
    return world.unitOfWork.consumeBatch(
      typeof given === 'string' ? messagesOf(given) : given,
      'billing',
      work,
      options,
    );
  };
  const failing =
    (id: string, error = new Error('planned')): Then =>
    ids =>
      ids.includes(id) ? Promise.reject(error) : null;
  const events = () => world.logged.map(({ event }) => event);
  const em = () => world.orm.em.fork({ disableContextResolution: true });
  const failureCounts = async () =>
    (await em().find(InboxMessage, {}, { orderBy: { messageId: 'asc' } })).map(each => each.failureCount).join('');

  async function expectEffectsOf(ids: string) {
    const { payments, jobs, outbox, inbox } = await stored(world);
    const processed = inbox.filter(each => each.endsWith('processed')).map(each => each[0]);
    expect([payments, jobs, outbox.sort(), processed].map(each => each.join(''))).toEqual([ids, ids, ids, ids]);
  }

  test('messages share transactions of at most `size`, and leave no timer', async () => {
    expect(await consume('abcde', undefined, { size: 2 })).toEqual(
      Array(5).fill({ outcome: 'processed', reply: 'ack' }),
    );

    expect(calls).toEqual(['ab', 'cd', 'e']);
    await expectEffectsOf('abcde');
    expect([world.time.timers, world.logged]).toEqual([[], []]);
  });

  test('the number of inbox and outbox statements does not grow with the batch', async () => {
    await consume('yz');
    const countOf = async (ids: string) => {
      world.queries.length = 0;
      await consume(ids);
      return world.queries.filter(query => /durable_(in|out)box/.test(query)).length;
    };

    expect(await countOf('defghijklmnopqrs')).toBe(await countOf('abc'));
  });

  test('a batch of the largest size commits', async () => {
    const messages = Array.from({ length: 1000 }, (_, index) => aMessage({ id: `'?$1"\\${index}` }));
    await consume(messages, undefined, { size: 1000 });

    expect(calls).toHaveLength(1);
    expect(await em().count(InboxMessage, { state: 'processed' })).toBe(1000);
  });

  test('a batch has at most 4 MiB of content', async () => {
    await consume(messagesOf('abc').map(each => ({ ...each, content: 'é'.repeat(2 ** 20) })));

    expect(calls).toEqual(['ab', 'c']);
  });

  test('duplicates, from earlier calls or the same one, do not reach the callback', async () => {
    await consume('b');

    expect(outcomesOf(await consume('abca'))).toBe('processed already_processed processed already_processed');
    expect(outcomesOf(await consume('ab'))).toBe('already_processed already_processed');
    expect(calls).toEqual(['b', 'ac']);
  });

  test('concurrent batches with the same messages have each effect once', async () => {
    await Promise.all(['abcdef', 'fedcba', 'cdab'].map(ids => consume(ids)));

    expect(calls.join('')).toHaveLength(6);
    await expectEffectsOf('abcdef');
  });

  test.each([
    ['failed', new Error('planned'), '010'],
    ['dead_lettered', new PermanentError('planned'), '010'],
    ['snoozed', new SnoozeError('1m'), '000'],
  ])('only the message that throws is blamed: %s', async (outcome, error, failures) => {
    expect(outcomesOf(await consume('abc', failing('b', error)))).toBe(`processed ${outcome} processed`);

    expect(calls).toEqual(['abc', 'a', 'b', 'c']);
    await expectEffectsOf('ac');
    expect(await failureCounts()).toBe(failures);
    expect(world.logged[0]).toMatchObject({ event: 'batch_split', consumer: 'billing', size: 3 });
  });

  test('a message that has failed is retried alone', async () => {
    await consume('b', failing('b'));
    world.time.advance(60_000);
    await consume('abc');

    expect(calls).toEqual(['b', 'ac', 'b']);
  });

  test('an invalid message is rejected and logged, and the others commit', async () => {
    await consume('b');
    const [a, b, c, d] = messagesOf('abcd') as [Message, Message, Message, Message];
    const key = ({ id }: Message) => (id === 'd' ? (JSON.parse('') as string) : null);
    const results = await consume([a, null as never, { ...b, content: 'other' }, c, d], undefined, { key });

    expect(results).toMatchObject([
      { reply: 'ack' },
      { outcome: 'invalid', reply: 'reject', error: { code: 'INVALID_MESSAGE' } },
      { outcome: 'invalid', reply: 'reject', error: { code: 'MESSAGE_CONTRACT' } },
      { reply: 'ack' },
      { outcome: 'invalid', reply: 'reject', error: { name: 'SyntaxError' } },
    ]);
    expect(calls).toEqual(['b', 'ac']);
    expect(events()).toEqual(Array(3).fill('message_rejected'));
  });

  test('no message of a batch overtakes an unfinished one with its key', async () => {
    const options = { size: 4, key: ({ id }: Message) => (id === 'x' ? 'other' : 'same') };
    const [, failed, ...others] = await consume('abcxde', failing('b'), options);
    const busy = { outcome: 'busy', reply: 'requeue', retryAt: (failed as { retryAt: Date }).retryAt };
    expect(others).toEqual([busy, { outcome: 'processed', reply: 'ack' }, busy, busy]);

    expect(outcomesOf(await consume('bcde', undefined, options))).toBe('busy busy busy busy');
    world.time.advance(10_000);
    await consume('bcde', undefined, options);

    expect(calls).toEqual(['abcx', 'a', 'b', 'x', 'b', 'c', 'd', 'e']);
  });

  test('a call waits `busyWait` only once', async () => {
    await consume('abc', () => Promise.reject(new SnoozeError('1h')));
    const waiting = createUnitOfWork(world.orm, { busyWait: '1s' }, world.time);
    const results = waiting.unitOfWork.consumeBatch(messagesOf('abc'), 'billing', () => {});
    await world.time.untilTimer(1000);
    world.time.advance(1000);

    expect(outcomesOf(await results)).toBe('busy busy busy');
  });

  test('an abort rolls the batch back, and counts no failure', async () => {
    const controller = new AbortController();
    const results = await consume('abcd', () => controller.abort(), { size: 2, signal: controller.signal });

    expect(outcomesOf(results)).toBe('aborted aborted aborted aborted');
    await expectEffectsOf('');
    expect([await failureCounts(), events()]).toEqual(['00', []]);
    await consume('abcd');
    await expectEffectsOf('abcd');
  });

  test('a batch that hangs is split, and its callback can write nothing afterwards', async () => {
    const resumed = gate();
    let late!: Promise<PromiseSettledResult<unknown>[]>;
    const results = await consume('abc', (ids, unit) => {
      if (ids.length === 1) return;
      const { em: own, signal } = unit;
      const writes = [
        () => own.insert(new Payment('v')),
        () => world.orm.em.insert(new Payment('w')),
        () => world.orm.em.transactional(inner => inner.insert(new Payment('x'))),
        () => world.unitOfWork.execute(inner => inner.em.insert(new Payment('y'))),
        () => unit.stage(sendReceipt.create({ payment: 'z' })),
        () => signal.throwIfAborted(),
      ];
      world.time.advance(10_000);
      return (late = resumed.promise.then(() => Promise.allSettled(writes.map(async write => write()))));
    });
    resumed.resolve();

    expect(outcomesOf(results)).toBe('processed processed processed');
    expect((await late).map(({ status }) => status)).toEqual(Array(6).fill('rejected'));
    await expectEffectsOf('abc');
    expect(await failureCounts()).toBe('000');
    expect(world.logged).toMatchObject([{ error: { message: expect.stringMatching(/^The batch .* 10000 ms/) } }]);
  });

  test.each([
    ['in a row get smaller within the call, until one commits quickly', 'ai', 'abcdefgh ijklmnop qr stuvwx yz012345'],
    ['between full commits keep their size', 'aq', 'abcdefgh ijklmnop qrstuvwx yz012345'],
  ])('batches that time out %s', async (_, hanging, expected) => {
    const all = 'abcdefghijklmnopqrstuvwxyz012345';
    const hang: Then = ids =>
      ids.length > 1 && hanging.includes(ids[0]!) && (world.time.advance(10_000), gate().promise);
    const results = await consume(all, hang, { size: 8 });

    expect(calls.filter(ids => ids.length > 1).join(' ')).toBe(expected);
    expect(results.filter(({ outcome }) => outcome === 'processed')).toHaveLength(all.length);
  });

  test("a handler's timeouts reduce only the batches of its messages, which grow back", async () => {
    const hang: Then = ids => ids.length > 1 && (world.time.advance(10_000), gate().promise);
    const ofOtherName = messagesOf('ijkl').map(message => ({ ...message, name: 'other' }));
    await consume('abcdefgh', hang, { size: 4 });
    expect(world.logged.filter(({ event }) => event === 'batch_split')).toMatchObject([
      { nextSize: 4 },
      { nextSize: 2 },
    ]);
    calls = [];

    await consume(ofOtherName, undefined, { size: 4 });
    await consume('mnst', () => world.time.advance(5000), { size: 4 });
    world.time.advance(200_000);
    await consume('opqr', undefined, { size: 4 });

    expect(calls).toEqual(['ijkl', 'mn', 'st', 'opqr']);
  });

  test('a batch that outlasts its lease counts no failure', async () => {
    const results = await consume('abc', ids => ids.length > 1 && world.time.advance(60_000), { splitAfter: '1h' });

    expect(outcomesOf(results)).toBe('processed processed processed');
    expect([await failureCounts(), events()]).toEqual(['000', ['batch_split']]);
  });

  test.each<[unknown, unknown, object, string]>([
    [aMessage(), 'billing', {}, '`messages`'],
    [Array(10_001), 'billing', {}, '10,000'],
    [[], '', {}, '`consumer`'],
    ...[0, 1001, 1.5, '5', null].map(size => [[], 'billing', { size }, '`size`'] as never),
    ...['groupBy', 'splitAfter', 'key', 'trace', 'signal', 'sise'].map(
      name => [[], 'billing', { [name]: 'x' }, name] as never,
    ),
  ])('invalid argument %# is refused before any SQL', async (messages, consumer, options, named) => {
    const call = world.unitOfWork.consumeBatch(messages as [], consumer as string, () => {}, options);

    await expect(call).rejects.toMatchObject({
      code: expect.stringMatching(/^INVALID_/),
      message: expect.stringContaining(named),
    });
    expect(world.queries).toEqual([]);
  });

  test('a batch is refused inside a transaction', async () => {
    await expect(world.unitOfWork.execute(() => consume('ab'))).rejects.toMatchObject({ code: 'AMBIENT_TRANSACTION' });
  });

  if (driver === 'sqlite') {
    test('a call waits for a slow message that holds the only connection', async () => {
      const slowly: Then = (_ids, unit) => {
        world.time.advance(45_000);
        return unit.em.count(Payment);
      };

      expect(outcomesOf(await consume('ab', slowly, { size: 1, key: () => 'same' }))).toBe('processed processed');
    });

    // The tests below need a second connection.
    return;
  }

  test('a message that waits for a row lock holds up only its key', async () => {
    await em().insert(new Payment('z'));
    const lock = (own: Em) => own.findOneOrFail(Payment, 'z', { lockMode: LockMode.PESSIMISTIC_WRITE });
    const holder = em();
    await holder.begin();
    await lock(holder);

    const key = ({ id }: Message) => ('bd'.includes(id) ? 'same' : null);
    const results = consume('abcd', (ids, unit) => ids.includes('b') && lock(unit.em), { key });
    await untilBlocked(world.orm);
    world.time.advance(10_000);
    await until(() => calls.includes('b'));
    world.time.advance(10_000);
    await until(async () => (await stored(world)).payments.includes('c'));
    await holder.rollback();

    expect(outcomesOf(await results)).toBe('processed processed processed busy');
  });

  test.each([true, false])('a batch with one lost lease does not commit (outbox messages: %s)', async hasMessages => {
    const elsewhere = AsyncLocalStorage.snapshot();
    const results = await world.unitOfWork.consumeBatch(messagesOf('abc'), 'billing', async (unit, messages) => {
      unit.em.persist(messages.map(({ id }) => new Payment(id)));
      if (hasMessages) messages.forEach(each => unit.outbox.add(each));
      await elsewhere(() => em().nativeUpdate(InboxMessage, { messageId: 'b' }, { token: 'another' }));
    });

    expect(outcomesOf(results)).toBe('processed busy processed');
    expect([(await stored(world)).payments, await failureCounts()]).toEqual([['a', 'c'], '000']);
  });

  test('the lease of all messages is renewed', async () => {
    const slowly = async () => {
      for (let renewals = 0; renewals < 4; renewals++) {
        world.time.advance(20_000);
        await world.time.untilTimer(20_000);
      }
    };
    await consume('abc', slowly, { splitAfter: '1h' });

    expect(calls).toEqual(['abc']);
    expect(await receiptOf(world, 'c')).toMatchObject({ state: 'processed' });
  });

  test('a receipt that the database refuses costs the others nothing', async () => {
    await em().execute("alter table durable_inbox_message add constraint planned check (message_id <> '!')");

    expect(outcomesOf(await consume('a!c'))).toBe('processed refused processed');
    expect(events()).toEqual(['message_not_handled']);
  });
});
