import { MikroOrmModule } from '@mikro-orm/nestjs';
import { NestFactory } from '@nestjs/core';
import { Transport } from '@nestjs/microservices';
import { Jobs } from 'mikro-orm-jobs';
import { HandleJob, JobsModule } from 'mikro-orm-jobs/nestjs';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { Database } from './database.js';
import { ormOptions, sendReceipt } from './shop.js';
import { until } from './until.js';

class Receipts {
  @HandleJob(sendReceipt)
  async send() {}
}

test('a microservice starts its jobs only once a `listen()` has succeeded', async context => {
  const database = await new Database().create();
  const occupant = createServer().listen(0, '127.0.0.1');
  await once(occupant, 'listening');
  const imports = [MikroOrmModule.forRoot(ormOptions(database.url)), JobsModule.forRoot({ start: true })];
  const options = { host: '127.0.0.1', port: (occupant.address() as AddressInfo).port };
  const app = await NestFactory.createMicroservice(
    { module: class AppModule {}, imports, providers: [Receipts] },
    { transport: Transport.TCP, options, logger: false },
  );
  context.after(() => app.close().finally(() => (occupant.close(), database.drop())));
  await app.get(Jobs).submit(sendReceipt.create({ orderId: '1' }));

  await assert.rejects(app.listen(), { code: 'EADDRINUSE' });
  assert.equal((await app.get(Jobs).admin.executors()).length, 0);
  assert.equal(await database.count(`durable_job where state = 'queued'`), 1);

  await once(occupant.close(), 'close');
  await app.listen();
  assert.equal((await app.get(Jobs).admin.executors()).length, 1);
  await until(async () => (await database.count(`durable_job where state = 'succeeded'`)) === 1);
});
