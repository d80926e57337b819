import { beforeEach, expect, test } from '@jest/globals';
import { createDashboard, type DashboardAccess, type DashboardOptions } from '../../src/dashboard/index.ts';
import { Jobs, PermanentError } from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { everything, textOf, Visitor, type Answer } from './support/visitor.ts';

type Fields = Record<string, string>;

const reader = { ...everything, mayReadMessages: true };
const list = { page: 'messages', view: 'received' };
const replayAll = { page: 'bulk-messages', do: 'replay-all-dead-letters' };
const discardAll = { page: 'bulk-messages', do: 'discard-all-dead-letters' };

const queryOf = (link: string) => Object.fromEntries(new URLSearchParams(link.replaceAll('&#38;', '&')));
const linkNamed = ({ text }: Answer, label: string) => queryOf(new RegExp(`href="([^"]*)">${label}`).exec(text)![1]!);
const hiddenFields = (text: string): Fields =>
  Object.fromEntries([...text.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)].map(match => match.slice(1)));

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on);
  const execute = <T = unknown>(statement: string, values: unknown[] = []) =>
    on.orm.em.fork().execute(statement, values) as Promise<T[]>;
  const read = async (query: Fields, access: DashboardAccess = everything, options: Partial<DashboardOptions> = {}) =>
    textOf((await new Visitor(on, options).get(query, access)).text);
  const follow = ({ headers }: Answer) => read(queryOf(headers.get('location')!));
  const listed = async () => (await on.jobs.inbox.list()).messages.map(({ id }) => id).sort();
  const queued = async () => {
    const rows = await execute<{ id: string }>(`select message_id as id from durable_inbox_content where state = 'queued' order by ordinal`); // prettier-ignore
    return rows.map(({ id }) => id);
  };

  /** Adds a dead letter, a second after the last. With `state: null`, it isn't stored. */
  async function add(
    id: string,
    {
      consumer = 'billing',
      name = 'order.paid',
      version = '1',
      content = '{}',
      key = 'order:42',
      ...more
    } = {} as Fields,
    state: string | null = 'stored',
  ) {
    on.clock.advance(1000);
    const { unitOfWork } = new Jobs({ orm: on.orm, clock: on.clock, logger: new Log() });
    const reject = () => Promise.reject(new PermanentError(more.error ?? 'no such account'));
    await unitOfWork.consume({ id, name, version, content }, consumer, reject).catch(() => {});
    if (state !== null) {
      await execute(
        `insert into durable_inbox_content (message_id, consumer, source, ordered, ordering_key, ordinal, state, token, document)
         values (?, ?, '<b>eu</b>/billing', true, ?, ?, ?, ?, ?)`,
        [id, consumer, key, on.clock.now(), state, more.token ?? null, JSON.stringify({ content, key })],
      );
    }
  }

  /** Adds the stored dead letters `n-1` to `n-<count>`, oldest first. */
  async function addMany(count: number) {
    const now = on.clock.now();
    const rows = (row: (n: number) => string) => Array.from({ length: count }, (_, index) => `(${row(index + 1)})`).join(); // prettier-ignore
    await execute(`
      insert into durable_inbox_message (message_id, consumer, name, version, content_hash, state, failure_count, received_at, finished_at)
      values ${rows(n => `'n-${n}', 'billing', 'order.paid', '1', '${'0'.repeat(64)}', 'dead_lettered', 1, ${now}, ${now + n}`)}`);
    await execute(`
      insert into durable_inbox_content (message_id, consumer, source, ordered, ordinal, state, document)
      values ${rows(n => `'n-${n}', 'billing', 'billing', true, ${n}, 'stored', '{"content":"{}","key":null}'`)}`);
    on.clock.advance(1000);
  }

  /** Opens a preview, and returns a function that submits its form. */
  async function preview(query: Fields) {
    const { text } = await visitor.get(query);
    const form = hiddenFields(text);

    return { text: textOf(text), confirm: (typed = form.count ?? '') => visitor.post(query, { ...form, typed }) };
  }

  beforeEach(async () => {
    await execute('delete from durable_inbox_content');
    await execute('delete from durable_inbox_message');
  });

  test.each([
    ['its row', list],
    ['its held key', { page: 'messages', view: 'held' }],
  ])('a discard from %s spares a message whose replay was requested since', async (_, query) => {
    const openForm = async () => {
      const forms = (await visitor.get(query)).text.split('<form');
      return hiddenFields(forms.find(form => form.includes('value="discard-dead-letter"'))!);
    };
    await add('m-1', { token: 'holds' });
    const form = await openForm();
    await on.jobs.inbox.replay('m-1', 'billing');

    expect(await follow(await visitor.post(query, form))).toContain('The message has changed');
    expect(await queued()).toEqual(['m-1']);
    await execute(`update durable_inbox_content set state = 'stored', token = 'holds'`);
    expect(await follow(await visitor.post(query, await openForm()))).toContain('The dead letter was discarded');
  });

  test('a confirmed discard spares a message whose replay was requested after the preview', async () => {
    await add('m-1', { token: 'holds' });
    const { confirm } = await preview(discardAll);
    await on.jobs.inbox.replay('m-1', 'billing');

    expect(textOf((await confirm()).text)).toContain('A replay was requested after the preview');
    expect(await queued()).toEqual(['m-1']);
  });

  test('a stored message is found by its key, and its masked content needs mayReadMessages', async () => {
    await add('m-1', { content: '{"item":"<b>tea</b>","token":"tok_4711"}', error: 'refused tok_4711' });

    expect(await read({ page: 'jobs', text: 'order 42' })).toContain('order.paid@1 key order:42 m-1 · for billing');
    const { text } = await visitor.get({ page: 'message', id: 'm-1' }, reader);
    expect(textOf(text)).toMatch(
      /Stored for billing .*Key order:42 Source <b>eu<\/b>\/billing .*"item": "<b>tea<\/b>", "token": "‹hidden/,
    );
    expect(text).not.toMatch(/<b>|tok_4711/);
    for (const query of [{ page: 'message', id: 'm-1' }, list, replayAll, discardAll] as Fields[]) {
      expect(await read(query)).toContain('refused ‹hidden›');
      expect(await read(query, { ...reader, mayReadMessages: false })).not.toMatch(/tea|refused/);
    }
  });

  // An unreadable Kafka record has the state `stored`.
  test.each(['unreadable', 'stored'] as const)('a base64 body in the state %s is labelled and hidden', async state => {
    const content = Buffer.from('{"password":"geheim\xe4"}', 'latin1').toString('base64');
    await add('unreadable:1', { name: 'unreadable', version: 'base64', content }, state);
    const page = { page: 'message', id: 'unreadable:1' };

    expect(await read(page, reader)).toMatch(/Encoding Base64.*‹hidden binary content›/);
    expect(await read(page, reader)).not.toContain(content);
    expect(await read(page, reader, { redact: 'none' })).toContain(content);
  });

  test('a large content is cut, and shown once for all consumers', async () => {
    const content = JSON.stringify({ scan: 'x'.repeat(240_000) });
    await add('m-1', { content });
    await add('m-1', { content, consumer: 'shipping' });

    const { text } = await visitor.get({ page: 'message', id: 'm-1' }, reader);
    expect(text).toContain('Only the first 200,000 characters');
    expect(text.length).toBeLessThan(300_000);
  });

  test('the list marks each kind of dead letter, and offers a replay only where it has an effect', async () => {
    await add('kept');
    await add('asked', {}, 'queued');
    await add('older', {}, null);
    await add('broken', {}, 'unreadable');

    const rows = (await visitor.get(list)).text.split('<tr').slice(2).map(textOf);
    expect(rows).toEqual([
      expect.stringMatching(/broken .* unreadable Discard…/),
      expect.stringMatching(/older .* not stored Replay Discard…/),
      expect.stringMatching(/asked .* replay requested Discard…/),
      expect.stringMatching(/key order:42 kept .* ago Replay Discard…/),
    ]);
    expect(await read(list, { ...everything, may: 'read' })).not.toMatch(/Replay(?!s)|Discard(?!ed)/);
  });

  test('filters narrow the list, and stay on the next page and in the bulk actions', async () => {
    await add('early');
    on.clock.advance(3_600_000);
    await add('late');
    await add('other-key', { key: 'order:7' });
    await add('other-name', { name: 'order.placed' });
    await add('other-consumer', { consumer: 'shipping' });
    const filters = { consumer: 'billing', name: 'order.paid', key: 'order:42', since: '30m' };

    const page = await visitor.get({ ...list, ...filters });
    expect(textOf(page.text).match(/\S+(?= · for )/g)).toEqual(['late']);
    expect(linkNamed(page, 'Replay all')).toEqual({ ...replayAll, ...filters });

    await addMany(50);
    const next = linkNamed(await visitor.get({ ...list, consumer: 'billing', name: 'order.paid' }), 'Next page');
    expect((await read(next)).match(/\S+(?= · for )/g)).toEqual(['other-key', 'late', 'early']);
    expect((await visitor.get({ ...discardAll, since: 'yesterday' })).status).toBe(400);
  });

  test.each([
    ['token=tok_4711', '{}'],
    ['tok_4711', '{"token":"tok_4711"}'],
  ])('the masked key %s is not shown, and a filter does not confirm a guess of it', async (key, content) => {
    await add('m-1', { key, content });

    expect(await read(list)).not.toContain('tok_4711');
    expect((await visitor.get({ page: 'message', id: 'm-1' }, reader)).text).not.toContain('tok_4711');
    expect(await read({ ...list, key })).toContain('No matching dead letters');
    expect(await read({ ...discardAll, key })).toContain('No dead letters to discard');
    expect(await read({ ...list, key }, everything, { redact: 'none' })).toContain('m-1');
  });

  test('one message is replayed or discarded for one consumer, and the list keeps its filter', async () => {
    await add('m-1', { token: 'holds' });
    await add('m-1', { consumer: 'shipping' });
    const post = (action: string, consumer: string) =>
      visitor.post({ ...list, key: 'order:42' }, { action, id: 'm-1', consumer });

    expect(await follow(await post('replay-message', 'billing'))).toMatch(
      /starts it within about 15 seconds.*Key order:42 ✕/,
    );
    expect(await follow(await post('discard-dead-letter', 'shipping'))).toContain('The dead letter was discarded.');
    expect(await follow(await post('discard-dead-letter', 'shipping'))).toContain('Nothing was changed.');
    expect(await on.jobs.inbox.get('m-1', 'shipping')).toBeNull();
    expect(await on.jobs.inbox.get('m-1', 'billing')).toMatchObject({ isReplaying: true });
    expect(await read({ page: 'audit' })).toMatch(/ann discard message m-1.*ann replay message m-1/);
  });

  test('the replay of a letter that gave up its key needs a confirmation', async () => {
    await add('paid');

    const page = await visitor.post(list, { action: 'replay-message', id: 'paid', consumer: 'billing' });
    expect(textOf(page.text)).toMatch(/Replay out of order\?.*may run after newer messages/);
    expect(await queued()).toEqual([]);
    await visitor.post(list, hiddenFields(page.text));
    expect(await queued()).toEqual(['paid']);
  });

  test('"Replay all" changes nothing until the operator accepts that letters run out of order', async () => {
    await add('unstored', {}, null);
    await add('paid');
    const page = await visitor.get(replayAll);
    const form = hiddenFields(page.text.slice(page.text.lastIndexOf('<form')));

    expect(textOf(page.text)).toMatch(/1 dead letter gave up its key.*Replay out of order/);
    expect((await visitor.post(replayAll, form)).status).toBe(422);
    expect([await listed(), await queued()]).toEqual([['paid', 'unstored'], []]);
    await visitor.post(replayAll, { ...form, outOfOrder: 'yes' });
    expect(await queued()).toEqual(['paid']);
  });

  test('a preview by key counts the dead letters that have no key, also if nothing matches', async () => {
    await add('keyed');
    await add('other', { consumer: 'shipping' }, null);
    await addMany(2);

    for (const key of ['order:42', 'order:7']) {
      expect(await read({ ...discardAll, consumer: 'billing', key })).toContain('with that key. 2 have no stored key');
    }
  });

  test('an empty search explains keys, and Messages opens on the dead letters, only if the inbox has any', async () => {
    const both = async () => (await read({ page: 'jobs', text: 'order:7' })) + (await read({ page: 'messages' }));
    expect(await both()).not.toMatch(/found by its key|Last failure/);

    await addMany(2);
    expect(await both()).toMatch(/found by its key only.*Last failure/);
    expect(await read({ page: 'messages', view: 'discarded' })).toContain('No discarded outgoing messages');

    await execute('alter table durable_inbox_message rename to moved_inbox');
    try {
      expect(await both()).toMatch(/No matching jobs.*No messages need review/);
    } finally {
      await execute('alter table moved_inbox rename to durable_inbox_message');
    }
  });

  test('a replayed unstored message waits for a delivery, and its error is then an earlier one', async () => {
    await add('m-1', {}, null);
    await on.jobs.inbox.replay('m-1', 'billing');
    on.clock.advance(3_600_000);
    expect(await read({ page: 'messages', view: 'failing' })).toMatch(/m-1 .* waiting for a delivery/);

    const message = { id: 'm-1', name: 'order.paid', version: '1', content: '{}' };
    await on.jobs.unitOfWork.consume(message, 'billing', async () => {});
    expect(await read({ page: 'message', id: 'm-1' })).toMatch(/Earlier error: .*no such account 0 processed/);
  });

  test('"Replay all" shows the counts, and replays only what it has shown', async () => {
    await add('kept', { token: 'holds' });
    await add('older', {}, null);
    await add('broken', {}, 'unreadable');
    await add('other', { consumer: 'shipping' });

    const { text, confirm } = await preview({ ...replayAll, consumer: 'billing', since: '1m' });
    expect(text).toMatch(/Replay 2 dead letters\?.* 1 stored: .* 1 not stored: .* 1 unreadable: /);
    expect(await queued()).toEqual([]);
    on.clock.advance(600_000);
    await add('later');

    expect(await follow(await confirm())).toContain('2 messages will be replayed. Those that aren’t stored wait');
    expect(await queued()).toEqual(['kept']);
    expect(await listed()).toEqual(['broken', 'kept', 'later', 'other']);
  });

  test('"Discard all" needs the typed count, and spares later dead letters', async () => {
    await add('kept');
    await add('older', {}, null);
    const { confirm } = await preview(discardAll);
    await add('later');

    expect((await confirm('3')).status).toBe(422);
    expect((await visitor.post({}, { action: discardAll.do, confirmed: 'yes' })).status).toBe(200);
    expect(await listed()).toHaveLength(3);
    expect(await follow(await confirm())).toContain('2 dead letters were discarded.');
    expect(await listed()).toEqual(['later']);
  });

  test('a confirmation is refused if a consumer with a slow clock has added a match', async () => {
    await add('m-1');
    const { confirm } = await preview(discardAll);
    await add('m-2');
    await execute(`update durable_inbox_message set finished_at = finished_at - 5000000 where message_id = 'm-2'`);

    expect(textOf((await confirm()).text)).toContain('More dead letters match now');
    expect(await listed()).toEqual(['m-1', 'm-2']);
  });

  test('a confirmation replays the oldest 1,000, and leads to the rest', async () => {
    await add('older', {}, null);
    await addMany(1001);

    const first = await (await preview(replayAll)).confirm();
    expect((await queued()).slice(998)).toEqual(['n-999']);
    await add('later');
    const rest = await preview(queryOf(first.headers.get('location')!));
    expect(rest.text).toMatch(/1,000 messages will be replayed.* 2 remaining/);

    expect(await follow(await rest.confirm())).toContain('2 messages will be replayed.');
    expect((await queued()).slice(998)).toEqual(['n-999', 'n-1000', 'n-1001']);
  });

  if (driver === 'sqlite') {
    test('a preview stops counting at 10,000', async () => {
      await addMany(10_001);

      expect((await preview(discardAll)).text).toContain('Discard 10,000+ dead letters?');
    });
  }

  test('a hand-made inbox is refused, because it may ignore the filters', () => {
    const { admin, deadLetters, limits, outbox, queues, inbox } = on.jobs;
    const jobs = { admin, deadLetters, limits, outbox, queues, inbox, health: on.jobs.health, scope: on.jobs.scope };
    const { list, replay, get, replayAll, discard, groups } = inbox;
    const own = { list, replay, get, replayAll, discard, groups } as typeof inbox;

    expect(() => createDashboard({ jobs })).not.toThrow();
    expect(() => createDashboard({ jobs: { ...jobs, inbox: own } })).toThrow('must be a `Jobs` instance');
  });

  test('dead letters are shown, replayed and discarded without the content table', async () => {
    await add('m-1', {}, null);
    await add('m-2', { name: 'order.placed' }, null);
    await execute('alter table durable_inbox_content rename to moved_content');

    try {
      expect(await read({ page: 'message', id: 'm-1' }, reader)).toContain('The message isn’t stored.');
      expect(await read({ ...list, key: 'order:42' })).toContain('No matching dead letters');
      expect(await follow(await (await preview({ ...replayAll, name: 'order.paid' })).confirm())).toContain('broker');
      expect(await follow(await (await preview(discardAll)).confirm())).toContain('1 dead letter was discarded.');
    } finally {
      await execute('alter table moved_content rename to durable_inbox_content');
    }
  });
});
