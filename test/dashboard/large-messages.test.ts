import { beforeEach, describe, expect, test } from '@jest/globals';
import { sha256 } from '../../src/core/basics/text.ts';
import type { DashboardAccess, DashboardOptions } from '../../src/dashboard/index.ts';
import { redactedContent } from '../../src/admin/operator/shown/message-mask.ts';
import { shownTo } from '../../src/admin/operator/shown/shown-to.ts';
import type { DeadLetter } from '../../src/unit-of-work/broker-call.ts';
import { documentOf } from '../../src/unit-of-work/dead-letter-format.ts';
import { useDeadLetters } from '../admin/support/dead-letters.ts';
import { Operator } from '../cli/support/operator.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

type Fields = Record<string, string>;

const reader = { ...everything, mayReadMessages: true };
const list = { page: 'messages', view: 'received' };
const page = { page: 'message', id: 'm-1' };
const rows = Array.from({ length: 20_000 }, (_, index) => ({ sku: `A-${index}` }));
const large = JSON.stringify({ password: 'swordfish', rows, token: 'tok_4711' });
const error = 'RangeError: swordfish and tok_4711 were refused';

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], colors: false, logger: text => void statements.push(text) });
  const { add, execute } = useDeadLetters(on);
  const read = async (query: Fields, access: DashboardAccess = reader, options: Partial<DashboardOptions> = {}) => {
    statements.length = 0;
    const { status, text } = await new Visitor(on, options).get(query, access);
    expect(status).toBe(200);
    return textOf(text);
  };
  /** The most characters of a document that a statement of the last request has read. */
  const longestRead = () => {
    const uses = statements.flatMap(text => [...text.matchAll(/substr\(document, 1, (\d+)\)|\bdocument\b/g)]);
    return Math.max(0, ...uses.map(([, length]) => Number(length ?? Infinity)));
  };
  const send = (content: string) => {
    const message = { id: 'm-1', name: 'order.paid', version: '1', content };
    return on.orm.em.fork().transactional(em => on.jobs.outbox.add(em, message));
  };

  beforeEach(() => execute('delete from durable_outbox_message').then(() => {}));

  describe.each(['stored', 'sent'])('a large %s message', kind => {
    beforeEach(async () => {
      await add({ id: 'm-1', key: 'order:42', content: large, error, state: kind === 'stored' ? 'stored' : null });
      if (kind === 'sent') await send(large);
    });

    test.each<Fields>([
      list,
      { page: 'bulk-messages', do: 'discard-all-dead-letters' },
      { page: 'messages', text: 'm-1' },
      page,
    ])('%j reads only its head, and so shows only the class of its error', async query => {
      const text = await read(query);

      expect(text).toContain('RangeError ‹hidden: content too large›');
      expect(text).not.toMatch(/swordfish|tok_4711|refused|key order:42|A-0/);
      expect(longestRead()).toBe(250_000);
    });

    test('the CLI lists its masked error', async () => {
      const { out } = await new Operator(on).types('find', 'm-1');

      expect(out).toContain('RangeError: ‹hidden› and ‹hidden› were refused');
    });

    test('a search does not confirm a guess of a secret', async () => {
      for (const text of ['tok_4711', 'tok_4', 'swordfish']) {
        expect(await read({ page: 'messages', text })).not.toContain('m-1');
      }
    });

    test("a list reads no content with `redact: 'none'`, nor any page without mayReadMessages", async () => {
      expect(await read(list, reader, { redact: 'none' })).toContain(error);
      expect(longestRead()).toBe(0);
      await read(page, { ...reader, mayReadMessages: false });
      expect(longestRead()).toBe(0);
    });

    test("its page says how to read it, and shows its head with `redact: 'none'`", async () => {
      expect(await read(page)).toMatch(/too large to be masked here.* messages show/);
      expect(await read(page, reader, { redact: 'none' })).toMatch(/messages show --json prints all of it.*A-0/);
    });

    test('the report of `messages show` has the whole content', async () => {
      const shown = shownTo(
        { redact: 'secrets', scopes: 'all', mayReadPayloads: true, mayReadMessages: true },
        on.jobs,
      );
      const { message, kept } = (await shown.messages().report('m-1', 'whole'))!;
      expect((message ?? kept[0]!).content).toBe(redactedContent(large, 'secrets').text);
    });
  });

  test('the failing tab reads only the head of a message that is being replayed', async () => {
    await add({ id: 'm-1', content: large, error, state: 'queued', receipt: 'failed', at: null });

    expect(await read({ page: 'messages', view: 'failing' })).toMatch(/RangeError ‹hidden: content too large› 1/);
    expect(longestRead()).toBe(250_000);
  });

  test("a small message's error keeps the values that are no secrets", async () => {
    await add({ id: 'm-1', content: '{"token":"tok_4711"}', error: 'Error: "A-17" refused tok_4711' });
    expect(await read(list)).toContain('"A-17" refused ‹hidden›');
  });

  test('a list finds a long key behind the large documents of version 1.4.0', async () => {
    const key = 'k'.repeat(300);
    await add({ id: 'long', key, content: large }, { id: 'hash', key: sha256('order'), content: large });

    expect((await on.jobs.inbox.list()).messages.map(({ stored }) => stored!.key)).toEqual([sha256('order'), key]);
  });

  test('messages of an ordinary size are masked exactly, until the page has read a million characters', async () => {
    const content = JSON.stringify({ rows: rows.slice(0, 5000), password: 'swordfish' });
    const error = 'Error: column "vat_rate" refused swordfish';
    await add({ id: 'm-1', content, error });

    expect(await read(list)).toContain('Error: column "vat_rate" refused ‹hidden›');
    await add(...Array.from({ length: 29 }, (_, n) => ({ id: `n-${n}`, content, error })));
    expect((await read(list)).match(/vat_rate/g)).toHaveLength(9);
  });

  test.each([sha256('order'), 'k'.repeat(300)])('the key %s is read without the content', async key => {
    await add({ id: 'm-1', key, content: large });
    // Version 1.4.0 stores the key after the content.
    expect(await read({ ...list, key }, reader, { redact: 'none' })).toContain('m-1');
    expect((await on.jobs.inbox.list()).messages[0]!.stored!.key).toBe(key);

    const message = { id: 'm-1', name: 'order.paid', version: '1', content: large };
    await execute('update durable_inbox_content set document = ?', [
      documentOf({ message, key } as DeadLetter, false, Infinity),
    ]);
    expect(await read({ ...list, key }, reader, { redact: 'none' })).toContain('m-1');
    expect(longestRead()).toBeLessThan(16_000);
    expect((await on.jobs.inbox.list()).messages[0]!.stored!.key).toBe(key);
  });
});

test('a string with millions of escapes is masked', () => {
  const file = '"",'.repeat(5_000_000);
  const { text } = redactedContent(JSON.stringify({ file, token: 'tok_4711' }), 'secrets');

  expect(text.slice(-30)).toBe('",","token":"‹hidden /token›"}');
});
