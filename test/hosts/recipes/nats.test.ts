import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { ClientProxyFactory, Transport } from '@nestjs/microservices';
import { nats } from 'mikro-orm-jobs/nats';
import assert from 'node:assert/strict';
import { after, afterEach, beforeEach, test } from 'node:test';
import { lastValueFrom } from 'rxjs';
import { emit, killApplications, orderIds, start, type Application } from './application.js';
import { Database } from './database.js';
import { writeNestEvent } from './nest-format.js';
import { assertNestReads } from './plain-microservice.js';
import { until } from './until.js';

const servers = [process.env.NATS_URL!];
const client = ClientProxyFactory.create({ transport: Transport.NATS, options: { servers } });
let database: Database;

beforeEach(async () => {
  database = await new Database().create();
});
afterEach(async () => {
  await killApplications();
  await database.drop();
});
after(() => client.close());

test('a burst of 4,000 events becomes jobs that run once, despite a SIGTERM before all are stored', async () => {
  const ids = orderIds(4000);
  await database.block('durable_job', `${ids.at(-100)}:book`);

  const app = await startWithBurst('order.paid', [...ids, ...ids.slice(0, 100)]);
  await app.terminateWhileBlocked(database);
  assert.equal(await database.count('durable_job'), ids.length);

  await start('nats', database);
  await until(async () => (await database.count(`durable_job where state <> 'succeeded'`)) === 0);
  await database.assertOnce('payment', ids);
});

test('a burst of 4,000 consume() calls is stored, including those that run at SIGTERM', async () => {
  const ids = orderIds(4000);
  await database.block('payment', ids.at(-100)!);

  const app = await startWithBurst('consumed', ids);
  await app.terminateWhileBlocked(database);

  await database.assertOnce('payment', ids);
});

test("@ConsumeMessage reads Nest's events from a stream, including those sent before its start", async t => {
  const connection = await connect({ servers });
  t.after(() => connection.close());
  const { streams, consumers } = await jetstreamManager(connection);
  await streams.add({ name: 'orders', subjects: ['order.*'] });
  await consumers.add('orders', { durable_name: 'billing', ack_policy: 'explicit' });
  await emit(client, 'order.paid', ['a', 'a', 'b']);

  await start('context', database, { CONSUME_FROM: 'jetstream' });
  await until(async () => (await consumers.info('orders', 'billing')).ack_floor.stream_seq === 3);

  await database.assertOnce('payment', ['a', 'b']);
});

test("@EventPattern reads the outbox's messages", async t => {
  const connection = await connect({ servers });
  t.after(() => connection.close());
  await (await jetstreamManager(connection)).streams.add({ name: 'parcels', subjects: ['parcel.*'] });
  const transport = nats({ connection: { servers }, write: writeNestEvent });

  await assertNestReads(transport, { transport: Transport.NATS, options: { servers } }, database);
});

async function startWithBurst(pattern: string, ids: readonly string[]): Promise<Application> {
  const app = await start('nats', database);
  const mark = (name: string) => lastValueFrom(client.emit('marker', name));
  // Nest reports that it listens before the server knows its subscriptions.
  await until(() => mark('first').then(() => app.output.includes('received marker first')));

  await emit(client, pattern, ids);
  await mark('last');
  await app.untilLogged('received marker last');

  return app;
}
