import { MikroORM } from '@mikro-orm/core';
import { Controller, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventPattern, Payload, type MicroserviceOptions } from '@nestjs/microservices';
import { defineMessage, Jobs, type Transport } from 'mikro-orm-jobs';
import assert from 'node:assert/strict';
import { orderIds } from './application.js';
import type { Database } from './database.js';
import { ormOptions } from './shop.js';
import { until } from './until.js';

const parcelSent = defineMessage<{ orderId: string }>()({ name: 'parcel.sent', key: () => 'parcels' });

@Controller()
class ParcelsController {
  readonly received: unknown[] = [];

  @EventPattern('parcel.sent')
  sent(@Payload() data: unknown) {
    this.received.push(data);
  }
}

@Module({ controllers: [ParcelsController] })
class ParcelsModule {}

/** Relays `parcel.sent` events to a Nest microservice that doesn't use the library, and checks that it reads each. */
export async function assertNestReads(
  transport: Transport,
  options: MicroserviceOptions,
  database: Database,
): Promise<void> {
  const app = await NestFactory.createMicroservice<MicroserviceOptions>(ParcelsModule, {
    ...options,
    logger: ['error'],
  });
  await app.listen();
  // Nest reports that it listens before a NATS server knows its subscriptions.
  await app.unwrap<{ flush?: () => Promise<void> }>().flush?.();
  const { received } = app.get(ParcelsController);
  const orm = await MikroORM.init(ormOptions(database.url));
  const jobs = new Jobs({ orm });
  const relay = jobs.relay({ transport });
  const payloads = orderIds(10).map(orderId => ({ orderId }));

  try {
    await jobs.unitOfWork.execute(async ({ outbox }) => payloads.forEach(each => outbox.add(parcelSent.create(each))));
    await relay.start();
    await until(() => received.length >= payloads.length);
    assert.deepEqual(received, payloads);
  } finally {
    await relay.stop();
    await orm.close();
    await app.close();
  }
}
