import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { connect, type ChannelModel, type ConfirmChannel, type ConsumeMessage } from 'amqplib';
import { jobEntities, Jobs, UnsupportedVersionError } from '../../src/index.ts';
import { rabbitmq } from '../../src/transports/rabbitmq/index.ts';
import { RabbitmqServer } from '../brokers/support/rabbitmq-server.ts';
import { aMessage } from '../relay/world.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';

const queue = 'orders';
let server: RabbitmqServer;
let connection: ChannelModel;
let channel: ConfirmChannel;
let orm: TestOrm;
let jobs: Jobs;

beforeAll(async () => {
  server = await RabbitmqServer.start(RabbitmqServer.find()!);
  orm = await createOrm('sqlite', jobEntities);
  jobs = new Jobs({ orm });
  connection = await connect(server.url);
  channel = await connection.createConfirmChannel();
  await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } });
  channel.sendToQueue(queue, Buffer.from(JSON.stringify(aMessage({ id: 'a' }))), { headers: { 'ordering-key': 'k' } });
  await channel.waitForConfirms();
}, 120_000);
afterAll(async () => {
  await connection.close();
  await dropOrm(orm);
  await server.stop();
});

test.each([
  ['the default key', {}],
  ['its own key', { key: ({ fields }: ConsumeMessage) => fields.routingKey }],
  ['one key for all messages', { key: () => 'all' }],
])('RabbitMQ 3 is refused by a consumer with %s, before it receives a message', async (_, options) => {
  const started = rabbitmq({ url: server.url })
    .consume(jobs, { queue, ...options }, async () => {})
    .then(consumer => consumer.stop());

  await expect(started).rejects.toThrow(UnsupportedVersionError);
  await expect(started).rejects.toThrow(
    /requires RabbitMQ 4\.1\.1 or later, but found 3\.10\.8\. .*`key: \(\) => null`/,
  );
  expect(await channel.checkQueue(queue)).toMatchObject({ messageCount: 1, consumerCount: 0 });
});

test('a consumer without keys runs on RabbitMQ 3', async () => {
  const handled = Promise.withResolvers<string>();

  const consumer = await rabbitmq({ url: server.url }).consume(jobs, { queue, key: () => null }, async (_, { id }) =>
    handled.resolve(id),
  );

  expect(await handled.promise.finally(() => consumer.stop())).toBe('a');
});
