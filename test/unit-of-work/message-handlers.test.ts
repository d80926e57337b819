import { beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineMessage, messageHandler, routeMessages, type Jobs, type Message, type Unit } from '../../src/index.ts';
import { forEachDriver } from '../support/orm.ts';
import { plainJob, useApplication } from './application.ts';
import { aMessage, Payment, receiptOf, stored, type Em } from './world.ts';

const schema = z.object({ cents: z.coerce.number() });
const paid = defineMessage({ name: 'paid', schema, key: null, subscribers: [plainJob] });
const paidV2 = defineMessage()({ name: 'paid', version: '2', key: null });
const left = defineMessage()({ name: 'left', key: null });

const record = (id: string) => (unit: Unit<Em>) => void unit.em.persist(new Payment(id));
const onPaid = messageHandler(paid, (unit: Unit<Em>, { payload }) => {
  unit.em.persist(new Payment('paid', payload.cents + 1));
});
const handlers = [onPaid, messageHandler(paidV2, record('new')), messageHandler(left, record('left'))];
const strict = routeMessages(handlers);
const lenient = routeMessages(handlers, { otherwise: record('other') });

forEachDriver(driver => {
  const app = useApplication(driver);
  let jobs: Jobs<Em>;

  beforeAll(() => {
    jobs = app.jobs();
  });

  const consume = (fields: Partial<Message>, work: typeof strict) =>
    jobs.unitOfWork.consume(aMessage({ name: 'paid', version: '1', content: '{}', ...fields }), 'billing', work);

  test.each([
    [{ content: '{"cents":"4"}' }, 'paid5'],
    [{ version: '2' }, 'new1'],
    [{ name: 'left' }, 'left1'],
    [{ name: 'constructor', content: 'no JSON' }, 'other1'],
  ])('a router passes %j to one handler', async (fields, row) => {
    expect(await consume(fields, lenient)).toEqual({ outcome: 'processed', reply: 'ack' });
    expect(await app.amounts()).toBe(`${row} x0 y0`);
  });

  test.each([
    [{ content: '{"cents":"hunter2"}' }, /paid@1 .*cents/],
    [{ content: 'hunter2' }, /paid@1 must be valid JSON/],
    [{ name: 'left', content: '' }, /left@1 must be valid JSON/],
  ])('invalid content is dead-lettered at once, and not quoted: %j', async (fields, text) => {
    expect(await consume(fields, lenient)).toMatchObject({ outcome: 'dead_lettered', reply: 'reject' });

    const { lastError } = await receiptOf(app);
    expect(lastError).toMatch(text);
    expect(lastError).not.toContain('hunter2');
    expect([await app.amounts(), app.events]).toEqual(['x0 y0', ['message_rejected']]);
  });

  const asynchronous = defineMessage({ name: 'paid', key: null, schema: z.any().refine(async () => true) });
  test.each([
    ['an unknown name', { name: 'new' }, strict, /'new@1'.*`otherwise`/],
    ['an unknown version, despite `otherwise`', { version: '3' }, lenient, /'paid@3'.*'1', '2'/],
    ["another name than a lone handler's", { name: 'left' }, onPaid, /'left@1'/],
    ["another version than a lone handler's", { version: '2' }, onPaid, /'paid@2'/],
    [
      'an asynchronous schema',
      {},
      messageHandler(asynchronous, record('never')),
      /returned a promise: either it is async/,
    ],
    ['a wrapper that drops the message', {}, (unit: Unit<Em>) => onPaid(unit), /handler\(unit, message\)/],
  ])('a message is logged and retried for %s', async (_, fields, work, text) => {
    expect(await consume(fields, work)).toMatchObject({ outcome: 'failed', reply: 'requeue' });
    expect((await receiptOf(app)).lastError).toMatch(text);
    expect([await app.amounts(), app.events]).toEqual(['x0 y0', ['message_not_handled']]);
  });

  const forward = (unit: Unit<Em>, message: Message) => unit.outbox.add({ ...message, id: 'forwarded' });
  test.each([
    ['a handler', messageHandler(paid, forward)],
    ['`otherwise`', routeMessages([], { otherwise: forward })],
  ])('%s enqueues no subscriber by receiving or forwarding a message', async (_, work) => {
    await jobs.unitOfWork.consume(paid.create({ cents: 1 }), 'billing', work);

    expect(await stored(app)).toMatchObject({ outbox: ['forwarded'], jobs: [] });
  });

  test("a handler gets the message's other properties, but never its unvalidated `payload`", async () => {
    let received: unknown;
    const fields = { content: '{"cents":1}', tenant: 'acme', payload: 'unchecked' };
    await consume(
      fields,
      messageHandler(paid, (_, message) => void (received = message)),
    );

    expect(received).toMatchObject({ tenant: 'acme', payload: { cents: 1 } });
  });

  test('`unit.outbox.add()` says that it takes no EntityManager', async () => {
    await consume({}, async ({ em, outbox }) => outbox.add(em as never, aMessage() as never));

    expect((await receiptOf(app)).lastError).toContain('takes no EntityManager');
  });

  test('a plain callback gets only the unit', async () => {
    let count = 0;
    await consume({}, async (...given) => void (count = given.length));

    expect(count).toBe(1);
  });
});

describe('invalid arguments', () => {
  test('a handler in place of a subscriber is named as such', () => {
    expect(() => defineMessage()({ name: 'paid', key: null, subscribers: [onPaid as never] })).toThrow(
      'got a message handler',
    );
  });

  test.each<[string, () => unknown]>([
    ['definition', () => messageHandler(plainJob as never, () => {})],
    ['handler', () => messageHandler(paid, undefined as never)],
    ['handlers', () => routeMessages(onPaid as never)],
    ['handlers', () => routeMessages([])],
    ['handlers', () => routeMessages([strict as never])],
    ['handlers', () => routeMessages([onPaid, messageHandler(paid, () => {})])],
    ['otherwise', () => routeMessages(handlers, { otherwise: 'ack' as never })],
    ['fallback', () => routeMessages(handlers, { fallback() {} } as never)],
  ])('`%s` is refused (%#)', (option, call) => {
    expect(call).toThrow(expect.objectContaining({ code: 'INVALID_OPTION', option }));
  });
});
