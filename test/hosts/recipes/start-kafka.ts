// Runs the consumer of docs/kafka.md that the argument names. The library has its default options, and no executor.
import { MikroORM } from '@mikro-orm/core';
import { Kafka } from 'kafkajs';
import { Jobs } from 'mikro-orm-jobs';
import { once } from 'node:events';
import { inBatches } from './kafka-batches.js';
import { startBilling } from './kafka-billing.js';
import { ormOptions } from './shop.js';

const terminated = once(process, 'SIGTERM');
const orm = await MikroORM.init(ormOptions(process.env.DATABASE_URL!));
const jobs = new Jobs({ orm });
const kafka = new Kafka({ brokers: [process.env.KAFKA_BROKER!] });
const hosts = { KafkaJS: () => startBilling(jobs, kafka), NestJS: startNest, batches: startBatches };
const stop = await hosts[process.argv[2] as keyof typeof hosts]();

await terminated;
const stopped = stop();
console.log('consumer is stopping');
await stopped;
await orm.close();

async function startBatches(): Promise<() => Promise<void>> {
  const producer = kafka.producer();
  // KafkaJS skips a heartbeat within the interval, so the default would make a rebalance depend on timing.
  const consumer = kafka.consumer({ groupId: 'billing', heartbeatInterval: 1 });
  await Promise.all([producer.connect(), consumer.connect()]);
  await consumer.subscribe({ topics: ['order.paid'], fromBeginning: true });
  await consumer.run(inBatches(jobs, producer));

  return () => consumer.disconnect().then(() => producer.disconnect());
}

async function startNest(): Promise<() => Promise<void>> {
  const { NestFactory } = await import('@nestjs/core');
  const { kafkaOptions, KafkaPaymentsController } = await import('./kafka-payments.controller.js');
  const providers = [{ provide: Jobs, useValue: jobs }];
  const module = { module: class Billing {}, controllers: [KafkaPaymentsController], providers };
  const app = await NestFactory.createMicroservice(module, kafkaOptions);
  await app.listen();

  return () => app.close();
}
