import { describe, expect, test } from '@jest/globals';
import { Jobs, PermanentError, type InboxFilter, type JobsEvent } from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { adapterOf } from '../support/adapter.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { search, useDeadLetters, type DeadLetter } from './support/dead-letters.ts';

const all = { limit: 'all' } as const;
const inAnyOrder = { ...all, outOfOrder: true };
const second = (count: number) => new Date(count * 1000);
const many = (count: number, fields: (index: number) => Partial<DeadLetter> = () => ({})) =>
  Array.from({ length: count }, (_, index) => ({ id: `m-${String(index).padStart(4, '0')}`, ...fields(index) }));

const oddKeys = [
  ...['order:a', 'Order:A', 'order:a ', 'order:á', '', 'a?b', `a'"\\%_`, '😀'.repeat(127), 'f'.repeat(64)],
  ...['k'.repeat(255), 'k'.repeat(256), 'k'.repeat(5000), 'a\0b', 'a\ud800', 'a\ud801', 'a\ufffd'],
];

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, stored, execute } = useDeadLetters(on);
  const listed = async (filter?: InboxFilter) => (await on.jobs.inbox.list(filter)).messages.map(({ id }) => id);
  const eventsOf = async (call: () => Promise<unknown>) => {
    const events: JobsEvent[] = [];
    const unsubscribe = on.jobs.events.subscribe(event => void events.push(event));
    await call().finally(unsubscribe);
    return events;
  };
  const replayedBy = async (call: () => Promise<unknown>) =>
    (await eventsOf(call)).flatMap(event => (event.event === 'message_replayed' ? event.messageId : []));

  describe('list() and get()', () => {
    test('only a stored message has `stored`', async () => {
      await add(
        { id: 'unstored', state: null },
        { id: 'unreadable', state: 'unreadable' },
        { id: 'queued', state: 'queued', key: 'order:1' },
        { id: 'stored', key: 'order:2' },
        { id: 'stored', consumer: 'shipping', state: null },
      );

      const { messages } = await on.jobs.inbox.list();

      expect(messages.map(message => ('stored' in message ? message.stored : 'absent'))).toEqual([
        'absent',
        { key: 'order:2', isReplaying: false, isReplayable: true },
        { key: 'order:1', isReplaying: true, isReplayable: true },
        { key: null, isReplaying: false, isReplayable: false },
        'absent',
      ]);
    });

    test("only a message whose key doesn't order it has `isOrdered`", async () => {
      await add({ id: 'a', key: 'k', ordered: false }, { id: 'b', ordered: false }, { id: 'c', key: 'k' });

      const { messages } = await on.jobs.inbox.list();

      expect(messages.map(({ stored }) => stored!.isOrdered)).toEqual([undefined, undefined, false]);
      expect(await on.jobs.inbox.get('a', 'billing')).toMatchObject({ key: 'k', isOrdered: false });
    });

    test.each<[InboxFilter, string[]]>([
      [{ ids: ['a', 'c', 'processed', 'live'] }, ['c', 'a']],
      [{ keys: ['k1'] }, ['b', 'a']],
      [{ keys: ['k1', 'k2'], consumers: ['billing'] }, ['c', 'a']],
      [{ keys: ['k1', 'k2'], names: ['order.sent'] }, ['c']],
      [{ keys: ['k1'], ids: ['a', 'c'] }, ['a']],
      [{ keys: ['k1'], since: second(2) }, ['b']],
      [{ ids: ['a', 'b'], consumers: ['shipping'] }, ['b']],
      [{ since: second(2), before: second(4) }, ['c', 'b']],
      [{ since: second(2).toTemporalInstant(), before: second(4).toTemporalInstant() }, ['c', 'b']],
      [{ keys: [] }, []],
      [{ ids: [] }, []],
    ])('the filter %j selects %j, also in bulk calls', async (filter, ids) => {
      await add(
        { id: 'a', key: 'k1' },
        { id: 'b', key: 'k1', consumer: 'shipping', receipt: 'failed' },
        { id: 'c', key: 'k2', name: 'order.sent', receipt: 'processing' },
        { id: 'd' },
        { id: 'processed', key: 'k1', receipt: 'processed', at: 2 },
        { id: 'live', receipt: 'failed', state: null, at: null },
      );
      const before = await stored();
      const answer = { matched: ids.length, affected: ids.length };

      expect(await listed(filter)).toEqual(ids);
      expect(await on.jobs.inbox.replayAll(filter, inAnyOrder)).toEqual(answer);
      expect(await stored('queued')).toEqual(ids.toSorted());
      // A failing message may be an unstored replay, so a discard reports that it has left it.
      const left = filter.ids?.includes('live') && { matched: ids.length + 1, running: 1 };
      expect(await on.jobs.inbox.discard(filter, all)).toEqual({ ...answer, ...left });
      expect(await stored()).toEqual(before.filter(id => !ids.includes(id)));
    });

    test('the messages of a key are listed in pages, also if they failed at the same time', async () => {
      await add(...many(5, () => ({ key: 'k', at: 1 })));

      const first = await on.jobs.inbox.list({ keys: ['k'] }, { limit: 3 });
      const rest = await on.jobs.inbox.list({ keys: ['k'] }, { limit: 3, cursor: first.next! });

      expect([...first.messages, ...rest.messages].map(({ id }) => id.at(-1)).join('')).toBe('43210');
      expect(rest.next).toBeNull();
    });

    test('any string is a key that matches only itself, and is returned unchanged', async () => {
      await add(...oddKeys.map((key, index) => ({ id: `m-${index}`, key, content: '{"key":"another"}' })));

      for (const [index, key] of oddKeys.entries()) {
        const id = `m-${index}`;
        expect((await on.jobs.inbox.list({ keys: [key] })).messages).toMatchObject([{ id, stored: { key } }]);
        expect(await on.jobs.inbox.get(id, 'billing')).toMatchObject({ key });
        expect(await replayedBy(() => on.jobs.inbox.replayAll({ keys: [key] }, inAnyOrder))).toEqual([id]);
        expect(await on.jobs.inbox.discard({ keys: [key] }, { ...all, actor: 'ann' })).toMatchObject({ affected: 1 });
      }
    });

    test('get() returns a stored message until it is processed', async () => {
      await add(
        { id: 'a', key: 'order:1', content: 'é\0😀' },
        { id: 'claimed', receipt: 'failed', state: 'running', at: null },
        { id: 'processed', receipt: 'processed' },
        { id: 'unstored', state: null },
      );

      expect(await on.jobs.inbox.get('a', 'billing')).toEqual({
        ...{ id: 'a', name: 'order.paid', version: '1', content: 'é\0😀' },
        ...{ key: 'order:1', isReplaying: false, isReplayable: true, source: 'shop/billing' },
      });
      expect(await on.jobs.inbox.get('claimed', 'billing')).toMatchObject({ isReplaying: true });
      expect(await on.jobs.inbox.get('a', 'shipping')).toBeNull();
      for (const id of ['processed', 'unstored', 'unknown']) expect(await on.jobs.inbox.get(id, 'billing')).toBeNull();
    });

    test('a damaged document is shown as the content', async () => {
      await add({ id: 'a', key: 'k'.repeat(300) });
      await execute(`update durable_inbox_content set document = 'null'`);

      expect(await on.jobs.inbox.get('a', 'billing')).toMatchObject({ content: 'null' });
      expect(await listed()).toEqual(['a']);
    });
  });

  describe('replay()', () => {
    test.each(['stored', 'running'] as const)('queues %s content once, and leaves it listed', async state => {
      await add({ id: 'a', state }, { id: 'a', consumer: 'shipping' });
      const receipts = await execute('select * from durable_inbox_message');
      const replay = async () => expect(await on.jobs.inbox.replay('a', 'billing', { actor: 'ann' })).toBe('resent');

      expect(await eventsOf(replay)).toMatchObject([{ event: 'message_replayed', actor: 'ann', answer: 'resent' }]);
      expect(await eventsOf(replay)).toEqual([]);

      const rows = await execute(`select consumer from durable_inbox_content where due_at = ? and token is null`, [
        on.clock.now(),
      ]);
      expect(rows).toEqual([{ consumer: 'billing' }]);
      expect(await stored('queued')).toEqual(['a']);
      expect(await execute('select * from durable_inbox_message')).toEqual(receipts);
      expect((await on.jobs.admin.audit()).entries).toMatchObject([{ action: 'replay_message', target: 'a' }]);
    });

    test.each<[string, Partial<DeadLetter>]>([
      ['is unreadable', { state: 'unreadable' }],
      ['a consumer has claimed', { state: 'running', receipt: 'failed', at: null }],
      ['was processed', { receipt: 'processed' }],
    ])("doesn't change a message that %s", async (_, fields) => {
      await add({ id: 'a', ...fields });
      const replay = async () => expect(await on.jobs.inbox.replay('a', 'billing')).toBe('not_dead_lettered');

      expect(await eventsOf(replay)).toEqual([]);
      expect(await stored('queued')).toEqual([]);
    });
  });

  describe('replayAll()', () => {
    test('changes only stored, replayable messages, and counts the others as matched', async () => {
      await add({ id: 'a', state: null }, { id: 'b', state: 'unreadable' }, { id: 'c', state: 'queued' }, { id: 'd' });

      expect(await on.jobs.inbox.replayAll({}, { ...all, preview: true })).toEqual({ matched: 4, affected: 1 });
      expect(await stored('queued')).toEqual(['c']);
      expect(await on.jobs.inbox.replayAll({}, { limit: 1 })).toEqual({ matched: 4, affected: 1 });
      expect(await stored('queued')).toEqual(['c', 'd']);
      expect(await listed()).toHaveLength(4);
    });

    test.each<InboxFilter>([{}, { keys: ['k0', 'k1'] }, { ids: many(600).map(({ id }) => id) }])(
      'marks the oldest first, across batches and calls with a limit, although ordinals tie (filter %#)',
      async filter => {
        const messages = many(600, index => ({ key: `k${index % 2}`, ordinal: 100 - Math.floor(index / 60) }));
        await add(...messages);
        const oldestFirst = messages.toSorted((a, b) => a.ordinal! - b.ordinal!).map(({ id }) => id);
        const progress: number[] = [];

        const first = await replayedBy(() => on.jobs.inbox.replayAll(filter, { ...inAnyOrder, limit: 260 }));
        const rest = await replayedBy(() => {
          return on.jobs.inbox.replayAll(filter, {
            ...inAnyOrder,
            onProgress: ({ affected }) => progress.push(affected),
          });
        });

        expect(first).toEqual(oldestFirst.slice(0, 260));
        expect(rest).toEqual(oldestFirst.slice(260));
        expect(progress[0]).toBeLessThanOrEqual(250);
        expect(progress.at(-1)).toBe(340);
      },
    );

    test('one limit covers all consumers', async () => {
      await add(...many(6, index => ({ consumer: `consumer-${index % 3}` })));

      expect(await on.jobs.inbox.replayAll({}, { limit: 3, preview: true })).toEqual({ matched: 6, affected: 3 });
      expect(await on.jobs.inbox.replayAll({}, { limit: 3 })).toEqual({ matched: 6, affected: 3 });
      expect(await stored('queued')).toEqual(['m-0000', 'm-0001', 'm-0003']);
    });
  });

  describe('discard()', () => {
    test('erases content and error, skips a redelivery, and leaves a receipt that prune() deletes', async () => {
      const { unitOfWork, inbox } = new Jobs({ orm: on.orm, clock: on.clock, logger: new Log() });
      const message = { id: 'unstored', name: 'user.joined', version: '1', content: 'ann@example.test' };
      const deliver = () => unitOfWork.consume(message, 'billing', () => Promise.reject(new PermanentError('ann@')));
      await deliver();
      await add({ id: 'a', content: 'ann@', error: 'ann@' }, { id: 'b', state: 'unreadable', content: 'ann@' });

      expect(await inbox.discard({}, { ...all, preview: true })).toEqual({ matched: 3, affected: 3 });
      expect(await listed()).toHaveLength(3);
      expect(await inbox.discard({}, { ...all, actor: 'bob' })).toEqual({ matched: 3, affected: 3 });

      for (const table of ['durable_inbox_message', 'durable_inbox_content', 'durable_job_audit']) {
        expect((await execute(`select * from ${table}`)).flatMap(Object.values).join()).not.toContain('ann@');
      }
      expect(await deliver()).toMatchObject({ outcome: 'already_processed' });
      on.clock.advance(2 * 86_400_000);
      await unitOfWork.prune({ olderThan: '1d', consumers: ['billing'] });
      expect(await execute('select * from durable_inbox_message')).toEqual([]);
    });

    test("leaves another consumer's copy of the message", async () => {
      await add({ id: 'a', state: null }, { id: 'b' }, ...['a', 'b'].map(id => ({ id, consumer: 'shipping' })));

      await on.jobs.inbox.discard({ consumers: ['billing'] }, all);

      expect(await stored()).toEqual(['a', 'b']);
      expect((await on.jobs.inbox.list()).messages).toMatchObject([{ consumer: 'shipping' }, { consumer: 'shipping' }]);
    });

    test('takes the oldest first, across batches and consumers, and emits one event', async () => {
      const messages = many(600, index => ({ consumer: `c${index % 2}`, at: 1 + Math.floor(index / 100) }));
      await add(...messages);

      const events = await eventsOf(() => on.jobs.inbox.discard({}, { limit: 500, actor: 'ann' }));

      expect(events).toEqual([{ event: 'received_messages_discarded', actor: 'ann', discarded: 500 }]);
      expect(await stored()).toEqual(messages.slice(500).map(({ id }) => id));
    });

    test('with a limit inside a batch, takes the oldest of all consumers', async () => {
      const messages = many(300, index => ({ consumer: `c${index % 2}` }));
      await add(...messages);

      await on.jobs.inbox.discard({}, { limit: 260 });

      expect(await stored()).toEqual(messages.slice(260).map(({ id }) => id));
    });

    test('reports the committed batches if onProgress throws', async () => {
      await add(...many(251));
      const onProgress = () => {
        throw new Error('stop');
      };

      const events = await eventsOf(() => expect(on.jobs.inbox.discard({}, { ...all, onProgress })).rejects.toThrow());

      expect(events).toMatchObject([{ discarded: 250 }]);
      expect(await stored()).toEqual(['m-0250']);
    });
  });

  describe.each([
    ['replayAll', 'replay_message', 'resent'],
    ['discard', 'discard_message', 'discarded'],
  ] as const)('%s() as a bulk call', (method, action, answer) => {
    test('writes one audit entry for the call and one for each message, and none for a preview', async () => {
      await add({ id: 'a', key: 'k', holds: true }, { id: 'b', key: 'k', holds: true, consumer: 'shipping' });
      const filter = { keys: ['k'], since: second(1) };

      await on.jobs.inbox[method](filter, { ...all, actor: 'ann', preview: true });
      await on.jobs.inbox[method](filter, { ...all, actor: 'ann' });

      const [call, ...changes] = (await on.jobs.admin.audit()).entries.toReversed();
      expect(call).toMatchObject({ action, actor: 'ann', target: null });
      expect(call!.details).toEqual({ filter: { keys: ['k'], since: second(1).toJSON() }, limit: 'all', inbox: true });
      expect(changes.map(entry => [entry.action, entry.target, entry.answer, entry.callId, entry.details])).toEqual([
        [action, 'a', answer, call!.id, { consumer: 'billing' }],
        [action, 'b', answer, call!.id, { consumer: 'shipping' }],
      ]);
    });

    test('leaves out messages that fail while it runs, and so ends', async () => {
      await add(...many(3));
      const { inbox } = adapterOf(on.orm.em, on.clock).stores;
      const selection = await inbox.select({}, method === 'discard' ? 'discard' : 'replay');
      const failAgain = (id: string) =>
        execute(`update durable_inbox_message set finished_at = 999000000 where message_id = '${id}'`);
      const changed: string[] = [];

      await add({ id: 'later' });
      await failAgain('m-0001');
      for await (const batch of selection.batches(() => 10)) {
        await failAgain('m-0002');
        changed.push(...(await selection.change(batch, {})));
      }

      expect(changed).toEqual(['m-0000']);
    });

    test('reaches every match beyond one index range, although positions tie and whole ranges have no match', async () => {
      const position = (index: number) => 1 + (index < 700 ? 0 : Math.floor(index / 3));
      const name = (index: number) => (index < 800 || index >= 1900 ? 'sought' : 'other');
      const receipt = (index: number) => (index % 10 === 0 ? 'failed' : 'dead_lettered');
      await add(...many(2000, i => ({ at: position(i), ordinal: position(i), name: name(i), receipt: receipt(i) })));
      await add({ id: 'z', consumer: 'shipping', name: 'sought', ordinal: 0 });

      expect(await on.jobs.inbox[method]({ names: ['sought'] }, all)).toEqual({ matched: 901, affected: 901 });
      expect(await stored('stored')).toHaveLength(1100);
    });

    test('two concurrent calls change each message once', async () => {
      await add(...many(300));

      const answers = await Promise.all([1, 2].map(() => on.jobs.inbox[method]({}, all)));

      expect(answers[0]!.affected + answers[1]!.affected).toBe(300);
    });

    test.each<[string, unknown, unknown?]>([
      ['keys', { keys: undefined }],
      ['since', { consumers: ['billing'], since: undefined }],
      ['keys', { keys: [undefined] }],
      ['keys', { keys: 'order:42' }],
      ['ids', { ids: null }],
      ['ids', { ids: ['a\0'] }],
      ['before', { before: new Date(NaN) }],
      ['key', { key: 'order:42' }],
      ['filter', undefined],
      ['filter', Promise.resolve({ keys: ['k'] })],
      ['limit', {}, {}],
      ['dryRun', {}, { ...all, dryRun: true }],
    ])('rejects an invalid `%s` (%j), and changes nothing', async (option, filter, options = all) => {
      await add({ id: 'a' });

      const call = on.jobs.inbox[method](filter as never, options as never);

      await expect(call).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
      expect(await stored('stored')).toEqual(['a']);
    });
  });

  describe('the message search', () => {
    const found = async (...given: [string, Parameters<typeof search>[2]?]) =>
      (await search(on.jobs, ...given)).receipts.map(({ id }) => id).sort();
    /** Hides what the content has after `secret=`. */
    const mask = (text: string, _: string, { content } = { content: '' }) => {
      const secret = /secret=(\w+)/.exec(content)?.[1];
      return secret === undefined ? text : text.replaceAll(secret, '***');
    };

    test('finds an exact key beyond its depth, and other spellings within it', async () => {
      await add({ id: 'old', key: 'order:42' }, ...many(20), { id: 'new', key: 'order-42' });
      await add({ id: 'other', key: 'order:420' }, { id: 'processed', key: 'order:42', receipt: 'processed' });

      expect(await found('order:42', { depth: 5 })).toEqual(['new', 'old']);
      expect(await found('Order #42', { depth: 5 })).toEqual(['new']);
      expect(await found('Order #42')).toEqual(['new', 'old']);
      expect(await found('42')).toEqual(['new', 'old']);
    });

    test('finds a key that is stored as its hash, and a message whose replay is running', async () => {
      const key = '😀'.repeat(128);
      await add({ id: 'a', key, state: 'running', receipt: 'failed', at: null });

      expect((await search(on.jobs, key)).receipts).toMatchObject([
        { id: 'a', key, state: 'failed', stored: { key, isReplaying: true, isReplayable: true } },
      ]);
    });

    test.each([10, 200_000])('masks error and key with stored content of %i characters', async size => {
      const content = `${'x'.repeat(size)} secret=hunter2`;
      await add({ id: 'a', key: 'user:hunter2', error: 'hunter2 is wrong', content });
      await add({ id: 'b', error: 'hunter2 is wrong', content, receipt: 'processed' });

      const { receipts } = await search(on.jobs, { by: 'id', ids: ['a', 'b'] }, { mask });

      expect(receipts).toMatchObject([{ key: 'user:***', lastError: '*** is wrong' }, { lastError: '*** is wrong' }]);
      expect(receipts.map(receipt => receipt.stored?.key)).toEqual(['user:***', undefined]);
      for (const guess of ['user:hunter2', 'hunter2', 'hunt']) expect(await found(guess, { mask })).toEqual([]);
      expect(await found('user', { mask })).toEqual(['a']);
    });
  });
});
