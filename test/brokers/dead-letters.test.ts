import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineMessage, jobEntities, messageBatchHandler, RetryAfterError } from '../../src/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, drivers, dropOrm, isMysql, type TestOrm } from '../support/orm.ts';
import { Billing, bodyOf, fail, readWith, type Options } from './support/billing.ts';
import { rawServers, type RawServer } from './support/raw-queues.ts';

let server: RawServer;
let orm: TestOrm;
let billing: Billing;

for (const broker of rawServers) {
  const isNats = broker.title === 'NATS';

  describeWith(broker.program, broker.find() !== null)(`dead letters on ${broker.title}`, () => {
    beforeAll(async () => void (server = await broker.start(broker.find()!)), 120_000);
    afterAll(() => server.stop());

    describe.each(drivers)('with %s', driver => {
      beforeAll(async () => void (orm = await createOrm(driver, jobEntities)));
      afterEach(() => billing.stop());
      afterAll(() => dropOrm(orm));

      test('a rejected message is stored with its key, and its replay needs no delivery', async () => {
        await service();
        await billing.send(['paid'], 'order 42/ä');
        await billing.reject(1);

        expect(await billing.get('paid')).toMatchObject({ content: '{"of":"paid"}', key: 'order 42/ä' });
        expect(await billing.replay('paid')).toBe('resent');
        await billing.start();
        await billing.untilNoContent();
        expect(billing.handled).toEqual([JSON.parse(bodyOf('paid'))]);
        expect(await billing.states('message')).toEqual({ paid: 'processed' });
      });

      test('each key is replayed in the order of sending, not of ids', async () => {
        await service();
        const ids = ['9', '8', '7', '6', '5', '4', '3', '2', '1'];
        await billing.send(ids);
        await billing.reject(ids.length);
        await billing.replayAll();
        await billing.start();

        await billing.untilNoContent();
        expect(billing.ids).toEqual(ids);
      });

      test('the broker hears nothing until the message is stored, and other keys keep moving', async () => {
        await service();
        await billing.start(id => id === 'bad' && fail());
        await billing.send(['first']);
        await eventually(() => billing.ids.includes('first'));
        await whileUnwritable(async () => {
          await billing.send(['bad']);
          await billing.log.until('message_not_handled');
          await billing.send(['good'], 'order:43');
          await eventually(() => billing.ids.includes('good'));

          expect(billing.queue.rejected()).toBe(0);
        });

        await billing.untilRejected(1);
        expect(await billing.states()).toEqual({ bad: 'stored' });
        expect(billing.log.of('message_rejected')).toMatchObject([{ error: { message: 'a bad deployment' } }]);
      });

      test('unreadable deliveries are stored separately, unless nothing tells them apart', async () => {
        await service();
        const texts = ['<order/>', '{"no":"id"}', '{"no":"name"}', '{}', '', bodyOf('\0')];
        for (const body of [...texts, '<order/>', Buffer.from([255, 0])]) await billing.queue.send(body);
        await billing.reject(texts.length + 2);

        const stored = await Promise.all((await billing.listed()).map(({ id }) => billing.get(id)));
        // A NATS message has a position, from which `read` may take its id.
        const expected = [...[...texts, ...(isNats ? ['<order/>'] : [])].map(text => `utf8 ${text}`), 'base64 /wA='];
        expect(stored.map(each => `${each!.version} ${each!.content}`).sort()).toEqual(expected.sort());
        expect(await billing.replayAll()).toEqual({ matched: expected.length, affected: expected.length });
      });

      test('a message that reuses an id is stored by its body, and leaves the first one unchanged', async () => {
        await service();
        await billing.send(['paid']);
        await billing.queue.send(bodyOf('paid', 'other'), { 'ordering-key': 'order:42' });
        await billing.reject(2);

        const reused = (await billing.listed()).find(({ name }) => name === 'unreadable')!;
        expect(reused.lastError).toContain('MessageContractError');
        expect(await billing.get(reused.id)).toMatchObject({ content: bodyOf('paid', 'other'), key: 'order:42' });
        expect(await billing.get('paid')).toMatchObject({ content: '{"of":"paid"}' });
      });

      test('an invalid member of a batch is stored', async () => {
        await service();
        const schema = z.object({ of: z.string().refine(id => id !== 'bad') });
        const changed = defineMessage({ name: 'order.changed', schema, key: null });
        const sizes: number[] = [];
        await billing.send(['a', 'b', 'c', 'bad', 'd', 'e', 'f'], null);
        await billing.consume(messageBatchHandler(changed, { size: 7 }, async (_, all) => void sizes.push(all.length)));

        await billing.untilRejected(1);
        expect(await billing.states()).toEqual({ bad: 'stored' });
        await eventually(() => sizes.some(size => size > 1));
      });

      test('a message that keeps failing at its delivery limit is stored, and can be replayed', async () => {
        await service({ unitOfWork: { maxFailures: 20 } }, isNats ? 1 : 17);
        await billing.send(['paid'], null);
        const consumer = await billing.start(() => Promise.reject(new RetryAfterError('1ms')));
        await eventually(async () => (await billing.states()).paid === 'stored');
        await consumer.stop();

        expect(await billing.replay('paid')).toBe('resent');
        await billing.start();
        await billing.untilNoContent();
        expect(billing.ids).toEqual(['paid']);
      });

      test('a message that succeeds at its delivery limit leaves no content', async () => {
        const deliveries = isNats ? 2 : 17;
        await service({ unitOfWork: { maxFailures: 100 } }, deliveries);
        await billing.send(['paid'], null);
        let tries = 0;
        await billing.start(() => ++tries < deliveries && Promise.reject(new RetryAfterError('1ms')));

        await eventually(() => billing.ids.length > 0);
        await billing.untilNoContent();
        expect(billing.log.of('message_near_delivery_limit')).not.toEqual([]);
      });

      test('redelivering a dead letter without content stores it', async () => {
        await service();
        await billing.jobs.unitOfWork.consume(JSON.parse(bodyOf('paid')), billing.name, fail);
        expect(await billing.states()).toEqual({});

        await billing.send(['paid']);
        await billing.reject(1);
        expect(await billing.states()).toEqual({ paid: 'stored' });
      });

      test.each([
        ['a function', (message: object) => ({ ...message, tenant: () => 'acme' })],
        ['an instance of a class', (message: object) => ({ ...message, by: new Map([[1, new (class Tenant {})()]]) })],
        ['a class', (message: object) => Object.assign(new (class Event {})(), message)],
        ['a symbol', (message: object) => ({ ...message, meta: { [Symbol('tenant')]: 'acme' } })],
        ['a hidden property', (message: object) => Object.defineProperty(message, 'tenant', { value: 'acme' })],
      ])('a message to which `read` has added %s is stored, and its replay has that again', async (_, extend) => {
        await service();
        const results: object[] = [];
        const read = (delivery: never) => (results.unshift(extend(readWith(() => ({}))(delivery))), results[0]);
        await billing.send(['paid']);
        await billing.reject(1, { read });
        await billing.replayAll();
        await billing.start(undefined, { read });

        await billing.untilNoContent();
        expect(billing.handled).toHaveLength(1);
        expect(billing.handled[0]).toBe(results[0]);
      });

      test('`read` may return a created message, and a handler that changes its message stores it unchanged', async () => {
        await service();
        const changed = defineMessage<object>()({ name: 'order.changed', key: null });
        const read = (delivery: never) => {
          const message = readWith(() => ({}))(delivery);
          return message.id === 'created' ? changed.create({ at: 1 }, { id: 'created' }) : message;
        };
        await billing.send(['created', 'changed']);
        await billing.consume(async (_, message) => (Reflect.set(message, 'content', {}), fail()), { read });

        await billing.untilRejected(2);
        expect(await billing.get('created')).toMatchObject({ content: '{"at":1}', isReplayable: true });
        expect(await billing.get('changed')).toMatchObject({ content: '{"of":"changed"}', isReplayable: true });
      });

      test('a handler that changes an object of `read` is replayed with the original', async () => {
        await service();
        await billing.send(['paid']);
        const read = readWith(() => ({ data: { amount: 25 } }));
        await billing.consume(async (_, message) => ((Reflect.get(message, 'data').amount *= 100), fail()), { read });
        await billing.untilRejected(1);
        await billing.stop();
        await billing.replayAll();
        await billing.start(undefined, { read });

        await billing.untilNoContent();
        expect(billing.handled).toMatchObject([{ data: { amount: 25 } }]);
      });

      test('a dead letter keeps its place in its key when it is redelivered', async () => {
        await service();
        await billing.send(['placed', 'paid']);
        await billing.reject(2);
        await billing.send(['paid', 'placed']);
        await billing.reject(4);
        await billing.replayAll();
        await billing.start();

        await billing.untilNoContent();
        expect(billing.ids).toEqual(['placed', 'paid']);
      });

      test('a message above the limit is logged and stays with the broker, and one below it is stored', async () => {
        await service();
        const limit = (isMysql(driver) ? 4 : 32) * 2 ** 20;
        const sizes: Record<string, number> = { below: 3 * 2 ** 20, above: limit / 2 };
        const read = readWith(id => ({ content: (id === 'above' ? 'é' : '?').repeat(sizes[id]!) }));
        await billing.send(['below', 'above']);
        await billing.start(fail, { read });

        expect(await billing.log.until('dead_letter_not_kept')).toMatchObject({ level: 'error', messageId: 'above' });
        await billing.stop();
        expect(billing.log.of('message_rejected')).toMatchObject([{ messageId: 'below' }]);
        expect((await billing.get('below'))!.content).toHaveLength(sizes.below!);
      });

      test('without the table, a consumer is refused', async () => {
        await service();
        await withoutTable(() => expect(billing.start()).rejects.toThrow('not found: durable_inbox_content'));
      });
    });

    describe('received input', () => {
      beforeAll(async () => void (orm = await createOrm(drivers[0]!, jobEntities)));
      afterEach(() => billing.stop());
      afterAll(() => dropOrm(orm));

      test('`keepDeadLetters` is refused', async () => {
        await service();

        await expect(billing.start(fail, { keepDeadLetters: true })).rejects.toThrow('`keepDeadLetters`');
      });

      test.each([
        ['the relay’s format', undefined],
        ['`read`', readWith(() => ({}))],
      ])('a body that is not UTF-8 is unreadable with %s, unlike a real replacement character', async (_, read) => {
        await service();
        await billing.queue.send(Buffer.from(bodyOf('latin1', 'Köln'), 'latin1'));
        await billing.queue.send(bodyOf('utf8', 'K\ufffdln'));
        await billing.start(() => {}, { read });

        await billing.untilRejected(1);
        await eventually(() => billing.ids.length === 1);
        expect(billing.ids).toEqual(['utf8']);
        expect(await billing.listed()).toMatchObject([
          { name: 'unreadable', lastError: expect.stringContaining('UTF-8') },
        ]);
      });

      test('an envelope may begin with a byte order mark', async () => {
        await service();
        await billing.queue.send(`\ufeff${bodyOf('paid')}`);
        await billing.start();

        await eventually(() => billing.ids.includes('paid'));
      });

      test('an ordering key may be a number or bytes', async () => {
        await service();
        await billing.send(['number'], null, { 'ordering-key': 42 });
        await billing.send(['bytes'], null, { 'ordering-key': Buffer.from('order:42') });
        await billing.reject(2);

        expect([(await billing.get('number'))!.key, (await billing.get('bytes'))!.key]).toEqual(['42', 'order:42']);
      });
    });
  });
}

async function service(options?: Options, deliveries?: number): Promise<void> {
  billing = await new Billing(server, orm, options).declare(deliveries);
}

/** The check for a held key still works, because it reads no document. */
async function whileUnwritable(work: () => Promise<void>): Promise<void> {
  await billing.sql('alter table durable_inbox_content rename column document to moved');
  await work().finally(() => billing.sql('alter table durable_inbox_content rename column moved to document'));
}

async function withoutTable(work: () => Promise<void>): Promise<void> {
  await billing.sql('alter table durable_inbox_content rename to moved');
  await work().finally(() => billing.sql('alter table moved rename to durable_inbox_content'));
}
