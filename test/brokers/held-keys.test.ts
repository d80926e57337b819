import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineMessage, jobEntities, messageBatchHandler, messageHandler, SnoozeError } from '../../src/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, drivers, dropOrm, isMysql, type TestOrm } from '../support/orm.ts';
import { Billing, bodyOf, fail, readWith } from './support/billing.ts';
import { rawServers, type RawServer } from './support/raw-queues.ts';
import { brokerAt } from './support/topic-clients.ts';

let server: RawServer;
let orm: TestOrm;
let billing: Billing;

for (const broker of rawServers) {
  // Both brokers cause the same statements, and RabbitMQ starts slowly.
  const databases = drivers.filter(driver => broker.title === 'NATS' || !isMysql(driver));
  if (databases.length === 0) continue;

  describeWith(broker.program, broker.find() !== null)(`held keys on ${broker.title}`, () => {
    beforeAll(async () => void (server = await broker.start(broker.find()!)), 120_000);
    afterAll(() => server.stop());

    describe.each(databases)('with %s', driver => {
      beforeAll(async () => void (orm = await createOrm(driver, jobEntities)));
      beforeEach(async () => {
        billing = await new Billing(server, orm, { unitOfWork: { maxFailures: 0 } }).declare();
      });
      afterEach(() => billing.stop());
      afterAll(() => dropOrm(orm));

      test('a failure holds its key, also after a restart, while other keys go on', async () => {
        await holdKey();
        await billing.start();
        await billing.send(['refunded']);
        await billing.send(['other'], 'order:43');

        await untilHeld({ key: 'order:42', holderId: 'paid', nextId: 'wrapped' }, 3);
        await eventually(() => billing.ids.length > 0);
        expect(billing.ids).toEqual(['other']);
        expect(await billing.listed()).toMatchObject([{ id: 'paid', stored: { holdsKey: true } }]);
        expect(billing.queue.rejected()).toBe(1);
      });

      describe.each([
        ['Retry', () => retry('paid'), ['paid', 'wrapped', 'shipped']],
        [
          'Skip',
          () => billing.jobs.inbox.discard({ consumers: [billing.name] }, { limit: 'all' }),
          ['wrapped', 'shipped'],
        ],
      ])('%s drains the key in order', (_, act, drained) => {
        test('without further traffic', async () => {
          await holdKey();
          await act();
          await billing.start();

          await billing.untilNoContent();
          expect(billing.ids).toEqual(drained);
        });

        test('before a live message', async () => {
          await holdKey();
          await billing.start();
          await act();
          await billing.send(['refunded']);

          await eventually(() => billing.ids.includes('refunded'));
          expect(billing.ids).toEqual([...drained, 'refunded']);
        });
      });

      test("the handler's `PermanentError` frees the key, so its replay must accept another order", async () => {
        await billing.send(['paid', 'shipped']);
        await billing.start(id => id === 'paid' && fail());

        await eventually(() => billing.ids.includes('shipped'));
        expect((await heldKeys()).keys).toEqual([]);
        await expect(retry('paid')).rejects.toMatchObject({
          code: 'REPLAY_OUT_OF_ORDER',
        });
      });

      test('a schema failure holds its key', async () => {
        const schema = z.object({ of: z.literal('shipped') });
        await billing.send(['paid', 'shipped']);
        await billing.consume(
          messageHandler(defineMessage({ name: 'order.changed', schema, key: () => '' }), () => {}),
        );

        await untilHeld({ key: 'order:42', holderId: 'paid', nextId: 'shipped' }, 1);
      });

      test('an unreadable delivery holds its key, and runs first once `read` is fixed', async () => {
        await billing.send(['paid', 'shipped']);
        await billing.start(undefined, { read: readWith(id => (id === 'paid' ? JSON.parse('<order/>') : {})) });
        await untilHeld({ holderId: expect.stringMatching(/^unreadable:/), nextId: 'shipped' }, 1);
        await billing.stop();

        await retry((await billing.listed())[0]!.id);
        await billing.start();

        await billing.untilNoContent();
        expect(billing.ids).toEqual(['paid', 'shipped']);
      });

      test('a batch leaves out a held key', async () => {
        await holdKey();
        await billing.send(['a'], 'a');
        await billing.send(['refunded']);
        for (const id of ['b', 'c', 'd']) await billing.send([id], id);
        const batches: string[][] = [];
        const handler = messageBatchHandler({}, async (_, all) => void batches.push(all.map(({ id }) => id)));
        await billing.consume(handler, { concurrency: 1 });

        await eventually(() => batches.flat().includes('d'));
        expect(batches.flat()).toEqual(['a', 'b', 'c', 'd']);
        expect(batches.length).toBeLessThan(4);
        await untilHeld({ holderId: 'paid' }, 3);
      });

      test("without the header, a message has its definition's key", async () => {
        const changed = defineMessage<{ order: number }>()({ name: 'order.changed', key: ({ order }) => `o-${order}` });
        for (const id of ['paid', 'shipped']) await billing.queue.send(bodyOf(id, '{"order":7}'));
        await billing.consume(messageHandler(changed, (_, { id }) => failIfPaid(id)));

        await untilHeld({ key: 'o-7', holderId: 'paid', nextId: 'shipped' }, 1);
      });

      test("stored messages go through today's `read` and `key`", async () => {
        await holdKey({ read: readWith(() => ({ tenant: 'wrong' })) });
        const corrected = { read: readWith(() => ({ tenant: 'acme' })), key: () => 'acme:42' };
        await billing.start(undefined, corrected);
        await billing.send(['refunded']);
        await untilHeld({ key: 'acme:42', holderId: 'paid' }, 3);
        await billing.stop();

        await retry('paid');
        await billing.start(undefined, corrected);

        await billing.untilNoContent();
        expect(billing.handled).toMatchObject(
          ['paid', 'wrapped', 'shipped', 'refunded'].map(id => ({ id, tenant: 'acme' })),
        );
      });

      test('only one of two replicas receives, and the other continues its keys after its stop', async () => {
        const others = Array.from({ length: 10 }, (_, index) => `other-${index}`);
        const bySecond: string[] = [];
        const first = await billing.start(id => id === 'paid' && Promise.reject(new SnoozeError('50ms')));
        await billing.send(['placed', 'paid', 'shipped']);
        await eventually(() => billing.ids.includes('placed'));
        await billing.start(id => bySecond.push(id));
        for (const id of others) await billing.send([id], id);
        await eventually(() => others.every(id => billing.ids.includes(id)));
        expect(bySecond).toEqual([]);

        await Promise.all([first.stop(), billing.send(['refunded'])]);

        await eventually(() => billing.ids.includes('refunded'));
        expect(bySecond).toEqual(['paid', 'shipped', 'refunded']);
      });

      test('a wrapper with its own `consume()` is refused', async () => {
        const { unitOfWork } = billing.jobs;
        const wrapper = { unitOfWork: { consume: unitOfWork.consume.bind(unitOfWork) } };

        await expect(
          brokerAt(server.url).consume(wrapper as never, billing.queue.source as never, fail),
        ).rejects.toThrow('`unitOfWork.requestContext`');
      });
    });
  });
}

function failIfPaid(id: string): void {
  if (id === 'paid') throw new Error('The bank is down.');
}

/** Runs a replica until `paid` holds its key. The order of the two waiting messages isn't that of their ids. */
async function holdKey(options: object = {}): Promise<void> {
  await billing.send(['paid', 'wrapped', 'shipped']);
  await billing.start(failIfPaid, options);
  await untilHeld({ holderId: 'paid' }, 2);
  await billing.stop();
}

async function untilHeld(expected: object, waiting: number): Promise<void> {
  const held = await eventually(async () => (await heldKeys()).keys.find(each => each.waiting.count >= waiting));
  expect(held).toMatchObject({ ...expected, waiting: { count: waiting } });
}

function retry(id: string) {
  return billing.jobs.inbox.replay(id, billing.name);
}

function heldKeys() {
  return billing.jobs.inbox.heldKeys({ consumers: [billing.name] });
}
