import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  defineMessage,
  jobEntities,
  Jobs,
  messageBatchHandler,
  messageHandler,
  routeMessages,
  type Message,
} from '../../src/index.ts';
import { ConsumeMessage } from '../../src/nestjs/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { decorate, openShop } from '../nestjs/shop.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { Billing, bodyOf, fail } from './support/billing.ts';
import { rawServers, type RawServer } from './support/raw-queues.ts';
import { brokerAt } from './support/topic-clients.ts';

const shop = openShop();
let server: RawServer;
let orm: TestOrm;
let billing: Billing;

const name = 'order.changed';
const narrow = defineMessage({ name, schema: z.object({ of: z.string().regex(/^(?!paid)/) }), key: null });
const wide = defineMessage({ name, schema: z.object({ of: z.string() }), key: null });
const other = defineMessage()({ name: 'other', key: null });
const renamed = defineMessage()({ name: 'order.updated', key: null, from: { [name]: { '1': old => old } } });

const record = (_: unknown, ...messages: Message[]) => void billing.handled.push(...messages);
const [onNarrow, onWide] = [messageHandler(narrow, record), messageHandler(wide, record)];

for (const broker of rawServers) {
  // Both brokers cause the same statements, and RabbitMQ starts slowly.
  const databases = drivers.filter(driver => broker.title === 'NATS' || driver === 'sqlite');
  if (databases.length === 0) continue;

  describeWith(broker.program, broker.find() !== null)(`unaccepted dead letters on ${broker.title}`, () => {
    beforeAll(async () => void (server = await broker.start(broker.find()!)), 120_000);
    afterAll(() => server.stop());

    test('a NestJS method that converts its name replays a letter', async () => {
      const { source, send } = await server.declare(broker.title);
      const start = (definition: typeof other) => {
        class Orders {
          handle(_: unknown, { id }: Message) {
            handled.push(id);
          }
        }
        decorate(Orders, 'handle', ConsumeMessage(definition, source as never));
        return shop.start([Orders], { broker: brokerAt(server.url), unitOfWork: { maxFailures: 0 } });
      };
      const handled: string[] = [];
      await send(bodyOf('paid'));
      const { inbox } = (await start(other)).get(Jobs);
      await eventually(() => inbox.get('paid', broker.title));
      await shop.close();

      await start(renamed);
      await eventually(() => handled.length > 0);
      expect(handled).toEqual(['paid']);
    });

    describe.each(databases)('with %s', driver => {
      beforeAll(async () => void (orm = await createOrm(driver, jobEntities)));
      beforeEach(async () => {
        billing = await new Billing(server, orm, { unitOfWork: { maxFailures: 0 } }).declare();
      });
      afterEach(() => billing.stop());
      afterAll(() => dropOrm(orm));

      test.each([
        ['a wider schema', onNarrow, onWide],
        ['a batch handler', onNarrow, messageBatchHandler(wide, {}, (unit, all) => record(unit, ...all))],
        ['a conversion of its name', messageHandler(other, record), routeMessages([messageHandler(renamed, record)])],
      ])('a release with %s replays the letter, and then its key', async (_, older, newer) => {
        await billing.send(['paid', 'shipped']);
        const old = await billing.consume(older);
        await eventually(async () => (await billing.states()).shipped === 'queued');
        expect((await billing.jobs.health()).problems).toContain('messages_held');

        await billing.consume(newer);
        await old.stop();
        await billing.send(['refunded']);

        await eventually(() => billing.ids.includes('refunded'));
        await billing.untilNoContent();
        expect([billing.ids, await billing.listed()]).toEqual([['paid', 'shipped', 'refunded'], []]);
        expect(billing.log.of('message_accepted')).toMatchObject([{ messageId: 'paid' }]);
      });

      test('a running replica replays a letter that is stored later, also long after its failure', async () => {
        const unordered = { key: () => null };
        await billing.send(['paid'], null);
        const old = await billing.consume(onNarrow, unordered);
        await billing.untilRejected(1);
        await old.stop();
        // The old process died before it had stored the letter, and the broker redelivers it much later.
        await billing.sql('delete from durable_inbox_content where consumer = ?', [billing.name]);
        await billing.sql('update durable_inbox_message set finished_at = 1 where consumer = ?', [billing.name]);

        await billing.consume(onWide, unordered);
        await billing.send(['first'], null);
        await eventually(() => billing.ids.includes('first'));
        await billing.send(['paid'], null);

        await eventually(() => billing.ids.includes('paid'));
        expect(billing.ids).toEqual(['first', 'paid']);
      });

      test('letters of a handler, of version 1.6 and without their key stay, as does a discarded one', async () => {
        const ids = ['paid-first', 'paid-overtaken', 'paid-discarded', 'failed', 'paid-legacy', 'paid-still'];
        for (const id of ids) await billing.send([id], id === 'paid-legacy' ? null : id);
        const old = await billing.consume(messageHandler(narrow, () => Promise.reject(new Error('a bug'))));
        await billing.untilRejected(ids.length);
        await old.stop();
        await billing.jobs.inbox.discard({ ids: ['paid-discarded'] }, { limit: 'all' });
        await billing.sql(`update durable_inbox_content set token = null where message_id = 'paid-overtaken'`);
        await billing.sql(`update durable_inbox_message set last_error = ? where message_id = 'paid-legacy'`, [
          'PermanentError: The content of order.changed@1 must match the schema of its definition.',
        ]);
        const before = (await billing.listed()).filter(({ id }) => id !== 'paid-first');

        const schema = z.object({ of: z.string().regex(/^(?!paid-still)/) });
        await billing.consume(messageHandler(defineMessage({ name, schema, key: null }), record));

        await eventually(async () => (await billing.states())['paid-first'] === undefined);
        expect([billing.ids, await billing.listed()]).toEqual([['paid-first'], before]);
      });

      test('a letter stays if only the new release can tell its key, because it may have been overtaken', async () => {
        await billing.send(['paid-unordered', 'paid-keyed'], null);
        const old = await billing.consume(onNarrow);
        await billing.untilRejected(2);
        await old.stop();

        const key = ({ of }: { of: string }) => (of === 'paid-keyed' ? of : null);
        await billing.consume(messageHandler(defineMessage<{ of: string }>()({ name, key }), record));

        await eventually(async () => (await billing.states())['paid-unordered'] === undefined);
        expect([billing.ids, await billing.states()]).toEqual([['paid-unordered'], { 'paid-keyed': 'stored' }]);
      });

      test('a message without a key header is dead-lettered at once, and stays if its key was misread', async () => {
        billing = await new Billing(server, orm).declare();
        const keyedBy = (version: string, key: (of: string) => string) =>
          routeMessages([
            messageHandler(defineMessage<{ of: string }>()({ name, version, key: ({ of }) => key(of) }), record),
          ]);
        await billing.send(['same', 'Moved'], null);
        const old = await billing.consume(keyedBy('0', of => of));
        await billing.untilRejected(2);
        await old.stop();
        expect(await billing.listed()).toMatchObject([{ failureCount: 1 }, { failureCount: 1 }]);

        await billing.consume(keyedBy('1', of => of.toLowerCase()));

        await eventually(async () => (await billing.states()).same === undefined);
        expect([billing.ids, await billing.states()]).toEqual([['same'], { Moved: 'stored' }]);
      });

      test('an unaccepted message holds its key although `requestContext` throws a `PermanentError`', async () => {
        let isOld = true;
        const requestContext = <T>(_: unknown, next: () => T) => (isOld ? fail() : next());
        billing = await new Billing(server, orm, { unitOfWork: { requestContext } }).declare();
        await billing.send(['paid', 'shipped']);
        const old = await billing.consume(onNarrow);
        await eventually(async () => (await billing.states()).shipped === 'queued');
        await old.stop();

        isOld = false;
        await billing.consume(onWide);

        await billing.untilNoContent();
        expect(billing.ids).toEqual(['paid', 'shipped']);
      });
    });
  });
}
