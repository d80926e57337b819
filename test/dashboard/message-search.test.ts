import { beforeEach, expect, test } from '@jest/globals';
import { sha256 } from '../../src/core/basics/text.ts';
import { messageMatcher } from '../../src/core/input/message-matcher.ts';
import type { DashboardOptions } from '../../src/dashboard/index.ts';
import { defineJob, defineMessage, Jobs, PermanentError, type Message, type OutboxOptions } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { Log } from '../executor/support/log.ts';
import { addMessages, addReceipts } from '../project/plans/rows.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const id = '0197f3c2-4711-7c3a-9d10-6f0e8a7b5c11';
const paid = { id, name: 'order.paid', version: '1', content: '{"item":"<b>tea</b>","cardToken":"tok_secret"}' };
const reader = { ...everything, mayReadMessages: true };

test.each([
  ['42', 'order:42', true],
  ['#42', 'order-42:paid', true],
  ['order:42', '42', true],
  ['orderId=42', 'Order 42 has no address', true],
  ['"orderId": 42,', 'order_42', true],
  [`order:${id}`, `can't charge ${id}`, true],
  ['42', 'order:420', false],
  ['42', 'ab42cd', false],
  ['4711', id, false],
  ['order:42', 'customer:42', false],
  ['a.c', 'abc', false],
])('the text %s in the field %s: %s', (text, field, isMatch) => {
  expect(messageMatcher(text).matches(field)).toBe(isMatch);
});

test('any text matches itself, and contains the term that the database looks for', () => {
  const pieces = ['order', 'Id', '42', '7', 'É', ...' :=#-_",\\([*?.$'.split('')];
  let seed = 1;
  const piece = () => pieces[(seed = (seed * 48_271) % 2_147_483_647) % pieces.length];
  const texts = Array.from({ length: 5000 }, (_, index) => Array.from({ length: 1 + (index % 6) }, piece).join(''));

  expect(
    texts.filter(text => !messageMatcher(text).matches(text) || !text.includes(messageMatcher(text).term)),
  ).toEqual([]);
});

forEachDriver(driver => {
  const on = useJobs(driver);
  const operator = new Operator(on);
  const execute = (statement: string) => on.orm.em.fork().execute(statement);
  const add = (message: Message, options?: OutboxOptions) =>
    on.orm.em.fork().transactional(em => on.jobs.outbox.add(em, message, options));
  const fail = (message: Message, error: Error) => {
    const { unitOfWork } = new Jobs({ orm: on.orm, clock: on.clock, logger: new Log() });
    return unitOfWork.consume(message, 'billing', () => Promise.reject(error)).catch(() => {});
  };
  const read = async (query: Record<string, string>, access = everything, options: Partial<DashboardOptions> = {}) => {
    return textOf((await new Visitor(on, options).get(query, access)).text);
  };

  beforeEach(async () => {
    await execute('delete from durable_outbox_message');
    await execute('delete from durable_inbox_message');
    await add(paid, { key: 'order:42', correlationId: 'checkout-a' });
    await execute(`update durable_outbox_message set state = 'sent', finished_at = 1`);
    await fail(paid, new Error('bank refused tok_secret, password=hunter2\nsecond line'));
  });

  test('the overview leads to a failing receipt, with its key, error, failures and next attempt', async () => {
    await execute('update durable_inbox_message set failure_count = 3');

    expect((await new Visitor(on).get()).text).toContain('view=failing');
    expect(await read({ page: 'messages', view: 'failing' })).toContain(
      `order.paid@1 key order:42 ${id} · for billing Error: bank refused ‹hidden›, password=‹hidden› 3 failing Next attempt`,
    );
    expect((await operator.types('messages')).out).toMatch(/order:42 +billing +failed +3 .*bank refused ‹hidden›/);
  });

  test('a receipt leaves the list once it is processed', async () => {
    on.clock.advance(3_600_000);
    await on.jobs.unitOfWork.consume(paid, 'billing', async () => {});

    expect(await read({ page: 'messages', view: 'failing' })).toContain('No failing messages');
    expect(await read({ page: 'message', id })).toContain('1 processed');
  });

  test('a message and its receipt are found by key, id and correlation id', async () => {
    for (const text of ['42', 'order:42', 'Order #42', id, id.toUpperCase(), 'checkout-a']) {
      expect(await read({ page: 'jobs', text })).toMatch(/bank refused.*Outgoing messages.*key order:42 .* Sent/);
    }
    expect(await operator.types('find', '42')).toMatchObject({ code: 1, out: expect.stringContaining('bank refused') });
  });

  test("another service's message is found by its id or error", async () => {
    await fail({ ...paid, id: 'by-error' }, new Error('Order 77 is unknown'));
    await fail({ ...paid, id: 'order-77:dead' }, new PermanentError('no'));
    await on.jobs.unitOfWork.consume({ ...paid, id: 'order-77:done' }, 'billing', async () => {});

    expect(await read({ page: 'jobs', text: 'order:77' })).toMatch(/by-error.*77:dead.*Replay.*77:done/);
    expect(await read({ page: 'message', id: 'by-error' })).toMatch(/Order 77 is unknown.*another service/);
  });

  test("a search doesn't match content, masked text, later lines or wildcards", async () => {
    await add({ ...paid, id: 'other' }, { key: 'token=hunter2' });

    for (const text of ['tea', 'tok_sec', 'hunter', 'second line', '%', '?', '\\', "'"]) {
      expect(await read({ page: 'messages', text })).toContain('No matching messages');
    }
  });

  test("the number of matches doesn't reveal a secret that many errors repeat", async () => {
    for (let index = 0; index < 11; index++) {
      await add({ ...paid, id: `copy-${index}` });
      await fail({ ...paid, id: `copy-${index}` }, new Error('bank refused tok_secret'));
    }

    expect(await read({ page: 'jobs', text: 'refused' })).toContain('More messages match');
    expect(await read({ page: 'jobs', text: 'tok_sec' })).not.toMatch(/messages match|bank/);
  });

  test("errors that contain an order's number don't displace the receipt with its key", async () => {
    await addReceipts(on.orm, 11);
    await execute(`
      update durable_inbox_message set state = 'failed', finished_at = null, last_error = 'timeout after 42 s'
      where state = 'processed'
    `);

    expect(await read({ page: 'jobs', text: '42' })).toMatch(/bank refused.*timeout after/);
  });

  test('a dead letter keeps its key and its masks', async () => {
    on.clock.advance(3_600_000);
    await fail(paid, new PermanentError('bank refused tok_secret'));

    expect(await read({ page: 'messages', view: 'received' })).toMatch(/key order:42 .*refused ‹hidden›/);
    expect((await operator.types('messages')).out).toMatch(/order:42 .*refused ‹hidden›/);
    expect((await operator.types('messages', '--json')).out).toContain('refused ‹hidden›');
  });

  test("a failing message's page says what happens next", async () => {
    expect(await read({ page: 'message', id })).toContain('becomes a dead letter');
  });

  test('the Sent tab pages by the time of sending, and outbox.list() by creation', async () => {
    await addMessages(on.orm, 'sent', 52, { state: `'sent'`, finished_at: '100 - i' });
    const { text } = await new Visitor(on).get({ page: 'messages', view: 'sent' });
    const rest = await read({ page: 'messages', view: 'sent', cursor: /cursor=([\w-]+)/.exec(text)![1]! });
    const { messages } = await on.jobs.outbox.list({ states: ['sent'], names: ['order.placed'] });

    expect(rest.match(/sent-\d+/g)).toEqual(['sent-51', 'sent-52']);
    expect(messages[0]!.id).toBe('sent-52');
  });

  if (driver === 'postgresql') {
    test("a search that times out says so, and shows no error that it couldn't mask", async () => {
      const em = on.orm.em.fork();
      await em.begin();
      await em.execute('lock table durable_outbox_message in access exclusive mode');
      const pages = [read({ page: 'messages', view: 'failing' }), read({ page: 'jobs', text: 'refused' })] as const;
      const [failing, jobs] = await Promise.all(pages).finally(() => em.rollback());

      expect(failing).toContain('The search timed out');
      expect(jobs).toMatch(/No matching jobs.*The search timed out/);
      expect(failing + jobs).not.toMatch(/tok_secret|No failing/);
    });
  }

  test('content and whole errors need their permission, and are masked', async () => {
    expect(await read({ page: 'message', id })).toContain('bank refused');
    expect(await read({ page: 'message', id }, { ...reader, mayReadMessages: false })).not.toMatch(
      />tea|refused|order:42|checkout/,
    );

    for (const shown of [
      await read({ page: 'message', id }, reader),
      (await operator.types('messages', 'show', id)).out,
      (await operator.types('messages', 'show', id, '--json')).out,
    ]) {
      expect(shown).toContain('<b>tea</b>');
      expect(shown).toContain('second line');
      expect(shown).not.toMatch(/tok_secret|hunter2/);
    }
  });

  test('subscribers and their message link to each other, except for a tenant, who learns nothing of messages', async () => {
    const subscribers = [defineJob<object>()({ name: 'mail' })];
    await add(defineMessage<object>()({ name: 'order.paid', key: null, subscribers }).create({}, { id: 'typed' }));
    await add(defineMessage<object>()({ name: 'order.paid', local: true, subscribers }).create({}, { id: 'local é' }));
    const hashed = sha256('local é:mail');
    const tenant = { ...reader, scopes: [''] };

    expect(await read({ page: 'message', id: 'typed' })).toContain('typed:mail');
    expect(await read({ page: 'message', id: 'local é' })).toContain(hashed);
    expect(await read({ page: 'job', id: hashed })).toContain('Message order.paid');
    expect(await read({ page: 'job', id: hashed }, tenant)).not.toContain('Message order.paid');
    expect(await read({ page: 'message', id }, tenant)).toContain('Access denied');
    expect(await read({ page: 'jobs', text: 'order:42' }, tenant)).not.toMatch(/message|denied/i);
  });

  test('a bounded search says so, and a deeper one reaches older messages', async () => {
    await addMessages(on.orm, 'sent', 30, { state: `'sent'`, finished_at: '10 + i' });
    await addReceipts(on.orm, 30);
    // A failing message is found by its key, however many were sent since.
    expect((await operator.types('find', 'order:42', '--depth', '10')).out).toContain('bank refused');
    await execute(`delete from durable_inbox_message where state = 'failed'`);

    const { out } = await operator.types('find', 'order:42', '--depth', '10');
    expect(out).toMatch(/up to 10 messages in each state.*--depth 100\./);
    expect(out).not.toContain(id);
    expect((await operator.types('find', 'order:42', '--depth', '100')).out).toContain(id);
    expect(await read({ page: 'jobs', text: 'sent' })).toContain('More messages match. Show more messages');
  });

  test('bad input is refused', async () => {
    for (const unknown of ['', '\0', 'x'.repeat(5000)]) {
      expect(await read({ page: 'message', id: unknown })).toContain('Not found');
    }
    expect(await read({ page: 'messages', text: '\0' })).toContain('Invalid request');
    expect(await read({ page: 'messages', text: '42', depth: '-1' })).toContain('Invalid request');
    expect((await operator.types('messages', '--depth', 'x')).code).toBe(2);
    expect((await operator.types('messages', 'show', 'x')).code).toBe(1);
  });

  if (driver !== 'sqlite') return;

  test.each<[string, DashboardOptions['redact'], string]>([
    ['{"a":"one","b":"two"}', path => path === '/a', '"a": "‹hidden /a›", "b": "two"'],
    ['{"a":"one"}', (path, _, job) => path === '/a' && job.name === 'charge', '"a": "‹hidden /a›"'],
    ['{"a":"one"}', 'all', 'hides the content'],
    ['a,b:{"c', 'secrets', 'a,b:{"c'],
    ['<password>one</password>', 'secrets', '‹hidden content›'],
    ['plain', () => false, '‹hidden content›'],
    ['password=one', 'none', 'password=one'],
  ])('the content %s with the rule %s', async (content, redact, shown) => {
    await add({ ...paid, id: 'other', content });

    expect(await read({ page: 'message', id: 'other' }, reader, { redact })).toContain(shown);
  });

  test('jobs are searched without the outbox table', async () => {
    await execute('alter table durable_outbox_message rename to elsewhere');
    const page = await read({ page: 'jobs', text: '42' });
    await execute('alter table elsewhere rename to durable_outbox_message');

    expect(page).toContain('No matching jobs');
  });
});
