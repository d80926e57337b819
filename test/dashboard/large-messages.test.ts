import { beforeEach, describe, expect, test } from '@jest/globals';
import { sha256 } from '../../src/core/basics/text.ts';
import type { DashboardAccess, DashboardOptions } from '../../src/dashboard/index.ts';
import { messageReport } from '../../src/admin/operator/queries/messages.ts';
import { redactedContent, redactedHead } from '../../src/admin/operator/redaction/message-content.ts';
import { withoutPossibleValues } from '../../src/admin/operator/redaction/possible-values.ts';
import type { DeadLetter } from '../../src/unit-of-work/broker-call.ts';
import { documentOf } from '../../src/unit-of-work/dead-letter-format.ts';
import { useDeadLetters } from '../admin/support/dead-letters.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

type Fields = Record<string, string>;

const reader = { ...everything, mayReadMessages: true };
const list = { page: 'messages', view: 'received' };
const page = { page: 'message', id: 'm-1' };
const rows = Array.from({ length: 20_000 }, (_, index) => ({ sku: `A-${index}` }));
const large = JSON.stringify({ password: 'swordfish', rows, token: 'tok_4711' });
const error = 'Error: swordfish and tok_4711 were refused';

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], colors: false, logger: text => void statements.push(text) });
  const { add, execute } = useDeadLetters(on);
  const read = async (query: Fields, access: DashboardAccess = everything, options: Partial<DashboardOptions> = {}) => {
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
      { page: 'messages', text: 'refused' },
      page,
    ])('%j reads only its head, and masks a secret from anywhere in it', async query => {
      expect(await read(query)).toContain('Error: ‹hidden› and ‹hidden› were refused');
      expect(longestRead()).toBe(250_000);
    });

    test('a search does not confirm a guess of a secret', async () => {
      for (const text of ['tok_4711', 'tok_4', 'swordfish']) {
        expect(await read({ page: 'messages', text })).not.toContain('m-1');
      }
    });

    test("`redact: 'none'` reads no content for a list", async () => {
      expect(await read(list, everything, { redact: 'none' })).toContain(error);
      expect(longestRead()).toBe(0);
    });

    test.each(['all', () => false] as const)('`redact: %s` shows only the class of its error', async redact => {
      for (const query of [list, page]) {
        const text = await read(query, reader, { redact });
        expect(text).toContain('Error: ‹hidden›');
        expect(text).not.toMatch(/refused|A-1/);
      }
    });

    test('its page shows a masked head, and says how to get the rest', async () => {
      const text = await read(page, reader);

      expect(text).toMatch(/messages show --json prints all of it, and (in|out)box.get\(\) returns it.*"sku": "A-0"/);
      expect(text).not.toMatch(/swordfish|tok_4711/);
      expect(longestRead()).toBe(250_000);
    });

    test('the report of `messages show` has the whole content', async () => {
      const { message, kept } = (await messageReport(on.jobs, 'm-1', { redact: 'secrets' }))!;
      expect((message ?? kept[0]!).content).toBe(redactedContent(large, 'secrets').text);
    });
  });

  test('the failing tab reads only the head of a message that is being replayed', async () => {
    await add({ id: 'm-1', content: large, error, state: 'queued', receipt: 'failed', at: null });

    expect(await read({ page: 'messages', view: 'failing' })).toContain('‹hidden› and ‹hidden› were refused');
    expect(longestRead()).toBe(250_000);
  });

  test("a small message's error keeps the values that are no secrets", async () => {
    await add({ id: 'm-1', content: '{"token":"tok_4711"}', error: 'Error: "A-17" refused tok_4711' });
    expect(await read(list)).toContain('"A-17" refused ‹hidden›');
  });

  test('the page shows the source and the key without mayReadMessages', async () => {
    await add({ id: 'm-1', key: 'order:42', content: large });
    expect(await read(page)).toContain('Key order:42 Source shop/billing');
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

  test('the key of a large message hides a token, and with a stricter rule everything', async () => {
    const token = 'sk_live_ZZtop9981abc';
    await add({ id: 'm-1', key: `session:${token}`, content: JSON.stringify({ rows, token }) });

    for (const query of [list, page]) {
      expect(await read(query)).toContain('key session:‹hidden›');
      expect(await read(query, everything, { redact: 'all' })).toContain('key ‹hidden›');
    }
  });

  test.each([sha256('order'), 'k'.repeat(300)])('the key %s is read without the content', async key => {
    await add({ id: 'm-1', key, content: large });
    // Version 1.4.0 stores the key after the content.
    expect(await read({ ...list, key })).toContain('m-1');
    expect((await on.jobs.inbox.list()).messages[0]!.stored!.key).toBe(key);

    const message = { id: 'm-1', name: 'order.paid', version: '1', content: large };
    await execute('update durable_inbox_content set document = ?', [
      documentOf({ message, key } as DeadLetter, false, Infinity),
    ]);
    expect(await read({ ...list, key })).toContain('m-1');
    expect(longestRead()).toBe(250_000);
    expect((await on.jobs.inbox.list()).messages[0]!.stored!.key).toBe(key);
  });
});

test.each([
  ['TypeError: unknown currency', 'TypeError: unknown currency'],
  ["Error: can't log in as 'open sesame', status 401", "Error: can't log in as ‹hidden› status 401"],
  ['Error: refused "open \\" sesame" and "cut off', 'Error: refused ‹hidden› and ‹hidden›'],
  ['Error: no account DE89 370 400 44 here', 'Error: no account ‹hidden› here'],
  ['Error: \u001b[31mxKqPzr\u001b[0m or ABCDEF or qwertzuiopasdfghjkl', 'Error: ‹hidden› or ‹hidden› or ‹hidden›'],
  ['hunter2: wrong\n    at pay (/app/pay.js:1:2)', '‹hidden› wrong\n    at pay (/app/pay.js:1:2)'],
])('without the whole content, the error %j is shown as %j', (text, shown) => {
  expect(withoutPossibleValues(text, { redact: 'secrets' }, known => known)).toBe(shown);
});

test('no cut of JSON content separates a secret from its key or URL', () => {
  const content = JSON.stringify(
    { a: [1, {}, 'é\\"\u0001'], card: { number: 'XXXX', pin: [999] }, url: 'see amqp://app:XX XX@mq/', token: 'XXXX' },
    null,
    1,
  );

  for (let length = 1; length <= content.length; length++) {
    const { text } = redactedHead(content.slice(0, length), 'secrets');
    expect(JSON.stringify(JSON.parse(text))).not.toMatch(/X|9/);
  }
});

test('the end of a cut text is left out, because the name of a secret may follow it', () => {
  const { text } = redactedHead(`${'<row/>\n'.repeat(5000)}<field value="hunter2" name="pass`, 'secrets');

  expect(text).toContain('<row/>');
  expect(text).not.toContain('hunter2');
});

test('a string with millions of escapes is masked', () => {
  const file = '"",'.repeat(5_000_000);
  const { text } = redactedContent(JSON.stringify({ file, token: 'tok_4711' }), 'secrets');

  expect(text.slice(-30)).toBe('",","token":"‹hidden /token›"}');
});
