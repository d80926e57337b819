import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { createHash } from 'node:crypto';
import { PermanentError, RetryAfterError, SnoozeError } from '../../src/core/basics/handler-errors.ts';
import { InvalidMessageError, MessageContractError } from '../../src/core/messages/message.ts';
import { InboxMessage } from '../../src/entities/index.ts';
import { MessageLostError } from '../../src/unit-of-work/errors.ts';
import type { Unit } from '../../src/unit-of-work/unit.ts';
import { dropOrm, forEachDriver, isMysql } from '../support/orm.ts';
import {
  aMessage,
  createWorld,
  gate,
  handled,
  handleOrder,
  inMs,
  leaveReceipt,
  nothingStored,
  Payment,
  receiptOf,
  refresh,
  stored,
  type Em,
  type World,
} from './world.ts';

forEachDriver(driver => {
  let world: World;

  beforeAll(async () => {
    world = await createWorld(driver);
  });

  beforeEach(async () => {
    world = await refresh(world);
  });

  afterAll(() => dropOrm(world.orm));

  /** A separate database, for changes that can't be cleaned up. */
  async function inOwnWorld(run: (own: World) => Promise<void>): Promise<void> {
    const own = await createWorld(driver);
    await run(own).finally(() => dropOrm(own.orm));
  }

  const consume = (work: (unit: Unit<Em>) => Promise<void> = handleOrder, overrides = {}, consumer = 'billing') =>
    world.unitOfWork.consume(aMessage(overrides), consumer, work);
  const fails = (error: unknown = new Error('no')) => consume(() => Promise.reject(error));
  const uncalled = () => Promise.reject(new Error('called'));

  describe('a message', () => {
    test('is handled: business rows, jobs, outgoing messages and its receipt are committed together', async () => {
      const consumed = await consume();

      expect(consumed).toEqual({ outcome: 'processed', reply: 'ack' });
      expect(await stored(world)).toEqual(handled);
      expect(await receiptOf(world)).toMatchObject({
        name: 'order.paid',
        version: '1',
        contentHash: createHash('sha256').update('{"order":1}').digest('hex'),
        token: null,
        leaseUntil: null,
        failureCount: 0,
        nextAttemptAt: null,
        lastError: null,
        receivedAt: world.time.now(),
        finishedAt: world.time.now(),
      });
    });

    test('whose callback fails in one branch of `Promise.all()` keeps no row of the other', async () => {
      let branch!: Promise<void>;
      const pay = async (em: Em) => {
        for (let n = 0; n < 50; n++) await em.insert(Payment, { id: `p-${n}`, amount: 1 });
      };

      await consume(async ({ em }) => void (await Promise.all([(branch = pay(em)), em.findOneOrFail(Payment, 'no')])));
      await Promise.allSettled([branch]);

      expect(await stored(world)).toEqual({ ...nothingStored, inbox: ['m-1/billing: failed'] });
    });

    test('that is redelivered is acknowledged without calling the callback', async () => {
      await consume();

      const consumed = await consume(uncalled);

      expect(consumed).toEqual({ outcome: 'already_processed', reply: 'ack' });
      expect(await stored(world)).toEqual(handled);
    });

    test('is handled once for each consumer', async () => {
      await consume();

      const consumed = await consume(async ({ em }) => void em.persist(new Payment('q')), {}, 'shipping');

      expect(consumed.outcome).toBe('processed');
      expect(await stored(world)).toMatchObject({
        payments: ['p', 'q'],
        inbox: ['m-1/billing: processed', 'm-1/shipping: processed'],
      });
    });

    test('that is delivered twenty times concurrently is handled once', async () => {
      let calls = 0;

      const consumed = await Promise.all(
        Array.from({ length: 20 }, () =>
          consume(async unit => {
            calls++;
            await handleOrder(unit);
          }),
        ),
      );

      expect(calls).toBe(1);
      expect(consumed.filter(({ outcome }) => outcome === 'processed')).toHaveLength(1);
      expect(new Set(consumed.map(({ outcome }) => outcome)).size).toBeLessThanOrEqual(3);
      expect(await stored(world)).toEqual(handled);
    });

    test.each([
      ['name', { name: 'order.refunded' }],
      ['version', { version: '2' }],
      ['content', { content: '{"order": 1}' }],
    ])('with a known id and a different %s is rejected, and the receipt is unchanged', async (field, overrides) => {
      await consume();
      const before = await receiptOf(world);

      const consumed = consume(uncalled, overrides);

      await expect(consumed).rejects.toBeInstanceOf(MessageContractError);
      await expect(consumed).rejects.toMatchObject({ messageId: 'm-1', box: 'inbox', differences: [{ field }] });
      expect(await receiptOf(world)).toEqual(before);
    });

    test('with different content does not take over a failed one, even when that is due', async () => {
      await fails();
      const before = await receiptOf(world);
      world.time.advance(3_600_000);

      await expect(consume(uncalled, { content: '{}' })).rejects.toBeInstanceOf(MessageContractError);

      expect(await receiptOf(world)).toEqual(before);
    });

    test.each([
      ['id', { id: '' }],
      ['id', { id: 'x'.repeat(256) }],
      ['id', { id: 'a\u0000b' }],
      ['name', { name: undefined }],
      ['version', { version: 'x'.repeat(65) }],
      ['content', { content: '\ud800' }],
      ['content', { content: { order: 1 } }],
    ])('with an invalid %s is rejected before any SQL', async (field, overrides) => {
      world.queries.length = 0;

      const consumed = consume(uncalled, overrides);

      await expect(consumed).rejects.toBeInstanceOf(InvalidMessageError);
      await expect(consumed).rejects.toMatchObject({ field });
      expect(world.queries).toEqual([]);
    });

    test('with an invalid consumer is rejected before any SQL', async () => {
      world.queries.length = 0;

      await expect(consume(uncalled, {}, '')).rejects.toMatchObject({ code: 'INVALID_MESSAGE', field: 'consumer' });

      expect(world.queries).toEqual([]);
    });

    test('is rejected inside a transaction or a unit of work, before any SQL of its own', async () => {
      await world.orm.em.fork().transactional(async () => {
        await expect(consume(uncalled)).rejects.toMatchObject({ code: 'AMBIENT_TRANSACTION' });
      });
      await world.unitOfWork.execute(async () => {
        await expect(consume(uncalled)).rejects.toMatchObject({ code: 'AMBIENT_TRANSACTION' });
      });

      expect(await stored(world)).toEqual(nothingStored);
    });

    test('whose handler calls execute() is still handled in one transaction', async () => {
      await consume(() => world.unitOfWork.execute(handleOrder));

      expect(await stored(world)).toEqual(handled);
    });

    // A MySQL trigger can't skip a row.
    if (!isMysql(driver)) {
      test('whose receipt the database silently skips is rejected with its id', async () => {
        const skip = {
          postgresql: [
            'create function skip() returns trigger language plpgsql as $$ begin return null; end $$',
            'create trigger skip before insert on durable_inbox_message for each row execute function skip()',
          ],
          sqlite: ['create trigger skip before insert on durable_inbox_message begin select raise(ignore); end'],
        };

        await inOwnWorld(async own => {
          for (const statement of skip[driver]) await own.orm.em.fork().execute(statement);

          const consumed = own.unitOfWork.consume(aMessage(), 'billing', uncalled);

          await expect(consumed).rejects.toMatchObject({ code: 'MESSAGE_REFUSED', messageId: 'm-1' });
        });
      });
    }

    test("is rejected with the fix and the database's error when the inbox table is missing", async () => {
      await inOwnWorld(async own => {
        await own.orm.em.fork().execute('drop table durable_inbox_message');

        await expect(own.unitOfWork.consume(aMessage(), 'billing', uncalled)).rejects.toMatchObject({
          code: 'SCHEMA_MISSING',
          cause: { message: expect.stringContaining('durable_inbox_message') },
        });
      });
    });
  });

  describe('a delivery finds a receipt that is', () => {
    const at = (ms: number) => inMs(world.time, ms);
    const token = '3f0c7c0e-5a53-4a1c-8f0e-0a4d3f6f2f11';
    const processing = (ms: number) => ({ state: 'processing', token, lease_until: at(ms), finished_at: null });
    const failed = (ms: number) => ({ state: 'failed', next_attempt_at: at(ms), failure_count: 3, finished_at: null });

    const cases: [string, () => Record<string, unknown>, string, string][] = [
      ['processed', () => ({}), 'already_processed', 'ack'],
      ['dead-lettered', () => ({ state: 'dead_lettered' }), 'dead_lettered', 'reject'],
      ['held by another delivery', () => processing(0.001), 'busy', 'requeue'],
      ['held until exactly now', () => processing(0), 'processed', 'ack'],
      ['held until a while ago', () => processing(-1), 'processed', 'ack'],
      ['failed and not due', () => failed(0.001), 'busy', 'requeue'],
      ['failed and due exactly now', () => failed(0), 'processed', 'ack'],
      ['failed and overdue', () => failed(-1), 'processed', 'ack'],
    ];

    test.each(cases)('%s', async (_, columns, outcome, reply) => {
      await leaveReceipt(world, columns());
      const before = await receiptOf(world);
      let calls = 0;

      const consumed = await consume(async () => void calls++);

      expect(consumed).toMatchObject({ outcome, reply });
      expect(calls).toBe(outcome === 'processed' ? 1 : 0);
      if (calls === 0) expect(await receiptOf(world)).toEqual(before);
    });

    test('busy, and gets the latest time until which it is held', async () => {
      await leaveReceipt(world, processing(30_000));
      expect(await consume(uncalled)).toEqual({
        outcome: 'busy',
        reply: 'requeue',
        retryAt: new Date(at(30_000) / 1000),
      });

      await leaveReceipt(world, { ...failed(20_000), token: null, lease_until: null });
      expect(await consume(uncalled)).toEqual({
        outcome: 'busy',
        reply: 'requeue',
        retryAt: new Date(at(20_000) / 1000),
      });
    });
  });

  describe('a callback that fails', () => {
    test('rolls everything back, and the failure is recorded with its retry time', async () => {
      const error = new Error('no', { cause: new Error('deeper') });

      const consumed = await consume(async unit => {
        await handleOrder(unit);
        await unit.em.flush();
        throw error;
      });

      expect(consumed).toEqual({
        outcome: 'failed',
        reply: 'requeue',
        retryAt: new Date(inMs(world.time, 2000) / 1000),
        error,
      });
      expect(await stored(world)).toEqual({ ...nothingStored, inbox: ['m-1/billing: failed'] });
      expect(await receiptOf(world)).toMatchObject({
        token: null,
        leaseUntil: null,
        failureCount: 1,
        nextAttemptAt: inMs(world.time, 2000),
        lastError: expect.stringMatching(/Error: no[^]*caused by: Error: deeper/),
        finishedAt: null,
      });
    });

    test('is retried with backoff, and its writes then take effect once', async () => {
      for (const delay of [2000, 4000, 8000]) {
        expect(await fails()).toMatchObject({ outcome: 'failed', retryAt: new Date(inMs(world.time, delay) / 1000) });
        expect((await consume(uncalled)).outcome).toBe('busy');
        world.time.advance(delay);
      }

      expect((await consume()).outcome).toBe('processed');
      expect(await stored(world)).toEqual(handled);
      expect(await receiptOf(world)).toMatchObject({ failureCount: 3, lastError: expect.stringContaining('no') });
    });

    test('more than maxFailures times dead-letters the message', async () => {
      world = await refresh(world, { maxFailures: 1 });

      expect((await fails()).outcome).toBe('failed');
      world.time.advance(2000);
      const error = new Error('again');
      expect(await fails(error)).toEqual({ outcome: 'dead_lettered', reply: 'reject', error });

      expect(await receiptOf(world)).toMatchObject({
        state: 'dead_lettered',
        token: null,
        failureCount: 2,
        nextAttemptAt: null,
        lastError: expect.stringContaining('again'),
        finishedAt: world.time.now(),
      });
      expect(await consume(uncalled)).toEqual({ outcome: 'dead_lettered', reply: 'reject' });
    });

    test('with a PermanentError, even as a cause, dead-letters the message immediately', async () => {
      const error = new Error('outer', { cause: new PermanentError('never') });

      expect(await fails(error)).toEqual({ outcome: 'dead_lettered', reply: 'reject', error });
      expect(await receiptOf(world)).toMatchObject({ state: 'dead_lettered', failureCount: 1 });
    });

    test('with a PermanentError in a nested execute() dead-letters the message, even if the error was caught', async () => {
      const consumed = await consume(async () => {
        await world.unitOfWork.execute(() => Promise.reject(new PermanentError('never'))).catch(() => {});
      });

      expect(consumed).toMatchObject({ outcome: 'dead_lettered', error: { code: 'UNIT_ROLLED_BACK' } });
    });

    test('with a RetryAfterError is retried at that time, and is a dead letter if that is over a day away', async () => {
      expect(await fails(new RetryAfterError('5m'))).toMatchObject({
        outcome: 'failed',
        retryAt: new Date(inMs(world.time, 300_000) / 1000),
      });
      world.time.advance(300_000);
      expect(await fails(new RetryAfterError('2d'))).toMatchObject({
        outcome: 'dead_lettered',
        error: { message: expect.stringContaining('exceeds both a day') },
      });
      expect((await receiptOf(world)).lastError).toContain('exceeds both a day');
      expect((await receiptOf(world)).failureCount).toBe(2);
    });

    test('with a SnoozeError is retried at that time, and counts no failure', async () => {
      expect(await fails(new SnoozeError('1h'))).toEqual({
        outcome: 'snoozed',
        reply: 'requeue',
        retryAt: new Date(inMs(world.time, 3_600_000) / 1000),
      });

      expect(await receiptOf(world)).toMatchObject({ state: 'failed', failureCount: 0, lastError: null, token: null });
      expect((await consume(uncalled)).outcome).toBe('busy');
      world.time.advance(3_600_000);
      expect((await consume()).outcome).toBe('processed');
    });

    const oddities: [string, unknown][] = [
      ['undefined', undefined],
      ['null', null],
      ['a string', 'text'],
      [
        'an object whose getters throw',
        Object.defineProperty({}, 'message', {
          get: () => {
            throw new Error('trap');
          },
        }),
      ],
    ];

    test.each(oddities)('by throwing %s counts as an ordinary failure', async (_, error) => {
      const consumed = await consume(() => Promise.reject(error));

      expect(consumed.outcome).toBe('failed');
      expect('error' in consumed && consumed.error === error).toBe(true);
      expect((await receiptOf(world)).lastError).toEqual(expect.any(String));
    });

    test('with a conflict in its last flush counts as an ordinary failure', async () => {
      await world.unitOfWork.execute(async ({ em }) => void em.persist(new Payment('p')));

      expect(await consume()).toMatchObject({
        outcome: 'failed',
        error: { message: expect.stringMatching(/unique|duplicate/i) },
      });
      expect(await stored(world)).toEqual({ ...nothingStored, payments: ['p'], inbox: ['m-1/billing: failed'] });
    });

    test('and whose failure cannot be recorded makes consume() throw, after logging the original error', async () => {
      const error = new Error('the reason');

      await inOwnWorld(async own => {
        const consumed = own.unitOfWork.consume(aMessage(), 'billing', async unit => {
          unit.em.getEventManager().registerSubscriber({
            afterTransactionRollback: async () =>
              void (await own.orm.em.fork().execute('drop table durable_inbox_message')),
          });
          throw error;
        });

        await expect(consumed).rejects.toMatchObject({ code: 'SCHEMA_MISSING' });
        expect(own.logged).toMatchObject([{ event: 'message_failure_not_recorded', messageId: 'm-1', error }]);
      });
    });
  });

  describe('the lease', () => {
    test('is required to complete: a callback that outlasts it is rolled back, and the message is left for redelivery', async () => {
      const consumed = await consume(async unit => {
        await handleOrder(unit);
        world.time.advance(60_000); // equal counts as lapsed
      });

      expect(consumed).toEqual({ outcome: 'lost', reply: 'requeue' });
      expect(world.queries.filter(query => query.includes('failure_count + 1'))).toEqual([]);
      expect(await stored(world)).toEqual({ ...nothingStored, inbox: ['m-1/billing: processing'] });
      expect((await receiptOf(world)).failureCount).toBe(0);
      expect((await consume()).outcome).toBe('processed');
    });

    test('that has expired prevents recording a failure too', async () => {
      const consumed = await consume(async () => {
        world.time.advance(60_000);
        throw new Error('late');
      });

      expect(consumed).toEqual({ outcome: 'lost', reply: 'requeue' });
      expect(await receiptOf(world)).toMatchObject({ state: 'processing', failureCount: 0, lastError: null });
    });

    if (driver !== 'sqlite') {
      test("that another delivery took over fences the first delivery, during and after the other's work", async () => {
        const [firstIsIn, secondIsIn, release] = [gate(), gate(), gate()];
        const first = consume(async unit => {
          await handleOrder(unit);
          firstIsIn.resolve();
          await secondIsIn.promise;
        });
        await firstIsIn.promise;
        // The first delivery sleeps like a paused process: its timers don't fire.
        await world.orm.em.fork().nativeUpdate(InboxMessage, { messageId: 'm-1' }, { leaseUntil: world.time.now() });

        const second = consume(async ({ em }) => {
          em.persist(new Payment('second'));
          secondIsIn.resolve();
          await release.promise;
        });

        expect(await first).toEqual({ outcome: 'lost', reply: 'requeue' });
        expect(await stored(world)).toEqual({ ...nothingStored, inbox: ['m-1/billing: processing'] });
        release.resolve();
        expect((await second).outcome).toBe('processed');
        expect(await stored(world)).toMatchObject({ payments: ['second'], inbox: ['m-1/billing: processed'] });
      });

      test.each([
        ['record no failure', new Error('no')],
        ['postpone nothing', new SnoozeError('1m')],
      ])('that another delivery took over lets the first delivery %s', async (_, error) => {
        const consumed = await consume(async () => {
          const other = { token: '3f0c7c0e-5a53-4a1c-8f0e-0a4d3f6f2f11' };
          await world.orm.em
            .fork({ disableContextResolution: true })
            .nativeUpdate(InboxMessage, { messageId: 'm-1' }, other);
          throw error;
        });

        expect(consumed).toEqual({ outcome: 'lost', reply: 'requeue' });
        expect(await receiptOf(world)).toMatchObject({ state: 'processing', failureCount: 0 });
      });
    }
  });

  describe('a signal', () => {
    const reason = new Error('stopping');

    test('that is already aborted sends no SQL and requests a redelivery', async () => {
      world.queries.length = 0;

      const consumed = await world.unitOfWork.consume(aMessage(), 'billing', uncalled, { signal: AbortSignal.abort() });

      expect(consumed).toEqual({ outcome: 'aborted', reply: 'requeue' });
      expect(world.queries).toEqual([]);
    });

    test.each([
      ['returns', async () => {}],
      ['throws its reason', (unit: Unit<Em>) => unit.signal.throwIfAborted()],
      [
        'throws a PermanentError',
        () => {
          throw new PermanentError('because of the abort');
        },
      ],
    ])(
      'that aborts during a callback, which then %s, rolls back without a failure; a redelivery starts immediately',
      async (_, end) => {
        const controller = new AbortController();

        const consumed = await world.unitOfWork.consume(
          aMessage(),
          'billing',
          async unit => {
            await handleOrder(unit);
            controller.abort(reason);
            end(unit);
          },
          { signal: controller.signal },
        );

        expect(consumed).toEqual({ outcome: 'aborted', reply: 'requeue' });
        expect(await stored(world)).toEqual({ ...nothingStored, inbox: ['m-1/billing: failed'] });
        expect(await receiptOf(world)).toMatchObject({ failureCount: 0, lastError: null });
        expect((await consume()).outcome).toBe('processed');
      },
    );

    test('that is aborted after the commit changes nothing', async () => {
      const controller = new AbortController();

      const consumed = await world.unitOfWork.consume(
        aMessage(),
        'billing',
        async unit => {
          unit.em.getEventManager().registerSubscriber({ afterTransactionCommit: () => controller.abort(reason) });
          await handleOrder(unit);
        },
        { signal: controller.signal },
      );

      expect(consumed.outcome).toBe('processed');
      expect(await stored(world)).toEqual(handled);
    });
  });

  describe('a busy message', () => {
    beforeEach(async () => {
      world = await refresh(world, { busyWait: '5s', busyCheckEvery: '2s' });
      await leaveReceipt(world, {
        state: 'processing',
        token: '3f0c7c0e-5a53-4a1c-8f0e-0a4d3f6f2f11',
        lease_until: inMs(world.time, 60_000),
        finished_at: null,
      });
    });

    test('is polled for a while and then reported as busy; no failure is counted', async () => {
      const consumed = consume(uncalled);
      for (let looks = 0; looks < 2; looks++) {
        await world.time.untilTimer(2000);
        world.time.advance(2000);
      }

      expect(await consumed).toMatchObject({ outcome: 'busy', reply: 'requeue' });
      expect(await receiptOf(world)).toMatchObject({ state: 'processing', failureCount: 0 });
    });

    test('is handled if it becomes free meanwhile', async () => {
      const consumed = consume();
      await world.time.untilTimer(2000);
      await world.orm.em.fork().nativeUpdate(InboxMessage, { messageId: 'm-1' }, { leaseUntil: world.time.now() });
      world.time.advance(2000);

      expect((await consumed).outcome).toBe('processed');
    });

    test('is no longer awaited when the signal is aborted', async () => {
      const controller = new AbortController();
      const consumed = world.unitOfWork.consume(aMessage(), 'billing', uncalled, { signal: controller.signal });
      await world.time.untilTimer(2000);
      controller.abort();

      expect(await consumed).toEqual({ outcome: 'aborted', reply: 'requeue' });
      expect(world.time.timers).toEqual([]);
    });
  });

  test('a lost delivery gets an error that names its message', () => {
    expect(new MessageLostError('m', 'c')).toMatchObject({ code: 'MESSAGE_LOST', messageId: 'm', consumer: 'c' });
  });
});
