import { beforeEach, describe, expect, test } from '@jest/globals';
import { ReplayOutOfOrderError, type InboxFilter } from '../../src/index.ts';
import { inboxAccess, type InboxAccess } from '../../src/unit-of-work/broker-call.ts';
import { Operator } from '../cli/support/operator.ts';
import { everything, textOf, Visitor } from '../dashboard/support/visitor.ts';
import { adapterOf } from '../support/adapter.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { search, useDeadLetters } from './support/dead-letters.ts';

const all = { limit: 'all' } as const;
const numbered = (prefix: string, length: number) => Array.from({ length }, (_, n) => `${prefix}-${n}`);

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, addWaiting, stored, execute } = useDeadLetters(on);
  const heldKeys = async (filter?: InboxFilter) => (await on.jobs.inbox.heldKeys(filter)).keys;
  const problems = async () => (await on.jobs.health()).problems ?? [];
  /** An hour ago, in seconds, so that what is due since then is overdue. */
  let first: number;
  const hold = async (key = 'order:42', waiting = ['shipped', 'returned'], id = 'paid') => {
    await add({ id, key, holds: true, at: first - 1 });
    await addWaiting(key, waiting, { first });
  };
  const claim = (id: string) =>
    execute(`update durable_inbox_content set state = 'running', token = 'claim', due_at = ? where message_id = ?`, [on.clock.now() + 6e7, id]); // prettier-ignore

  beforeEach(() => {
    on.clock.advance(7_200_000);
    first = Math.floor(on.clock.now() / 1e6) - 3600;
  });

  describe('a waiting message', () => {
    test('is no dead letter, replay, failing or stuck message', async () => {
      await hold();
      await claim('shipped');
      const { inbox } = on.jobs;

      expect((await inbox.list({ keys: ['order:42'] })).messages).toMatchObject([{ stored: { holdsKey: true } }]);
      expect(await inbox.summarize()).toMatchObject({ deadLetters: { count: 1 }, failing: { count: 0 }, replays: [] });
      expect(await inbox.startedReplays({})).toEqual([]);
      expect((await search(on.jobs, { by: 'failure', depth: 100, limit: 10 })).receipts).toEqual([]);
      expect(await problems()).toEqual(['messages_held', 'messages_dead_lettered']);
      expect(await inbox.replay('returned', 'billing')).toBe('not_dead_lettered');
      expect(await inbox.get('returned', 'billing')).toMatchObject({ isWaiting: true, isReplaying: false });
    });

    test('is none of those either if it was tried before its key was held', async () => {
      await hold();
      await execute(
        `update durable_inbox_message set state = 'processing', token = 't', lease_until = ?, failure_count = 3,
         last_error = 'Error' where message_id = 'returned'`,
        [first * 1e6],
      );

      expect(await on.jobs.inbox.summarize()).toMatchObject({ failing: { count: 0 }, replays: [] });
      expect(await problems()).toEqual(['messages_held', 'messages_dead_lettered']);
      expect(await on.jobs.inbox.discard({ keys: ['order:42'] }, all)).toEqual({ matched: 1, affected: 1 });
    });

    test("doesn't make a new replay look old, or hide an overdue one", async () => {
      for (const key of numbered('key', 102)) await addWaiting(key, [key], { first });
      await add({ id: 'other' });
      await on.jobs.inbox.replay('other', 'billing');

      const idleSince = new Date(Math.floor(on.clock.now() / 1000));
      expect((await on.jobs.inbox.summarize())!.replays).toMatchObject([{ queued: 1, idleSince }]);
      on.clock.advance(600_000);
      expect(await problems()).toContain('messages_stuck');
    });

    test('is found by its key after the holder, however many wait', async () => {
      await hold('order:42', numbered('w', 600));
      const [holder, next] = (await search(on.jobs, 'order:42', { depth: 1 })).receipts;

      expect([holder, next]).toMatchObject([{ id: 'paid' }, { state: 'waiting', key: 'order:42' }]);
    });

    test.each<InboxFilter>([{}, { keys: ['order:42'] }, { ids: ['paid', 'shipped', 'returned'] }])(
      'survives a discard of %j',
      async filter => {
        await hold();

        expect(await on.jobs.inbox.discard(filter, all)).toEqual({ matched: 1, affected: 1 });
        expect(await stored('queued')).toEqual(['returned', 'shipped']);
      },
    );

    test('survives a repeated discard of its key after it has failed once', async () => {
      await hold();
      await on.jobs.inbox.discard({ keys: ['order:42'] }, all);
      await execute(`update durable_inbox_content set token = null, due_at = 1 where message_id = 'shipped'`);
      await execute(
        `update durable_inbox_message set failure_count = 1, last_error = 'Error' where message_id = 'shipped'`,
      );

      expect(await on.jobs.inbox.discard({ keys: ['order:42'] }, all)).toEqual({ matched: 1, affected: 0, running: 1 });
      expect(await stored()).toEqual(['returned', 'shipped']);
    });

    test('is stuck if it has no key, and no consumer runs it', async () => {
      const inbox = Reflect.get(on.jobs.unitOfWork, inboxAccess) as InboxAccess;
      const message = { id: 'moved', name: 'order.paid', version: '1', content: '{}' };
      const delivery = { copy: { fields: {}, body: Buffer.alloc(0) }, source: 'billing', isRedelivery: true };
      const place = { key: null, isOrdered: false, position: undefined, sentAt: undefined, arrivedAt: 1 };
      await inbox
        .deadLettersOf('billing', { addresses: ['billing'] })
        .store({ message, ...delivery, ...place }, 'waiting');
      expect(await problems()).toEqual([]);

      on.clock.advance(600_000);
      expect(await problems()).toEqual(['messages_stuck']);
    });

    test.each(['null', '?'])('survives the discard that frees it, and during which it fails (%#)', async finishedAt => {
      await hold();
      const selection = await adapterOf(on.orm.em, on.clock).stores.inbox.select({ keys: ['order:42'] }, 'discard');

      for await (const batch of selection.batches(() => 250)) {
        await selection.change(batch, {});
        await claim('shipped');
        await execute(
          `update durable_inbox_message set failure_count = 1, last_error = 'Error', finished_at = ${finishedAt}
           where message_id = 'shipped'`,
          finishedAt === '?' ? [on.clock.now()] : [],
        );
      }

      expect(await stored()).toEqual(['returned', 'shipped']);
    });
  });

  describe('heldKeys()', () => {
    test('has the holder and its backlog, and health() has no names', async () => {
      const key = 'k'.repeat(300);
      await add({ id: 'gave up', key, at: 1 }, { id: 'alone', key: 'order:7', holds: true, at: 2 });
      await add({ id: 'unordered', key: 'order:8', holds: true, ordered: false }, { id: 'keyless', holds: true });
      await hold(key);
      const backlog = { waiting: { count: 2, isMore: false }, since: new Date((first - 1) * 1000) };
      const none = { waiting: { count: 0, isMore: false }, since: new Date(2000) };
      const of = { consumer: 'billing', source: 'shop/billing' };

      expect(await on.jobs.inbox.heldKeys()).toEqual({
        keys: [
          { ...of, key, holderId: 'paid', nextId: 'shipped', ...backlog },
          { ...of, key: 'order:7', holderId: 'alone', nextId: null, ...none },
        ],
        isMore: false,
      });
      expect(await heldKeys({ keys: [key] })).toMatchObject([{ key }]);
      expect(await heldKeys({ consumers: ['shipping'] })).toEqual([]);
      expect((await on.jobs.health()).checks.messages).toEqual({
        status: 'degraded',
        problem: expect.stringContaining('dead letters hold the keys'),
        lagMs: 0,
        heldKeys: [backlog, none],
      });
    });

    test('finds an old holder with waiting messages behind many newer holders, and after a day', async () => {
      await hold();
      await add(...numbered('new', 1001).map(id => ({ id, key: id, holds: true, at: first })));
      on.clock.advance(2 * 86_400_000);
      const { keys, isMore } = await on.jobs.inbox.heldKeys();

      expect([keys[0]!.holderId, keys.length, isMore]).toEqual(['paid', 100, true]);
      expect(await problems()).toEqual(['messages_held']);
    });

    test.each<[string, () => Promise<unknown>]>([
      ['a replay', () => on.jobs.inbox.replay('paid', 'billing')],
      ['a discard', () => on.jobs.inbox.discard({}, all)],
    ])('lists a key again if no consumer runs its messages after %s', async (_, free) => {
      await hold();
      await free();
      expect(await heldKeys()).toEqual([]);

      on.clock.advance(301_000);
      expect(await heldKeys()).toMatchObject([{ key: 'order:42', holderId: null, source: 'shop/billing' }]);
      expect(await problems()).toContain('messages_stalled');
    });

    test("doesn't take a live message for the progress of a key that nobody runs", async () => {
      await addWaiting('order:42', ['shipped'], { first });
      await addWaiting('order:43', ['live'], { first });
      const since = on.clock.now() - 300e6;
      await execute(`delete from durable_inbox_content where message_id = 'live'`);
      await execute(
        `update durable_inbox_message set state = 'processed', received_at = ?, finished_at = ? where message_id = 'live'`,
        [since - 1e6, since + 1e6],
      );

      expect(await problems()).toContain('messages_stalled');
    });

    test('lists a key whose next message has snoozed for hours', async () => {
      await addWaiting('order:42', ['shipped', 'returned'], { first });
      await execute(`update durable_inbox_content set due_at = ? where message_id = 'shipped'`, [on.clock.now() + 6 * 3.6e9]); // prettier-ignore

      expect(await heldKeys()).toMatchObject([{ key: 'order:42', holderId: null, nextId: 'shipped' }]);
    });

    test("doesn't list a key while a consumer has claimed its message, or is between two", async () => {
      await addWaiting('order:42', ['shipped', 'returned'], { first });
      await claim('shipped');
      expect(await heldKeys()).toEqual([]);

      await execute(`delete from durable_inbox_content where message_id = 'shipped'`);
      await execute(`update durable_inbox_message set state = 'processed', finished_at = ? where message_id = 'shipped'`, [on.clock.now()]); // prettier-ignore
      expect(await heldKeys()).toEqual([]);
    });
  });

  describe('the replay of a letter that gave up its key', () => {
    test('is refused before any change, unless the caller accepts the order', async () => {
      await add({ id: 'holder', key: 'a', holds: true }, { id: 'old', key: 'b' }, { id: 'older', key: 'b' });
      const { inbox } = on.jobs;

      await expect(inbox.replay('old', 'billing')).rejects.toThrow(ReplayOutOfOrderError);
      await expect(inbox.replayAll({}, all)).rejects.toMatchObject({ code: 'REPLAY_OUT_OF_ORDER', count: 2 });
      await expect(inbox.replayAll({}, { ...all, outOfOrder: 'false' as never })).rejects.toThrow('outOfOrder');
      expect([await stored('queued'), await execute('select * from durable_job_audit')]).toEqual([[], []]);

      expect(await inbox.replay('old', 'billing', { outOfOrder: true })).toBe('resent');
      expect(await inbox.replayAll({}, { ...all, outOfOrder: true })).toEqual({ matched: 3, affected: 2 });
    });

    test('differs from that of a holder, and of a letter without a key or without order', async () => {
      await add({ id: 'holder', key: 'a', holds: true }, { id: 'keyless' }, { id: 'any', key: 'a', ordered: false });

      expect(await on.jobs.inbox.replayAll({}, all)).toEqual({ matched: 3, affected: 3 });
    });
  });

  describe('an operator', () => {
    const secret = { id: 'secret', key: 'tok_4711', content: '{"token":"tok_4711"}', holds: true };

    test.each(['overview', 'messages'])('sees held keys on the page %s, masked and with buttons', async page => {
      await hold();
      await add(secret);
      const read = async (access = everything) => textOf((await new Visitor(on).get({ page }, access)).text);

      expect(await read()).toMatch(/Held keys .* order:42 for billing paid Error: refused 2 1 h ago Retry Skip…/);
      expect(await read()).not.toContain('tok_4711');
      expect(await read({ ...everything, may: 'read' })).not.toMatch(/Retry Skip…/);
    });

    test('sees a waiting message without a button that erases it', async () => {
      await hold();
      const text = textOf((await new Visitor(on).get({ page: 'message', id: 'shipped' })).text);

      expect(text).toContain('waiting for its key');
      expect(text).not.toContain('Discard');
    });

    test('frees a key with the commands that `status` prints', async () => {
      await hold();
      await add(secret);
      const operator = new Operator(on);
      const { code, out } = await operator.types('status');

      expect([code, out]).toEqual([1, expect.stringMatching(/Key order:42 of billing is held by paid .*2 messages/)]);
      expect(out + (await operator.types('messages', '--json')).out).not.toContain('tok_4711');
      expect((await operator.types('messages', '--key', 'order:42')).out).toContain('→ messages replay paid billing');
      expect((await operator.types('find', 'order:42')).out).toMatch(/^shipped .* waiting /m);

      const skip = /to skip it +→ (.*)/.exec(out)![1]!.split(' ');
      expect((await operator.types(...skip, '--yes', '--database', 'shop')).code).toBe(0);
      expect(await stored('queued')).toEqual(['returned', 'shipped']);
    });
  });
});
