import { MikroORM } from '@mikro-orm/sqlite';
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { defineJob, defineMessage, jobEntities, Jobs, messageHandler, PermanentError } from 'mikro-orm-jobs';
import type { JobDefinition, Transport } from 'mikro-orm-jobs';
import { testJobs } from 'mikro-orm-jobs/testing';

const placed = defineMessage<{ orderId: string }>()({ name: 'order.placed', key: () => 'shop' });

test('one service prunes its receipts, and keeps those of another', async context => {
  const { jobs } = await start(context);
  const { clock } = testJobs(jobs);
  const message = placed.create({ orderId: '1' });
  const handler = messageHandler(placed, () => {});
  const deliverTo = async (consumer: string) => (await jobs.unitOfWork.consume(message, consumer, handler)).outcome;
  await deliverTo('billing');
  await deliverTo('shipping');

  clock.advance('31d');

  assert.equal(await jobs.unitOfWork.prune({ olderThan: '30d', consumers: ['billing'] }), 1);
  assert.deepEqual([await deliverTo('billing'), await deliverTo('shipping')], ['processed', 'already_processed']);
});

test("sent messages are resent after their receiver's restore, with the same ids and order", async context => {
  const { jobs } = await start(context);
  const received: string[] = [];
  const transport: Transport = { publish: async messages => void received.push(...messages.map(({ id }) => id)) };
  const relay = jobs.relay({ transport });
  const untilSent = () => until(async () => (await jobs.outbox.list({ states: ['sent'] })).messages.length === 2);
  await jobs.unitOfWork.execute(async ({ outbox }) => {
    for (const orderId of ['1', '2']) outbox.add(placed.create({ orderId }));
  });

  await relay.start();
  try {
    await untilSent();
    await jobs.outbox.resend({ states: ['sent'], createdFrom: new Date(0) }, { limit: 'all', actor: 'ann' });
    await untilSent();
  } finally {
    await relay.stop();
  }

  assert.equal(received.length, 4);
  assert.deepEqual(received.slice(2), received.slice(0, 2));
});

test('a job polls until its export is done, and leaves no rows', async context => {
  const { jobs, orm } = await start(context);
  const { clock, drain, staged } = testJobs(jobs);
  const poll: JobDefinition<{ exportId: string }> = defineJob<{ exportId: string }>()({
    name: 'export.poll',
    keep: 'nothing',
    onInterrupt: 'requeue',
  });
  const nextPoll = (exportId: string) =>
    poll.create({ exportId }, { delay: '15s', dedupe: { key: exportId, while: 'waiting' } });
  let polls = 0;
  const handler = jobs.handler(poll, async job => {
    if (++polls < 3) await job.transactional(async em => void (await jobs.stage(em, nextPoll(job.payload.exportId))));
  });

  await jobs.submit(nextPoll('export-1'));
  await jobs.submit(nextPoll('export-1'));
  for (let round = 0; round < 5; round++) {
    clock.advance('15s');
    await drain({ handlers: [handler], throwErrors: true });
  }

  assert.equal(polls, 3);
  assert.deepEqual(await staged(orm.em.fork()), []);
});

test('a bulk retry keeps the order of a key, even with a limit', async context => {
  const { jobs } = await start(context);
  const { clock, drain } = testJobs(jobs);
  const book = defineJob<{ cents: number }>()({ name: 'account.book', limit: { key: () => 'ann', ordered: true } });
  const booked: number[] = [];
  const broken = jobs.handler(book, () => Promise.reject(new PermanentError('The ledger is closed.')));
  const fixed = jobs.handler(book, job => void booked.push(job.payload.cents));
  for (const cents of [1, 2, 3, 4]) {
    await jobs.submit(book.create({ cents }));
    clock.advance('1s');
  }
  await drain({ handlers: [broken] });

  await jobs.deadLetters.resurrect({}, { limit: 1 });
  await drain({ handlers: [fixed] });
  await jobs.deadLetters.resurrect({}, { limit: 'all' });
  await drain({ handlers: [fixed] });

  assert.deepEqual(booked, [1, 2, 3, 4]);
});

async function start(context: TestContext) {
  const orm = await MikroORM.init({ dbName: ':memory:', entities: [...jobEntities] });
  context.after(() => orm.close());
  await orm.schema.create();
  const jobs = new Jobs({ orm, logger: { info() {}, warn() {}, error() {} } });

  return { jobs, orm };
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  const signal = AbortSignal.timeout(120_000);
  while (!(await condition())) await delay(20, undefined, { signal });
}
