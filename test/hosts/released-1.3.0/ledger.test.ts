import { defineEntity, MikroORM, p } from '@mikro-orm/sqlite';
import assert from 'node:assert/strict';
import { afterEach, beforeEach, test } from 'node:test';
import {
  defineJob,
  defineMessage,
  jobEntities,
  Jobs,
  messageBatchHandler,
  PermanentError,
  routeMessages,
  transactionalBatch,
} from 'mikro-orm-jobs';
import { z } from 'zod';

const Booking = defineEntity({ name: 'Booking', properties: { id: p.integer().primary(), cents: p.integer() } });
const schema = z.object({ cents: z.number() });
const book = defineJob({ name: 'sale.book', schema, onInterrupt: 'requeue' });
const paid = defineMessage({ name: 'cart.paid', schema, key: null });
const sold = defineMessage({ name: 'order.sold', schema, key: null, subscribers: [book] });

const router = routeMessages([
  messageBatchHandler(paid, { size: 50 }, (unit, batch) => {
    for (const { payload } of batch) {
      if (payload.cents < 0) throw new PermanentError('A payment must be positive.');
      unit.outbox.add(sold.create(payload));
    }
  }),
]);

let orm: MikroORM;
let jobs: Jobs;

beforeEach(async () => {
  orm = await MikroORM.init({ dbName: ':memory:', entities: [Booking, ...jobEntities] });
  await orm.schema.create();
  jobs = new Jobs({ orm, logger: { info() {}, warn() {}, error() {} } });
});
afterEach(() => orm.close());

async function runBookings(): Promise<number[]> {
  const handler = jobs.handler(
    book,
    transactionalBatch({ size: 50 }, (em, batch) => {
      for (const { payload } of batch) em.create(Booking, payload);
    }),
  );
  await jobs.executor({ handlers: [handler] }).runUntilIdle();

  return (await orm.em.fork().findAll(Booking, { orderBy: { cents: 'asc' } })).map(({ cents }) => cents);
}

test('addAndFlush() commits a row, a message and its subscriber', async () => {
  const em = orm.em.fork();
  em.create(Booking, { cents: 100 });
  await jobs.outbox.addAndFlush(em, () => sold.create({ cents: 200 }));

  assert.deepEqual(await runBookings(), [100, 200]);
  assert.equal((await jobs.outbox.counts()).pending, 1);
});

test('a batch that is delivered twice books each valid payment once', async () => {
  const messages = [100, -1, 300].map(cents => paid.create({ cents }));
  const deliver = async () =>
    (await jobs.unitOfWork.consumeBatch(messages, 'ledger', router)).map(({ reply }) => reply);

  assert.deepEqual(await deliver(), ['ack', 'reject', 'ack']);
  assert.deepEqual(await deliver(), ['ack', 'reject', 'ack']);
  assert.deepEqual(await runBookings(), [100, 300]);
  assert.equal((await jobs.outbox.counts()).pending, 2);
});
