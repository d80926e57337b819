import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { leaseExpiredError } from '../../src/adapter/sql/inbox.ts';
import { discardedError } from '../../src/core/input/message-error-kind.ts';
import { PermanentError, SnoozeError } from '../../src/core/basics/handler-errors.ts';
import { Jobs } from '../../src/jobs.ts';
import { testJobs } from '../../src/testing/index.ts';
import { BrokerInbox } from '../../src/unit-of-work/broker-inbox.ts';
import type { UnitOfWork } from '../../src/unit-of-work/unit-of-work.ts';
import type { Unit } from '../../src/unit-of-work/unit.ts';
import { dropOrm, forEachDriver, isMysql } from '../support/orm.ts';
import {
  aMessage,
  createWorld,
  gate,
  handled,
  handleOrder,
  inMs,
  receiptOf,
  refresh,
  stored,
  type Em,
  type World,
} from './world.ts';

type Work = (unit: Unit<Em>) => Promise<void>;

const succeed: Work = async () => {};
const uncalled: Work = () => Promise.reject(new Error('called'));
const throwing = (error: Error) => () => Promise.reject(error);

forEachDriver(driver => {
  let world: World;

  beforeAll(async () => {
    world = await createWorld(driver);
  });

  beforeEach(async () => {
    world = await refresh(world);
  });

  afterAll(() => dropOrm(world.orm));

  const execute = (statement: string, values: unknown[] = []) => world.orm.em.fork().execute(statement, values);
  const consume = (work = succeed, id = 'm-1') => world.unitOfWork.consume(aMessage({ id }), 'billing', work);
  const operator = () => new Jobs<Em>({ orm: world.orm, clock: world.time }).inbox;
  const listed = async () => (await operator().list()).messages;
  const recoveries = () => world.logged.filter(({ event }) => event === 'message_recovered');
  const brokerInbox = (unitOfWork: Pick<UnitOfWork<Em>, 'consume' | 'consumeBatch'> = world.unitOfWork) =>
    new BrokerInbox<Em>(
      { unitOfWork },
      { consumer: 'billing', stopping: new AbortController().signal, concurrency: null },
    );

  /** The callback outlasts its lease, which leaves the receipt as a crash does. */
  async function lapse(id = 'm-1'): Promise<void> {
    const consumed = await consume(async () => world.time.advance(60_000), id);
    expect(consumed.outcome).toBe('lost');
  }

  async function withoutInbox<T>(work: () => Promise<T>): Promise<T> {
    await execute('alter table durable_inbox_message rename to moved_inbox');
    return work().finally(() => execute('alter table moved_inbox rename to durable_inbox_message'));
  }

  test.each([
    ['failing', Error],
    ['dead-lettered', PermanentError],
  ])('the stored error of a %s message has none of its secrets, and keeps its classes', async (_, kind) => {
    const content = '{"user":"ann","password":"hunter2x","token":"Error","auth":{"type":"apiKey"}}';
    const error = new kind('login of ann with hunter2x failed', { cause: new Error('GET /a?apiKey=ours hunter2x') });

    const consumed = await world.unitOfWork.consume(aMessage({ content }), 'billing', throwing(error));

    const [row] = (await execute('select last_error from durable_inbox_message')) as Array<{ last_error: string }>;
    expect(row!.last_error).toContain(`${kind.name}: login of ann with ‹hidden› failed`);
    expect(row!.last_error).toContain('\ncaused by: Error: GET /a?');
    expect(row!.last_error).not.toMatch(/hunter2x|=ours/);
    expect(consumed).toMatchObject({ error });
  });

  test.each([
    ['The push service answered 503', 'Error: The push service answered 503'],
    ['device-qx7z is unknown', 'Error: ‹hidden› is unknown'],
    ['dev\u001b[7mice\u001b[27m-qx7z is unknown', 'Error: ‹hidden› is unknown'],
  ])('a message with thousands of secrets keeps its error %j', async (text, stored) => {
    const content = JSON.stringify({ tokens: Array.from({ length: 3000 }, (_, index) => `device-qx${index}z`) });

    await world.unitOfWork.consume(aMessage({ content }), 'billing', throwing(new Error(text)));

    const [row] = (await execute('select last_error from durable_inbox_message')) as Array<{ last_error: string }>;
    expect(row!.last_error.split('\n')[0]).toBe(stored);
  });

  describe('an expired lease', () => {
    test('counts as a failure, but the first one never dead-letters a message', async () => {
      world = await refresh(world, { maxFailures: 0 });
      await lapse();

      expect(await consume(handleOrder)).toMatchObject({ outcome: 'processed' });
      expect(await receiptOf(world)).toMatchObject({
        failureCount: 1,
        lastError: leaseExpiredError,
        nextAttemptAt: null,
      });
    });

    test('dead-letters a suspect with no failures left, without a call, until it is replayed', async () => {
      world = await refresh(world, { maxFailures: 2 });
      for (let lapses = 0; lapses < 3; lapses++) await lapse();

      expect(await consume(uncalled)).toEqual({
        outcome: 'dead_lettered',
        reply: 'reject',
        error: new Error(leaseExpiredError),
      });
      expect(await listed()).toMatchObject([{ id: 'm-1', failureCount: 3, lastError: leaseExpiredError }]);

      await operator().replay('m-1', 'billing');
      expect(await consume()).toMatchObject({ outcome: 'processed' });
    });

    test('does not dead-letter a suspect whose receipt, as version 0.2 left it, shows no isolated try', async () => {
      world = await refresh(world, { maxFailures: 0 });
      await lapse();
      await lapse();
      // The takeover of that version, followed by a crash.
      await execute(
        "update durable_inbox_message set state = 'processing', token = 'other', lease_until = ?, next_attempt_at = null",
        [inMs(world.time, 0)],
      );

      expect(await consume()).toMatchObject({ outcome: 'processed' });
    });

    test('is not counted again when the suspect snoozes, and it stays a suspect', async () => {
      world = await refresh(world, { maxFailures: 0 });
      await lapse();
      await consume(throwing(new SnoozeError(1000)));
      world.time.advance(1000);
      await lapse();

      expect(await consume(uncalled)).toMatchObject({ outcome: 'dead_lettered' });
      expect(await receiptOf(world)).toMatchObject({ failureCount: 2 });
    });

    test('is logged once, however often the suspect is postponed', async () => {
      await lapse();
      for (let snoozes = 0; snoozes < 3; snoozes++) {
        expect(await consume(throwing(new SnoozeError(1000)))).toMatchObject({ outcome: 'snoozed' });
        world.time.advance(1000);
      }
      expect(recoveries()).toMatchObject([{ messageId: 'm-1', failures: 1 }]);

      await lapse();
      await consume();
      expect(recoveries()).toMatchObject([{ failures: 1 }, { failures: 2 }]);
    });

    test('is not logged again when the dead-lettered suspect is replayed', async () => {
      world = await refresh(world, { maxFailures: 0 });
      await lapse();
      await lapse();
      expect(await consume(uncalled)).toMatchObject({ outcome: 'dead_lettered' });

      await operator().replay('m-1', 'billing');

      expect(await consume()).toMatchObject({ outcome: 'processed' });
      expect(recoveries()).toMatchObject([{ failures: 1 }]);
    });

    if (driver !== 'sqlite') {
      test('makes a message wait for another suspect, while other messages run', async () => {
        await lapse('first');
        await lapse('second');
        const [started, released] = [gate(), gate()];
        const first = consume(() => (started.resolve(), released.promise), 'first');
        await started.promise;

        const beside = [await consume(uncalled, 'second'), await consume(succeed, 'healthy')];
        const waiting = await receiptOf(world, 'second');
        released.resolve();
        await first;

        expect(beside).toMatchObject([{ outcome: 'busy' }, { outcome: 'processed' }]);
        expect(waiting.failureCount).toBe(0);
        expect(await consume(succeed, 'second')).toMatchObject({ outcome: 'processed' });
      });
    }
  });

  describe('a direct call', () => {
    test('logs the first failure, a different error, a lost lease and the dead letter, each once', async () => {
      const errors = [new TypeError('a'), new TypeError('a'), new TypeError('b')];
      const permanent = new PermanentError('c');

      for (const error of errors) {
        await consume(throwing(error));
        world.time.advance(60_000);
      }
      await lapse();
      await consume(throwing(permanent));
      await consume(uncalled);

      const about = { messageId: 'm-1', consumer: 'billing' };
      expect(world.logged.filter(({ event }) => /^message_(not_handled|rejected)$/.test(String(event)))).toEqual([
        { event: 'message_not_handled', ...about, error: errors[0] },
        { event: 'message_not_handled', ...about, error: errors[2] },
        { event: 'message_not_handled', ...about },
        { event: 'message_rejected', ...about, error: permanent },
      ]);
    });
  });

  describe('a call by a broker consumer', () => {
    test('skips busyWait, and reports new failures instead of logging them', async () => {
      world = await refresh(world, { busyWait: '5s' });
      const attempt = (text: string) => brokerInbox().attempt(aMessage(), throwing(new Error(text)));

      expect(await attempt('a')).toMatchObject({ outcome: 'failed', isNewFailure: true });
      expect(await attempt('a')).toMatchObject({ outcome: 'busy' });
      world.time.advance(60_000);
      expect(await attempt('a')).toMatchObject({ outcome: 'failed', isNewFailure: false });
      world.time.advance(60_000);
      expect(await attempt('b')).toMatchObject({ outcome: 'failed', isNewFailure: true });
      expect(world.logged).toEqual([]);
    });

    test("distinguishes an invalid message and a callback's database error from an outage", async () => {
      const inbox = brokerInbox();
      const failed = await inbox.attempt(aMessage(), async ({ em }) => void (await em.execute('select * from absent')));

      expect(failed).toMatchObject({ outcome: 'failed' });
      expect(await inbox.attempt(aMessage({ content: 'other' }), uncalled)).toMatchObject({ outcome: 'invalid' });
      expect(await inbox.attempt(aMessage({ id: '' }), uncalled)).toMatchObject({ outcome: 'invalid' });
    });

    test('distinguishes a rejected receipt from an outage', async () => {
      const inbox = brokerInbox();
      await inbox.attempt(aMessage(), succeed);
      await execute('create unique index one_per_name on durable_inbox_message (name)');
      const skipped = await inbox.attempt(aMessage({ id: 'm-2' }), uncalled);
      await execute(`drop index one_per_name ${isMysql(driver) ? 'on durable_inbox_message' : ''}`);

      const [add, drop] =
        driver === 'sqlite'
          ? [
              "create trigger refuse before insert on durable_inbox_message begin select raise(abort, 'no'); end",
              'drop trigger refuse',
            ]
          : [
              "alter table durable_inbox_message add constraint refuse check (message_id <> 'm-2')",
              'alter table durable_inbox_message drop constraint refuse',
            ];
      await execute(add);
      const refused = await inbox.attempt(aMessage({ id: 'm-2' }), uncalled);
      await execute(drop);

      expect([skipped.outcome, refused.outcome]).toEqual(['refused', 'refused']);
    });

    test('finds the inbox unavailable, and probes it', async () => {
      const inbox = brokerInbox();

      const during = await withoutInbox(async () => [await inbox.attempt(aMessage(), uncalled), await inbox.probe()]);

      expect(during).toMatchObject([{ outcome: 'unavailable', error: expect.any(Error) }, false]);
      expect(await inbox.probe()).toBe(true);
    });

    test("is refused with the application's own consume(), whose receipts may be in another database", () => {
      const { unitOfWork } = world;
      const consume: typeof unitOfWork.consume = (...given) => unitOfWork.consume(...given);

      for (const base of [null, unitOfWork]) {
        const wrapper = Object.create(base, { consume: { value: consume } }) as typeof unitOfWork;
        expect(() => brokerInbox(wrapper)).toThrow('`unitOfWork.requestContext`');
      }
    });
  });

  describe('a message that its broker is about to discard', () => {
    test('is listed before its first try, and until a later delivery is processed', async () => {
      await brokerInbox().listNearLimit(aMessage());
      expect(await listed()).toMatchObject([{ id: 'm-1', failureCount: 0, lastError: discardedError }]);

      await consume(throwing(new Error('no')));
      expect(await listed()).toMatchObject([{ lastError: expect.stringMatching(/delivery limit.*Error: no/s) }]);

      world.time.advance(60_000);
      await consume(handleOrder);
      expect(await stored(world)).toEqual(handled);
      expect(await listed()).toEqual([]);
    });

    test('stays listed when its last try crashes, and can be replayed', async () => {
      await lapse();
      await brokerInbox().listNearLimit(aMessage());
      await lapse();
      expect(await listed()).toMatchObject([{ lastError: `${discardedError}\nlast error: ${leaseExpiredError}` }]);

      expect(await operator().replay('m-1', 'billing')).toBe('waits_for_delivery');
      expect(await listed()).toEqual([]);
      await consume(handleOrder);
      expect(await stored(world)).toEqual(handled);
    });

    test('keeps its snooze and is not pruned', async () => {
      await consume(throwing(new SnoozeError('5h')));
      await brokerInbox().listNearLimit(aMessage());
      world.time.advance(1000);

      expect(await world.unitOfWork.prune({ olderThan: 0, consumers: ['billing'] })).toBe(0);
      expect(await consume(uncalled)).toMatchObject({ outcome: 'busy' });
      expect(await listed()).toHaveLength(1);
    });

    test('is not listed or replayed if it was processed', async () => {
      await consume();
      await brokerInbox().listNearLimit(aMessage());

      expect(await listed()).toEqual([]);
      expect(await operator().replay('m-1', 'billing')).toBe('not_dead_lettered');
    });

    test('is paged in one order with dead-lettered messages', async () => {
      for (const id of ['a', 'b', 'c', 'd']) {
        await (id === 'a' || id === 'c'
          ? brokerInbox().listNearLimit(aMessage({ id }))
          : consume(throwing(new PermanentError('no')), id));
        world.time.advance(1);
      }

      const first = await operator().list({}, { limit: 3 });
      const second = await operator().list({}, { limit: 3, cursor: first.next! });

      expect([first, second].map(({ messages }) => messages.map(({ id }) => id))).toEqual([['d', 'c', 'b'], ['a']]);
    });
  });

  describe('a missing migration', () => {
    const wrapping: Work = unit =>
      handleOrder(unit).catch(cause => Promise.reject(new Error('order failed', { cause })));
    const swallowing: Work = unit => handleOrder(unit).catch(() => {});
    const outcomesOf = async (...callbacks: Work[]) => {
      const outcomes: string[] = [];
      for (const work of callbacks) {
        outcomes.push((await consume(work)).outcome);
        world.time.advance(600_000);
      }
      return outcomes;
    };

    test.each([
      ['processed', handleOrder],
      ['dead_lettered', uncalled],
    ])("doesn't use up the retries of a message that is %s in the end", async (outcome, last) => {
      world = await refresh(world, { maxFailures: 1 });
      await execute('alter table durable_job rename column subject to renamed');
      const before = await outcomesOf(handleOrder, handleOrder, wrapping, swallowing);
      await execute('alter table durable_job rename column renamed to subject');

      expect(before).toEqual(['failed', 'failed', 'failed', 'failed']);
      expect(await outcomesOf(uncalled, last)).toEqual(['failed', outcome]);
    });
  });

  describe('under the frozen clock of `testJobs()`', () => {
    const deliveryWith = (busyWait: '1h' | 20) => {
      const logger = { info() {}, warn() {}, error() {} };
      const jobs = new Jobs<Em>({ orm: world.orm, logger, unitOfWork: { busyWait, busyCheckEvery: 5 } });
      return { kit: testJobs(jobs), deliver: (work: Work) => jobs.unitOfWork.consume(aMessage(), 'billing', work) };
    };

    test('a failed message is busy until the test advances the clock', async () => {
      const { kit, deliver } = deliveryWith('1h');
      await deliver(uncalled);

      expect(await deliver(succeed)).toMatchObject({ outcome: 'busy' });
      kit.clock.advance('1m');
      expect(await deliver(succeed)).toMatchObject({ outcome: 'processed' });
    });

    test('a duplicate waits for the delivery that holds the message', async () => {
      const { deliver } = deliveryWith('1h');
      const results = await Promise.all([deliver(handleOrder), deliver(handleOrder)]);

      expect(results.map(({ outcome }) => outcome).sort()).toEqual(['already_processed', 'processed']);
    });

    if (driver !== 'sqlite') {
      test('that wait ends after `busyWait`', async () => {
        const { deliver } = deliveryWith(20);
        const [begun, ended] = [gate(), gate()];
        const first = deliver(() => (begun.resolve(), ended.promise));
        await begun.promise;

        expect(await deliver(uncalled).finally(ended.resolve)).toMatchObject({ outcome: 'busy' });
        await first;
      });
    }
  });
});
