import { beforeEach, describe, expect, test } from '@jest/globals';
import { discardedError } from '../../src/core/input/message-error-kind.ts';
import type { DashboardAccess } from '../../src/dashboard/index.ts';
import { useDeadLetters } from '../admin/support/dead-letters.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { everything, textOf, Visitor, type Answer } from './support/visitor.ts';

type Fields = Record<string, string>;

const reader: DashboardAccess = { ...everything, mayReadMessages: true };
const restricted: DashboardAccess = { ...everything, mayReadMessages: false };
const groups = { page: 'messages', view: 'groups' };
const list = { page: 'messages', view: 'received' };
const refused =
  'TypeError: fetch failed\n    at pay (/app/pay.js:1:2)\ncaused by: Error: connect ECONNREFUSED 10.0.0.7:443';

const linksIn = ({ text }: Answer, label: string): Fields[] =>
  [...text.matchAll(/<a [^>]*href="([^"]*)"[^>]*>(.*?)<\/a\s*>/gs)]
    .filter(([, , content]) => textOf(content!).trim().startsWith(label))
    .map(([, href]) => Object.fromEntries(new URLSearchParams(href!.replaceAll('&#38;', '&'))));

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, addWaiting, stored, execute } = useDeadLetters(on);
  const visitor = new Visitor(on);
  const read = async (query: Fields, access: DashboardAccess) => textOf((await visitor.get(query, access)).text);

  beforeEach(() => execute('delete from durable_outbox_message').then(() => {}));

  describe('every page of messages', () => {
    const content = '{"password":"swordfish","note":"plaintext"}';
    const [error, key] = ['RangeError: plaintext swordfish refused', 'plaintext/swordfish'];
    const pages: Fields[] = [
      {},
      groups,
      list,
      ...['stopped', 'failing', 'replays', 'held'].map(view => ({ page: 'messages', view })),
      ...['dead', 'out'].map(id => ({ page: 'message', id })),
      ...['dead', 'out'].map(text => ({ page: 'messages', text })),
      { page: 'jobs', text: 'dead' },
      { page: 'bulk-messages', do: 'discard-all-dead-letters' },
    ];

    beforeEach(async () => {
      await add(
        { id: 'dead', content, error, key, holds: true, at: on.clock.now() / 1e6 },
        { id: 'retrying', content, error, key: `${key}/2`, state: 'queued', receipt: 'failed', at: null },
        { id: 'out', content, error, state: null, receipt: 'failed', at: null },
      );
      await addWaiting(key, ['next']);
      await execute('update durable_inbox_content set document = ?', [JSON.stringify({ content })]);
      const message = { id: 'out', name: 'order.paid', version: '1', content };
      await on.orm.em.fork().transactional(em => on.jobs.outbox.add(em, message, { key, correlationId: key }));
      await execute(`update durable_outbox_message set state = 'review', stop_code = 'refused', last_error = ?`, [error]); // prettier-ignore
    });

    test('shows only the class of an error without mayReadMessages', async () => {
      for (const query of pages) {
        const { text } = await visitor.get(query, restricted);
        expect([query, text.match(/plaintext|swordfish/g), text.includes('RangeError')]).toEqual([query, null, true]);
      }
    });

    test('masks the secrets of the content in errors, keys and correlation ids', async () => {
      for (const query of pages) {
        const { text } = await visitor.get(query, reader);
        const isShown = text.includes('RangeError: plaintext ‹hidden› refused');
        expect([query, text.match(/swordfish/g), isShown]).toEqual([query, null, true]);
      }
    });

    test('has no match for a text that its user may not see', async () => {
      const finds = async (text: string, access: DashboardAccess) =>
        (await read({ page: 'messages', text }, access)).includes('order.paid');

      for (const text of ['plaintext', key, 'refused', 'hidden']) expect(await finds(text, restricted)).toBe(false);
      for (const text of ['swordfish', key]) expect(await finds(text, reader)).toBe(false);
      expect([await finds('plaintext', reader), await finds('RangeError', restricted)]).toEqual([true, true]);
    });
  });

  test('a search finds dead letters by the cause or code that the list shows, and not by a stack frame', async () => {
    await add({ id: 'm-1', error: refused }, { id: 'm-2', error: 'Error: failed with status code 503' });

    for (const access of [reader, restricted]) {
      expect(await read({ page: 'messages', text: 'ECONNREFUSED' }, access)).toContain('m-1');
      expect(await read({ page: 'messages', text: 'pay.js' }, access)).not.toContain('m-1');
    }
    expect(await read({ page: 'messages', text: 'HTTP' }, restricted)).toContain('m-2');
  });

  test('without mayReadMessages, a group has one class and code, and its discard changes what it previewed', async () => {
    await add(
      { id: 'ann', error: 'TypeError: no ann' },
      { id: 'ben', error: 'TypeError: no ben' },
      { id: 'net', error: refused },
      { id: 'limit', error: discardedError },
    );

    const page = await visitor.get(groups, restricted);
    expect(textOf(page.text)).toMatch(
      /TypeError order.paid · for billing 2 .*delivery limit.* TypeError \(ECONNREFUSED\)/,
    );
    const query = linksIn(page, 'Discard group')[0]!;
    const { text } = await visitor.get(query, restricted);
    expect(textOf(text)).toMatch(/Discard 2 dead letters\?.* Error TypeError /);
    const inputs = text.slice(text.lastIndexOf('<form')).matchAll(/"hidden" name="(\w+)" value="([^"]*)"/g);
    const form = Object.fromEntries([...inputs].map(found => found.slice(1)));
    await visitor.post(query, { ...form, typed: '2' }, restricted);

    expect(await stored()).toEqual(['limit', 'net']);
  });

  test("without mayReadMessages, a group's link is the same for any text of its errors", async () => {
    await add({ id: 'm-1', error: 'TypeError: no ann' });
    const before = linksIn(await visitor.get(groups, restricted), 'TypeError');
    await execute(`update durable_inbox_message set last_error = 'TypeError: no ben'`);

    expect(before).toHaveLength(1);
    expect(linksIn(await visitor.get(groups, restricted), 'TypeError')).toEqual(before);
  });

  test('a filter by key, or by the group of an error’s text, requires mayReadMessages', async () => {
    await add({ id: 'm-1', key: 'order:42' });
    const [group] = (await on.jobs.inbox.groups()).groups;

    for (const filter of [{ key: 'order:42' }, { key: 'order:43' }, { group: group!.id }] as Fields[]) {
      const preview = { page: 'bulk-messages', do: 'discard-all-dead-letters', ...filter };
      const form = { action: preview.do, confirmed: 'yes', until: '2100-01-01T00:00:00.000Z', typed: '1', count: '1' };
      const answers = [
        await visitor.get({ ...list, ...filter }, restricted),
        await visitor.post(preview, form, restricted),
      ];

      for (const { status, text } of answers) {
        expect([status, text.includes('requires the permission mayReadMessages')]).toEqual([400, true]);
      }
    }
    expect(await stored()).toEqual(['m-1']);
  });

  test('a discarded dead letter is shown as discarded', async () => {
    await add({ id: 'm-1' });
    await visitor.post(list, { action: 'discard-dead-letter', id: 'm-1', consumer: 'billing' }, restricted);

    const text = await read({ page: 'message', id: 'm-1' }, reader);
    expect(text).toMatch(/for billing 1 discarded/);
    expect(text).not.toContain('processed');
  });
});
