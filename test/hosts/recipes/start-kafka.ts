// Runs the consumer of docs/kafka.md that the argument names. The library has its default options, and no executor.
import { MikroORM } from '@mikro-orm/core';
import { Kafka } from 'kafkajs';
import { Jobs } from 'mikro-orm-jobs';
import { once } from 'node:events';
import { startBilling } from './kafka-billing.js';
import { ormOptions } from './shop.js';

const terminated = once(process, 'SIGTERM');
const orm = await MikroORM.init(ormOptions(process.env.DATABASE_URL!));
const jobs = new Jobs({ orm });
const stop =
  process.argv[2] === 'NestJS'
    ? await startNest()
    : await startBilling(jobs, new Kafka({ brokers: [process.env.KAFKA_BROKER!] }));

await terminated;
await stop();
await orm.close();

async function startNest(): Promise<() => Promise<void>> {
  const { NestFactory } = await import('@nestjs/core');
  const { kafkaOptions, KafkaPaymentsController } = await import('./kafka-payments.controller.js');
  const providers = [{ provide: Jobs, useValue: jobs }];
  const module = { module: class Billing {}, controllers: [KafkaPaymentsController], providers };
  const app = await NestFactory.createMicroservice(module, kafkaOptions);
  await app.listen();

  return () => app.close();
}
