import { describe, expect, test } from '@jest/globals';
import type { DashboardAccess, DashboardOptions } from '../../src/dashboard/index.ts';
import { encodeReceipt } from '../../src/dashboard/queries/dead-messages.ts';
import { useDeadLetters } from '../admin/support/dead-letters.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { everything, textOf, Visitor, type Answer } from './support/visitor.ts';

type Fields = Record<string, string>;

const groups = { page: 'messages', view: 'groups' };
const list = { page: 'messages', view: 'received' };
const replays = { page: 'messages', view: 'replays' };
const discardAll = { page: 'bulk-messages', do: 'discard-all-dead-letters' };

const queryOf = (link: string): Fields => Object.fromEntries(new URLSearchParams(link.replaceAll('&#38;', '&')));
const linksIn = ({ text }: Answer, label: string) =>
  [...text.matchAll(/<a [^>]*href="([^"]*)"[^>]*>(.*?)<\/a\s*>/gs)]
    .filter(([, , content]) => textOf(content!).trim().startsWith(label))
    .map(([, href]) => queryOf(href!));
const confirmationIn = ({ text }: Answer): Fields => {
  const form = text.slice(text.lastIndexOf('<form'));
  const fields = Object.fromEntries([...form.matchAll(/"hidden" name="(\w+)" value="([^"]*)"/g)].map(x => x.slice(1)));
  return { ...fields, typed: fields.count ?? '' };
};

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, stored, execute } = useDeadLetters(on);
  const visitor = new Visitor(on);
  const read = async (query: Fields, access: DashboardAccess = everything, options: Partial<DashboardOptions> = {}) =>
    textOf((await new Visitor(on, options).get(query, access)).text);
  const follow = ({ headers }: Answer) => read(queryOf(headers.get('location')!));
  const now = () => on.clock.now() / 1e6;
  const lease = (id: string) =>
    execute(`update durable_inbox_message set lease_until = ? where message_id = ?`, [on.clock.now() + 1e7, id]);

  test('the overview and the tabs count beyond 100, and each kind', async () => {
    await add(...Array.from({ length: 150 }, (_, n) => ({ id: `m${n}`, error: `Error: order ${n}`, at: now() })));
    await add(
      { id: 'queued', state: 'queued', at: now() },
      { id: 'failing', state: null, receipt: 'failed', at: null },
    );

    const overview = await read({});

    expect(overview).toMatch(/151 received messages failed .* 150 order.paid for billing : Error: order …/);
    expect(overview).toContain('Dead letters 151 Unfinished replays 1 Failing messages 1');
    expect(await read(groups)).toContain('Inbox Dead letters 151 Replays 1 Failing 1 Outbox Needs review');
  });

  test('Messages opens on the tab that needs attention', async () => {
    const view = async () => /data-view="(\w+)"/.exec((await visitor.get({ page: 'messages' })).text)![1];
    const message = { id: 'out', name: 'order.placed', version: '1', content: '{}' };

    expect(await view()).toBe('stopped');
    await add({ id: 'failing', state: null, receipt: 'failed', at: null });
    expect(await view()).toBe('failing');
    await add({ id: 'retrying', state: 'queued', receipt: 'failed', at: null });
    expect(await view()).toBe('replays');
    await add({ id: 'dead' });
    expect(await view()).toBe('groups');
    await on.orm.em.fork().transactional(em => on.jobs.outbox.add(em, message));
    await execute(`update durable_outbox_message set state = 'review', stop_code = 'refused'`);
    expect(await view()).toBe('stopped');
    await execute('delete from durable_outbox_message');
  });

  describe('a group', () => {
    test('is opened, and replayed without the other errors', async () => {
      await add({ id: 'older', key: 'k', error: 'Error: timeout' });
      await add(
        { id: 'a', key: 'k', holds: true, error: 'Error: no tariff 1' },
        { id: 'b', error: 'Error: no tariff 2' },
      );
      const page = await visitor.get(groups);

      const members = await read(linksIn(page, 'Error: no tariff …')[0]!);
      const address = linksIn(page, 'Replay group')[0]!;
      const preview = await visitor.get(address);
      const result = await visitor.post(address, confirmationIn(preview));

      expect(members.match(/\S+(?= · for )/g)).toEqual(['b', 'a']);
      expect(textOf(preview.text)).toMatch(/Replay 2 dead letters\?.*Error Error: no tariff …/);
      expect(await stored('queued')).toEqual(['a', 'b']);
      expect(await follow(result)).toMatch(/Replays : 2 queued.*2 queued for replay.*Error: timeout/);
    });

    test('lists its members that fail again, and names the dead letters that remain if it has none', async () => {
      await add({ id: 'a' });
      const [address] = linksIn(await visitor.get(groups), 'Error: refused');

      await execute('update durable_inbox_message set finished_at = 9000000');
      expect(await read(address!)).toContain('a · for billing');
      await execute(`update durable_inbox_message set last_error = 'Error: other'`);
      for (const query of [address!, replays]) expect(await read(query)).toContain('1 dead letter remains');
    });

    test('is neither shown nor changed through a URL of version 1.6, whose time has a prefix', async () => {
      await add({ id: 'a' });
      const [group] = (await on.jobs.inbox.groups()).groups;
      const query = { ...discardAll, group: group!.id, since: 'v1.5-only_' };
      const form = { action: discardAll.do, confirmed: 'yes', until: '2040-01-01', count: '1', typed: '1' };

      expect((await visitor.get(query)).status).toBe(400);
      expect((await visitor.post(query, form)).status).toBe(400);
      expect((await on.jobs.inbox.list()).messages).toHaveLength(1);
    });

    test('hides the secrets of the content', async () => {
      const content = '{"password":"sesame"}';
      await add({ id: 'a', content, error: 'Error: refused sesame\nsecond line', at: now() });
      await execute(`update durable_inbox_content set token = 'replay_failed'`);
      const [group] = (await on.jobs.inbox.groups()).groups;

      for (const query of [{}, groups, replays, { ...list, group: group!.id }, { ...discardAll, group: group!.id }]) {
        const { text } = await visitor.get(query as Fields);
        expect(text).toContain('Error: refused ‹hidden›');
        expect(text).not.toMatch(/sesame|second line/);
      }
    });

    test('has no buttons for a user who may only read, and no counts for a user of one scope', async () => {
      await add({ id: 'a' });

      for (const query of [groups, list]) {
        expect((await visitor.get(query, { ...everything, may: 'read' })).text).not.toMatch(/bulk-messages|checkbox"/);
      }
      for (const query of [groups, replays]) {
        expect((await visitor.get(query, { ...everything, scopes: ['acme'] })).status).toBe(403);
      }
    });
  });

  test("a row's name, key and consumer link to their filters, but a masked key doesn't", async () => {
    await add({ id: 'a', key: 'order:42' }, { id: 'b', key: 'token=abcdef', name: 'user.added', consumer: 'mail' });
    const page = await visitor.get(list);

    expect(['order.paid@1', 'order:42', 'billing', 'token'].flatMap(label => linksIn(page, label))).toEqual([
      { ...list, name: 'order.paid' },
      { ...list, key: 'order:42' },
      { ...list, consumer: 'billing' },
    ]);
  });

  test.each(['replay', 'discard'])('the %s of checked rows takes exactly those', async verb => {
    await add(...['a', 'b'].flatMap(id => ['billing', 'shipping'].map(consumer => ({ id, consumer }))));
    const letter = [encodeReceipt({ id: 'a', consumer: 'billing' }), encodeReceipt({ id: 'b', consumer: 'shipping' })];
    const action = `${verb}-selected-dead-letters`;

    expect(textOf((await visitor.post(list, { action })).text)).toContain(`No dead letters to ${verb}`);
    expect((await visitor.post(list, { action, letter: 'x' })).status).toBe(400);
    await visitor.post(list, confirmationIn(await visitor.post(list, { action, letter })));

    expect(
      await execute(`select message_id, consumer from durable_inbox_content where state = 'stored' order by 1`),
    ).toEqual([
      { message_id: 'a', consumer: 'shipping' },
      { message_id: 'b', consumer: 'billing' },
    ]);
  });

  test('a replay that nobody claims names its source, as text', async () => {
    await add({ id: 'a' });
    await execute(`update durable_inbox_content set source = '<b>old</b>'`);
    await on.jobs.inbox.replay('a', 'billing');

    expect(await read(replays)).not.toContain('No replay of');
    on.clock.advance(60_000);
    for (const query of [groups, list, replays]) {
      expect(await read(query)).toContain('No replay of billing from <b>old</b> is running');
    }
  });

  test('a discard of one message takes a replay that waits for its retry, but no running one', async () => {
    const started = { key: 'k', at: null, received: on.clock.now() };
    await add({ id: 'retrying', state: 'queued', receipt: 'failed', ...started });
    await add({ id: 'running', state: 'running', receipt: 'processing', ...started });
    await lease('running');

    await execute(`update durable_inbox_content set due_at = ? where state = 'queued'`, [on.clock.now() + 1e7]);
    expect(await read({})).toContain('1 replayed message is waiting for a retry');
    expect(await read(replays)).toMatch(/retrying · for billing .*Discard….*running · for billing/);
    const discard = (id: string) => visitor.post(replays, { action: 'discard-dead-letter', id, consumer: 'billing' });
    await discard('retrying');

    expect(await follow(await discard('running'))).toContain('wasn’t discarded, because its replay is running');
    expect(await stored()).toEqual(['running']);
  });

  test('a discard by consumer leaves the replay that waits for its retry, as its preview says', async () => {
    await add({ id: 'retrying', state: 'queued', receipt: 'failed', at: null }, { id: 'dead' });
    const [address] = linksIn(await visitor.get({ ...list, consumer: 'billing' }), 'Discard all');

    const preview = await visitor.get(address!);
    const result = await visitor.post(address!, confirmationIn(preview));

    expect(textOf(preview.text)).toMatch(/Discard 1 dead letter\?.*1 won’t be discarded/);
    expect(await follow(result)).toContain('Discarded: 1. Started replays that remain, and may take effect: 1.');
    expect(await stored()).toEqual(['retrying']);
  });

  test('a discard says if a message has changed since its preview', async () => {
    await add({ id: 'a' }, { id: 'b' });
    const preview = await visitor.get(discardAll);
    await execute(`update durable_inbox_message set finished_at = 9000000 where message_id = 'b'`);

    expect(await follow(await visitor.post(discardAll, confirmationIn(preview)))).toContain(
      'changed since the preview: 1.',
    );
  });

  test("a group's discard doesn't advise erasing a replay that may be of another group", async () => {
    await add({ id: 'a' }, { id: 'started', state: 'queued', receipt: 'failed', at: null });
    const [address] = linksIn(await visitor.get(groups), 'Discard group');

    const result = await visitor.post(address!, confirmationIn(await visitor.get(address!)));

    expect(await follow(result)).toMatch(
      /Discarded: 1. Started replays that are unchanged: 1. .* may or may not belong/,
    );
    expect(await stored()).toEqual(['started']);
  });

  test('the overview reports a replayed message that waits for its broker', async () => {
    await add({ id: 'a', state: null });
    await on.jobs.inbox.replay('a', 'billing');

    expect(await read({})).toContain('1 replayed message is waiting for a redelivery');
    expect(await read(discardAll)).toContain('this doesn’t discard or count them');
  });

  test("a discard's preview warns of unstored replays only if a message is failing", async () => {
    await add({ id: 'a' });
    expect(await read(discardAll)).not.toContain('this doesn’t discard or count them');

    await add({ id: 'redelivered', state: null, receipt: 'failed', at: null });
    expect(await read(discardAll)).toContain('this doesn’t discard or count them');
  });

  test("a group's preview names its consumer and message", async () => {
    await add({ id: 'a' });
    const [address] = linksIn(await visitor.get(groups), 'Discard group');

    expect(await read(address!)).toMatch(/Consumer billing · .*order\.paid/);
  });

  if (driver === 'postgresql') {
    test("the overview doesn't call a count that has timed out healthy", async () => {
      await add({ id: 'a', state: 'queued', receipt: 'failed', at: null });

      // Only the reads with a time limit are slow.
      await execute(`alter table durable_inbox_content rename to content; create view durable_inbox_content as
        select * from content where current_setting('statement_timeout') = '0' or pg_sleep(60) is null`);
      try {
        expect(await read({})).toContain('Counting the received messages has timed out');
      } finally {
        await execute('drop view durable_inbox_content; alter table content rename to durable_inbox_content');
      }
    });
  }

  test('the preview of a discard warns if nothing but a consumer narrows it', async () => {
    await add({ id: 'a' });

    expect(await read({ ...discardAll, consumer: 'billing' })).toContain('erases every dead letter of this consumer');
    expect(await read({ ...discardAll, name: 'order.paid' })).not.toContain('erases every');
  });
});
