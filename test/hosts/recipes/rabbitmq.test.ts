import { Transport } from '@nestjs/microservices';
import { rabbitmq } from 'mikro-orm-jobs/rabbitmq';
import assert from 'node:assert/strict';
import { afterEach, beforeEach, test } from 'node:test';
import { emit, killApplications, orderIds, start } from './application.js';
import { Database } from './database.js';
import { writeNestEvent } from './nest-format.js';
import { assertNestReads } from './plain-microservice.js';
import { createQueues, type Queues } from './queues.js';
import { until } from './until.js';

let database: Database;
let queues: Queues;

beforeEach(async () => {
  database = await new Database().create();
  queues = await createQueues();
});
afterEach(async () => {
  await killApplications();
  await queues.delete();
  await database.drop();
});

const malformed = [
  'not JSON',
  '',
  'null',
  '{"id":"from a relay","name":"order.paid","version":"1","content":"{}"}',
  '{"id":"a request","pattern":"order.paid","data":{}}',
  '{"pattern":"unknown","data":{}}',
  '{"pattern":"order.paid"}',
  '{"pattern":"order.paid","data":{"orderId":"no id"}}',
  '{"pattern":"order.paid","data":{"eventId":{"toString":1},"orderId":"object as id"}}',
  '{"pattern":"order.paid","data":{"eventId":"invalid content","orderId":7}}',
];

test('4,000 events take effect once, across two SIGTERMs and a SIGKILL', async () => {
  const ids = orderIds(4000);

  // Each process gets its own part of the events, so that its signal arrives during a callback on a machine of any speed.
  for (const [form, first] of [
    ['hybrid', 0],
    ['rabbitmq', 1000],
  ] as const) {
    await emit(queues.client, 'order.paid', ids.slice(first, first + 1000));
    await database.block('payment', ids[first + 300]!);
    await (await start(form, database)).terminateWhileBlocked(database);

    assert.equal(await database.count(`payment where order_id = '${ids[first + 300]}'`), 1);
    assert.equal(await database.count(`durable_inbox_message where state <> 'processed'`), 0);
  }

  await emit(queues.client, 'order.paid', ids.slice(2000));
  await database.block('payment', ids[2100]!);
  await database.block('receipt', ids[2000]!);
  const killed = await start('hybrid', database);
  await database.untilBlocked(2);
  await killed.kill('SIGKILL');
  await database.unblock();

  await emit(queues.client, 'order.paid', ids.slice(0, 100)); // duplicates from the sender
  const last = await start('hybrid', database);
  await until(async () => (await database.count(`durable_job where state = 'succeeded'`)) === ids.length);
  await until(async () => (await database.count(`durable_outbox_message where state <> 'sent'`)) === 0);
  // The relay delivers at least once, so the kill may repeat a message in the broker.
  await until(() => new Set(queues.booked).size === ids.length);
  await queues.untilReady(0);
  await last.kill('SIGTERM');

  await database.assertOnce('payment', ids);
  await database.assertOnce('receipt', ids);
  assert.equal(await database.count('durable_outbox_message'), ids.length);
  assert.match(last.output, /message_recovered/);
  assert.deepEqual(queues.dead, []);
  await queues.assertLeft(0);
});

test('an event that fails, snoozes, loses its lease or meets an outage is retried without a redelivery', async () => {
  const app = await start('rabbitmq', database);

  await database.block('payment', 'lost');
  await emit(queues.client, 'scripted', ['lost']);
  await database.untilBlocked();
  await database.query('update durable_inbox_message set token = gen_random_uuid(), lease_until = 1');
  await database.unblock();
  await emit(queues.client, 'scripted', ['failed', 'snoozed']);
  await until(async () => (await database.count('payment')) === 3);

  await database.duringOutage(async () => {
    await emit(queues.client, 'scripted', ['outage']);
    await app.untilLogged('Could not consume event "outage"');
  });
  await until(async () => (await database.count('payment')) === 4);
  await app.kill('SIGTERM');

  await database.assertOnce('payment', ['lost', 'failed', 'snoozed', 'outage']);
  assert.match(app.output, /the lease of a message expired/);
  assert.doesNotMatch(app.output, /redelivered/);
  assert.deepEqual(queues.dead, []);
});

test('malformed events, and an id with other content, reach the dead letter queue', async () => {
  const app = await start('rabbitmq', database);
  await emit(queues.client, 'order.paid', ['first']);
  await until(() => database.count('payment'));

  const bodies = [...malformed, '{"pattern":"order.paid","data":{"eventId":"first","orderId":"other"}}'];
  bodies.forEach(queues.send);
  await until(() => queues.dead.length === bodies.length);
  await app.kill('SIGTERM');

  assert.deepEqual(queues.dead.toSorted(), bodies.toSorted());
  await database.assertOnce('payment', ['first']);
  await queues.assertLeft(0);
});

test('an event that is held too long is requeued, and outlasts a shutdown', async () => {
  const app = await start('rabbitmq', database, { MAX_HOLD_MS: '1000' });

  await emit(queues.client, 'scripted', ['snoozed-long']);
  await app.untilLogged('redelivered snoozed-long');
  await app.kill('SIGTERM');

  await queues.untilReady(1);
});

test('a backlog beyond the prefetch stays in the queue', async () => {
  const app = await start('rabbitmq', database);

  await database.duringOutage(async () => {
    await emit(queues.client, 'scripted', orderIds(60));
    await app.untilLogged('received order-49');
    await queues.untilReady(10);
  });
});

test("@EventPattern reads the outbox's messages", async () => {
  const url = process.env.AMQP_URL!;
  const options = { urls: [url], queue: 'parcel.sent' };

  await assertNestReads(rabbitmq({ url, write: writeNestEvent }), { transport: Transport.RMQ, options }, database);
});

test("@ConsumeMessage reads Nest's events, and rejects malformed ones", async () => {
  malformed.forEach(queues.send);
  await emit(queues.client, 'order.paid', ['a', 'a', 'b']);

  const app = await start('context', database, { CONSUME_FROM: 'rabbitmq' });
  await until(async () => queues.dead.length === malformed.length && (await database.count('payment')) >= 2);
  await app.kill('SIGTERM');

  await database.assertOnce('payment', ['a', 'b']);
});
