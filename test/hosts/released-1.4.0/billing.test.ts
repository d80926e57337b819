import { defineEntity, MikroORM, p } from '@mikro-orm/sqlite';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { afterEach, beforeEach, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  jobEntities,
  Jobs,
  messageHandler,
  PermanentError,
} from 'mikro-orm-jobs';
import { nats } from 'mikro-orm-jobs/nats';
import { z } from 'zod';

const Booking = defineEntity({ name: 'Booking', properties: { id: p.integer().primary(), cents: p.integer() } });
const payment = z.object({ orderId: z.string(), cents: z.number() });
const paid = defineMessage({ name: 'order.paid', schema: payment, key: ({ orderId }) => orderId });

const price = z.object({ cents: z.number() });
const refund = defineJob({ name: 'plan.refund', schema: price, onInterrupt: 'requeue' });
const plan = defineWorkflow({
  name: 'plan.collect',
  schema: price,
  steps: ['book'],
  signals: { instalment: z.object({ cents: z.number() }) },
  repeatedSignals: ['instalment'],
  onCancel: refund,
});

const logger = { info() {}, warn() {}, error() {} };
const connection = { servers: process.env.NATS_URL! };
let orm: MikroORM;
let jobs: Jobs;

beforeEach(async () => {
  orm = await MikroORM.init({ dbName: ':memory:', entities: [Booking, ...jobEntities] });
  await orm.schema.create();
  jobs = new Jobs({ orm, logger });
});
afterEach(() => orm.close());

test('a workflow reads each value of a repeated signal, in order', async () => {
  await jobs.submit(plan.create({ cents: 600 }, { id: 'plan-1' }));
  await jobs.signal(plan, 'plan-1', 'instalment', { cents: 300 });
  await runPlans();
  for (const cents of [100, 200]) await jobs.signal(plan, 'plan-1', 'instalment', { cents });
  await runPlans();

  assert.deepEqual(await bookings(), [300, 100, 200]);
  assert.equal((await jobs.get('plan-1'))?.state, 'succeeded');
});

test('a workflow that is cancelled twice is refunded once', async () => {
  await jobs.submit(plan.create({ cents: 600 }, { id: 'plan-1' }));
  await jobs.signal(plan, 'plan-1', 'instalment', { cents: 300 });
  await runPlans();
  await jobs.cancel('plan-1');
  await jobs.cancel('plan-1');
  await runPlans();

  assert.deepEqual(await bookings(), [300, -300]);
});

test('the dead letters of a bad deployment are found by key, and discarded or replayed in order', async () => {
  const stream = await createStream();
  const source = { stream, durable: 'billing', keepDeadLetters: true };
  const broker = nats({ connection, logger });
  const relay = jobs.relay({ transport: broker });
  const broken = messageHandler(paid, () => {
    throw new PermanentError('The account is unknown.');
  });
  const fixed = messageHandler(paid, ({ em }, { payload }) => {
    em.create(Booking, { cents: payload.cents });
  });

  await jobs.unitOfWork.execute(async ({ outbox }) => {
    for (const cents of [300, 100, 200]) outbox.add(paid.create({ orderId: 'a', cents }), { destination: stream });
    outbox.add(paid.create({ orderId: 'b', cents: 999 }), { destination: stream });
  });
  await relay.start();
  let consumer = await broker.consume(jobs, source, broken);

  try {
    await until(async () => (await jobs.inbox.list({ keys: ['a', 'b'] })).messages.length === 4);
    await consumer.stop();

    const [unwanted] = (await jobs.inbox.list({ keys: ['b'] })).messages;
    const stored = await jobs.inbox.get(unwanted!.id, 'billing');
    assert.deepEqual(JSON.parse(stored!.content!), { orderId: 'b', cents: 999 });

    await jobs.inbox.discard({ keys: ['b'] }, { limit: 'all' });
    await jobs.inbox.replayAll({ consumers: ['billing'] }, { limit: 'all' });
    consumer = await broker.consume(jobs, source, fixed);
    await until(async () => (await bookings()).length >= 3);
  } finally {
    await consumer.stop();
    await relay.stop();
    await broker.close();
  }

  assert.deepEqual(await bookings(), [300, 100, 200]);
  assert.deepEqual((await jobs.inbox.list()).messages, []);
});

async function runPlans(): Promise<void> {
  const collect = jobs.handler(plan, async job => {
    for (let total = 0; total < job.payload.cents;) {
      const instalment = await job.waitForSignal('instalment', { timeout: '30d' });
      if (instalment === null) throw new PermanentError('An instalment is overdue.');

      const { cents } = instalment.value;
      await job.transactionalStep(`book:${total}`, async em => void em.create(Booking, { cents }));
      total += cents;
    }
  });
  const payBack = jobs.handler(refund, async job => {
    assert.equal(job.failure?.reason, 'cancel_requested');
    await job.transactional(async em => {
      for (const { cents } of await em.findAll(Booking)) em.create(Booking, { cents: -cents });
    });
  });

  await jobs.executor({ handlers: [collect, payBack] }).runUntilIdle();
}

async function bookings(): Promise<number[]> {
  return (await orm.em.fork().findAll(Booking, { orderBy: { id: 'asc' } })).map(({ cents }) => cents);
}

/** Returns the stream's name, which is also its subject. */
async function createStream(): Promise<string> {
  const name = `payments-${randomUUID()}`;
  const client = await connect(connection);
  const { streams, consumers } = await jetstreamManager(client);
  await streams.add({ name, subjects: [name] });
  await consumers.add(name, { durable_name: 'billing', ack_policy: 'explicit' });
  await client.close();

  return name;
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  const signal = AbortSignal.timeout(120_000);
  while (!(await condition())) await delay(20, undefined, { signal });
}
