import { expect, jest, test } from '@jest/globals';
import { MikroORM } from '@mikro-orm/core';
import { Inject, Injectable, type Type } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { AsyncLocalStorage } from 'node:async_hooks';
import { z } from 'zod';
import { defineMessage, Jobs, type JobOf, type Message } from '../../src/index.ts';
import { ConsumeMessage, HandleJob, handlersOf, JobsModule, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { rabbitmq } from '../../src/transports/rabbitmq/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { eventually } from '../processes/support/wait.ts';
import { decorate, openShop, ormModule, receipt } from './shop.ts';

const page = 'docs/nestjs.md';
const shop = openShop();

class ReceiptService {
  send(_orderId: string): void {
    throw new Error('not overridden');
  }
}

class OrderService {
  declare readonly jobs: Jobs;
  declare readonly receipts: ReceiptService;

  async place(orderId: string): Promise<void> {
    await this.jobs.submit(receipt.create({ orderId }, { id: orderId }));
  }

  send(job: JobOf<typeof receipt>): void {
    this.receipts.send(job.payload.orderId);
  }
}
Inject(Jobs)(OrderService.prototype, 'jobs');
Inject(ReceiptService)(OrderService.prototype, 'receipts');
decorate(OrderService, 'send', HandleJob(receipt));

test('the tests of docs/nestjs.md pass twice on one database, without a broker', async () => {
  const { Payments, orderPaid } = await runSample<{ Payments: Type; orderPaid: object }>(
    sampleWith(page, 'class Payments'),
    { JobsModule, Injectable, ConsumeMessage, defineMessage, z, rabbitmq, sendReceipt: receipt },
    '{ Payments, orderPaid }',
  );
  const broker = { publish: jest.fn<() => never>(), consume: jest.fn<() => never>() };
  const AppModule = {
    module: class {},
    imports: [ormModule(shop.orm), JobsModule.forRoot({ logger: shop.log, broker })],
    providers: [OrderService, ReceiptService, Payments],
  };
  const [before, tests, after] = [callbacks(), callbacks(), callbacks()];

  await runSample(`${sampleWith(page, 'overrideProvider')}\n${sampleWith(page, 'module.get(Payments)')}`, {
    Test,
    MikroORM,
    Jobs,
    testJobs,
    handlersOf,
    AppModule,
    OrderService,
    ReceiptService,
    Payments,
    orderPaid,
    expect,
    jest,
    beforeEach: before.add,
    afterEach: after.add,
    test: tests.add,
  });
  for (const each of [...tests.all, ...tests.all]) {
    for (const callback of [...before.all, each, ...after.all]) await callback();
  }

  expect(tests.all).toHaveLength(2);
  expect(broker.consume).not.toHaveBeenCalled();
});

test("the tenant sample of docs/nestjs.md selects a message's tenant and that of its job", async () => {
  const storage = new AsyncLocalStorage();
  const seen: unknown[] = [];
  const record = () => seen.push([storage.getStore(), shop.orm.em.getFilterParams('tenant')]);
  let options!: JobsModuleOptions;
  const forRootAsync = (given: { useFactory(storage: object): object }) => (options = given.useFactory(storage));
  await runSample(sampleWith(page, 'asTenant'), {
    JobsModule: { forRootAsync },
    AsyncLocalStorage,
    broker: undefined,
    tenantOf: ({ content }: Message) => content,
  });
  const app = await shop.start([OrderService, { provide: ReceiptService, useValue: { send: record } }], options);

  const message = { id: 'of-acme', name: 'order.paid', version: '1', content: 'acme' };
  await app.get(Jobs).unitOfWork.consume(message, 'billing', async unit => {
    record();
    await unit.stage(receipt.create({ orderId: '1' }, { scope: 'globex' }));
  });
  await eventually(async () => seen.length === 2);

  expect(seen).toEqual(['acme', 'globex'].map(tenant => [{ tenant }, { tenant }]));
});

/** Collects the callbacks that a sample passes to `test()` or a hook. */
function callbacks() {
  const all: Array<() => Promise<void>> = [];
  return { all, add: (...args: unknown[]) => all.push(args.at(-1) as () => Promise<void>) };
}
