import { describe, expect, test } from '@jest/globals';
import { onlyReceipts } from '../../src/core/internal-api/inbox-summary.ts';
import type { InboxFilter } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { useDeadLetters } from './support/dead-letters.ts';

const all = { limit: 'all' } as const;
const tariff = (n: number) => `Error: no tariff for order ${n}\n    at handler (billing.js:${n})`;
const many = (count: number, prefix: string, error: (n: number) => string) =>
  Array.from({ length: count }, (_, n) => ({ id: `${prefix}${n}`, error: error(n) }));

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, stored, execute } = useDeadLetters(on);
  const groupOf = async (text: string) => {
    const { groups } = await on.jobs.inbox.groups({ newest: 10_000 });
    return groups.find(({ pattern }) => pattern?.includes(text))!.id;
  };
  const listed = async (filter: InboxFilter) => (await on.jobs.inbox.list(filter)).messages.map(({ id }) => id);

  describe('inbox.groups()', () => {
    test('groups by consumer, name and error without its numbers, the largest first', async () => {
      await add(
        { id: 'a', error: tariff(1), state: null },
        { id: 'b', error: 'Error: timeout' },
        { id: 'c', error: tariff(22), state: 'queued' },
        { id: 'd', error: tariff(3), name: 'order.placed' },
        { id: 'e', error: tariff(4), consumer: 'shipping' },
        { id: 'f', error: tariff(5) },
        { id: 'done', error: tariff(6), receipt: 'processed' },
        { id: 'retrying', error: tariff(7), receipt: 'failed', at: null },
      );

      const { groups, searchedTo } = await on.jobs.inbox.groups();

      expect(searchedTo).toBeNull();
      expect(groups[0]).toEqual({
        ...{ id: expect.any(String), consumer: 'billing', name: 'order.paid', pattern: 'Error: no tariff for order …' },
        ...{ count: 3, replaying: 1, failedAgain: 0, last: new Date(6000), examples: ['f', 'c', 'a'] },
      });
      expect(groups.slice(1).map(({ examples }) => examples)).toEqual([['e'], ['d'], ['b']]);
      expect(Buffer.from(groups[0]!.id, 'base64url').toString()).not.toContain('tariff');
    });

    test('applies its filter, and says where it has stopped', async () => {
      await add({ id: 'a', key: 'k' }, { id: 'b', key: 'k' }, { id: 'c', key: 'k' }, { id: 'd' });

      expect(await on.jobs.inbox.groups({ keys: ['k'], newest: 2 })).toMatchObject({
        groups: [{ examples: ['c', 'b'] }],
        searchedTo: new Date(2000),
      });
      expect((await on.jobs.inbox.groups({ keys: ['k'], newest: 3 })).searchedTo).toBeNull();
    });

    test('gives the messages at their delivery limit one group, with the error that the list shows', async () => {
      await add({ id: 'a', receipt: 'failed', error: 'one' }, { id: 'b', receipt: 'processing', error: 'other' });

      expect(await listed({ group: await groupOf('delivery limit') })).toEqual(['b', 'a']);
    });

    test.each<object>([{ newest: 0 }, { newest: 10_001 }, { group: 'x' }, { consumer: 'billing' }, { since: 1 }])(
      'refuses %j',
      async filter => {
        await expect(on.jobs.inbox.groups(filter)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
      },
    );
  });

  describe('the filter `group`', () => {
    test('lists its members page by page, among other errors', async () => {
      await add(...many(90, 'm', n => (n % 9 === 0 ? tariff(n) : 'Error: timeout')));
      const group = await groupOf('tariff');

      const pages = [];
      for (let cursor: string | null | undefined; cursor !== null;) {
        const page = await on.jobs.inbox.list({ group }, { limit: 4, ...(cursor && { cursor }) });
        pages.push(page.messages.map(({ id }) => id).join());
        cursor = page.next;
      }

      expect(pages).toEqual(['m81,m72,m63,m54', 'm45,m36,m27,m18', 'm9,m0']);
    });

    test('continues after a page that has examined 10,000, and a bulk call takes members beyond those', async () => {
      await add(
        { id: 'old', error: tariff(1) },
        ...many(10_050, 'm', () => 'Error: timeout').map(x => ({ ...x, state: null })),
      );
      await add({ id: 'new', error: tariff(2) });
      const group = await groupOf('tariff');

      const first = await on.jobs.inbox.list({ group });
      const second = await on.jobs.inbox.list({ group }, { cursor: first.next! });

      expect([first, second]).toMatchObject([{ messages: [{ id: 'new' }] }, { messages: [{ id: 'old' }], next: null }]);
      expect(await on.jobs.inbox.replayAll({ group }, all)).toEqual({ matched: 2, affected: 2 });
    }, 60_000);

    test.each(['replayAll', 'discard'] as const)('%s() changes only what the group had', async method => {
      await add(
        { id: 'a', error: tariff(1) },
        { id: 'other error', error: 'Error: timeout' },
        { id: 'other name', error: tariff(1), name: 'order.placed' },
        { id: 'a', error: tariff(1), consumer: 'shipping' },
        { id: 'b', error: tariff(2) },
      );
      const group = await groupOf('tariff');
      await add({ id: 'later', error: tariff(3) });

      expect(await on.jobs.inbox[method]({ group }, { ...all, preview: true })).toEqual({ matched: 2, affected: 2 });
      expect(await on.jobs.inbox[method]({ group }, { limit: 1, actor: 'ann' })).toEqual({ matched: 2, affected: 1 });
      expect(await stored('stored')).toEqual(['a', 'b', 'later', 'other error', 'other name']);
      await on.jobs.inbox[method]({ group }, all);
      expect(await stored('stored')).toEqual(['a', 'later', 'other error', 'other name']);
      const audit = JSON.stringify(await execute('select * from durable_job_audit'));
      expect([audit.includes(group), audit.includes('tariff')]).toEqual([true, false]);
    });

    test('is narrowed by the other conditions, and never widened', async () => {
      await add({ id: 'a', key: 'k' }, { id: 'b' }, { id: 'c', consumer: 'shipping' });
      const group = await groupOf('refused');

      expect(await listed({ group, keys: ['k'] })).toEqual(['a']);
      expect(await listed({ group, before: new Date(2000) })).toEqual(['a']);
      expect(await listed({ group, consumers: ['shipping', 'billing'] })).toEqual(['b', 'a']);
      expect(await on.jobs.inbox.discard({ group, consumers: ['shipping'] }, all)).toEqual({ matched: 0, affected: 0 });
    });

    const encoded = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url');
    test.each([
      undefined,
      null,
      '',
      'x',
      7,
      encoded({}),
      encoded(['a\0', 'b', null, 1]),
      encoded(['a', 'b', null, 9e15]),
    ])('refuses %j', async group => {
      await expect(on.jobs.inbox.discard({ group } as never, all)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    });
  });

  test('selected rows leave the other combinations of their ids and consumers alone', async () => {
    await add(...['a', 'b'].flatMap(id => ['billing', 'shipping'].map(consumer => ({ id, consumer }))));
    const receipts = [{ id: 'a', consumer: 'billing' }, { id: 'b', consumer: 'shipping' }]; // prettier-ignore
    const filter = { ids: ['a', 'b'], consumers: ['billing', 'shipping'], [onlyReceipts]: receipts };

    expect((await on.jobs.inbox.list(filter)).messages).toMatchObject(receipts.toReversed());
    expect(await on.jobs.inbox.discard(filter, all)).toEqual({ matched: 2, affected: 2 });
    expect((await on.jobs.inbox.list()).messages).toMatchObject([
      { id: 'b', consumer: 'billing' },
      { id: 'a', consumer: 'shipping' },
    ]);
  });
});
