import { ClientProxyFactory } from '@nestjs/microservices';
import { connect } from 'amqplib';
import assert from 'node:assert/strict';
import { rmqOptions } from './rmq-options.js';
import { until } from './until.js';

export type Queues = Awaited<ReturnType<typeof createQueues>>;

/** Creates the queues of one test, and a Nest client that sends to `billing`. */
export async function createQueues() {
  const { urls, queue, queueOptions } = rmqOptions.options;
  const connection = await connect(urls[0]!);
  const channel = await connection.createConfirmChannel();
  const client = ClientProxyFactory.create({ ...rmqOptions, options: { urls, queue, queueOptions, persistent: true } });
  await client.connect();
  const [dead, booked] = [await collect('billing.dead'), await collect('booked')];
  await channel.bindQueue('booked', 'amq.topic', 'payment.booked');

  async function collect(name: string): Promise<string[]> {
    const bodies: string[] = [];
    await channel.assertQueue(name, { exclusive: true, durable: false });
    await channel.consume(name, delivery => bodies.push(String(delivery?.content)), { noAck: true });
    return bodies;
  }

  return {
    client,
    dead,
    booked,
    send: (body: string) => channel.sendToQueue(queue, Buffer.from(body)),
    untilReady: (count: number) => until(async () => (await channel.checkQueue(queue)).messageCount === count),
    /** Call it after the application has ended, because unacknowledged events are only counted then. */
    async assertLeft(count: number) {
      await until(async () => (await channel.checkQueue(queue)).consumerCount === 0);
      assert.equal((await channel.checkQueue(queue)).messageCount, count);
    },
    async delete() {
      await client.close();
      await channel.deleteQueue(queue);
      await connection.close();
    },
  };
}
