import { expect, jest, test } from '@jest/globals';
import { MikroORM, RequestContext } from '@mikro-orm/core';
import { Transactional } from '@mikro-orm/decorators/legacy';
import { Inject, Injectable, type Type } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { AsyncLocalStorage } from 'node:async_hooks';
import { z } from 'zod';
import {
  defineJob,
  defineMessage,
  Jobs,
  PermanentError,
  SnoozeError,
  type JobOf,
  type Message,
} from '../../src/index.ts';
import { ConsumeMessage, HandleJob, handlersOf, JobsModule, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { kafka } from '../../src/transports/kafka/index.ts';
import { rabbitmq } from '../../src/transports/rabbitmq/index.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { charge, decorate, openShop, ormModule, Payment, receipt } from './shop.ts';

const page = 'docs/nestjs.md';
const reference = 'docs/reference/nestjs.md';
const shop = openShop();

/** Lets the guide's `new Order(id)` create the only entity of this shop. */
function Order(id: string): Payment {
  return Object.assign(new Payment(), { id });
}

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

  await runSample(`${sampleWith(page, 'overrideProvider')}\n${sampleWith(page, 'app.get(Payments)')}`, {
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

test.each([
  [{ NODE_ENV: 'ci_test', RUN_JOBS: 'false' }, 0],
  [{ NODE_ENV: 'ci_test' }, 1],
  [{ NODE_ENV: 'test' }, 1],
])('with %j, the explicit `start` of docs/nestjs.md starts %d executors', async (env, count) => {
  const { useFactory } = await runSample<{ useFactory: () => JobsModuleOptions }>(
    `const given = ${sampleWith(page, 'RUN_JOBS').replace(/^\/\/.*\n/, '')}`,
    { JobsModule: { forRootAsync: (given: object) => given }, process },
    'given',
  );
  const replaced = jest.replaceProperty(process, 'env', env);
  const app = await shop
    .compile({ providers: [OrderService, ReceiptService] }, useFactory())
    .finally(() => replaced.restore());

  await app.init();

  expect((await app.get(Jobs).health()).checks.executors?.active).toHaveLength(count);
});

test('the test setup of docs/nestjs.md resets a clock that an earlier test has advanced', async () => {
  const app = await shop.compile({ providers: [OrderService, ReceiptService] });
  const shared = { overrideProvider: () => shared, useValue: () => shared, compile: async () => app };
  const send = jest.spyOn(app.get(ReceiptService), 'send').mockReturnValue();
  const [before, tests] = [callbacks(), callbacks()];
  const scope = { MikroORM, Jobs, testJobs, handlersOf, OrderService, ReceiptService, expect, jest };
  await runSample(sampleWith(page, 'overrideProvider'), {
    ...scope,
    Test: { createTestingModule: () => shared },
    AppModule: null,
    beforeEach: before.add,
    afterEach: () => {},
    test: tests.add,
  });

  testJobs(app.get(Jobs)).clock.advance('1d');
  for (const callback of [...before.all, ...tests.all]) await callback();

  expect(send).toHaveBeenCalledTimes(1);
});

test.each([
  ['as written', '', '', null],
  ["with a name that keeps the topic's prefix", 'topic.slice(prefix.length)', 'topic', '"failed"'],
  ['with the wrong topic', '`${prefix}order.paid`', "'order.paid'", 'test.order.paid'],
  ['with a payload that the schema refuses', "orderId: '1' }", 'orderId: 1 }', '"dead_lettered"'],
])('the test of a delivery in docs/reference/nestjs.md, %s', async (_, text, replacement, failure) => {
  await shop.orm.schema.clear();
  const tests = callbacks();
  const samples = ['class Payments', 'class Receipts'].map(each => sampleWith(page, each));
  samples.push(sampleWith(reference, 'const standIn'));
  await runSample(samples.join('\n').replace(text, replacement), { ...configuredScope(), test: tests.add });

  const result = tests.all[0]!();

  await (failure === null ? result : expect(result).rejects.toThrow(failure));
  const staged = await testJobs(new Jobs({ orm: shop.orm })).staged(shop.orm.em.fork(), receipt);
  expect(staged).toHaveLength(failure === null ? 1 : 0);
});

test('the configured consumer of docs/nestjs.md starts without a broker if it is switched off', async () => {
  const samples = ['class Payments', 'class Receipts'].map(each => sampleWith(page, each));
  const { Receipts, options } = await runSample<{ Receipts: Type; options: JobsModuleOptions }>(
    samples.join('\n'),
    configuredScope(),
    "{ Receipts, options: jobsOptions(new ConfigService({ KAFKA: 'off' })) }",
  );

  await expect(shop.start([Receipts], options)).resolves.toBeDefined();
});

test("the tenant sample of docs/nestjs.md selects a message's tenant and that of its job", async () => {
  const { options, seen, record } = await tenantSample();
  const app = await shop.start([OrderService, { provide: ReceiptService, useValue: { send: record } }], options);

  const message = { id: 'of-acme', name: 'order.paid', version: '1', content: 'acme' };
  await app.get(Jobs).unitOfWork.consume(message, 'billing', async unit => {
    record();
    await unit.stage(receipt.create({ orderId: '1' }, { scope: 'globex' }));
  });
  await eventually(async () => seen.length === 2);

  expect(seen).toEqual(['acme', 'globex'].map(tenant => [{ tenant }, { tenant }]));
});

test("the tenant test of docs/reference/nestjs.md passes with the guide's `TenantOrders`, and fails with its `Orders`", async () => {
  const { Tenants, tenants, options, seen, record } = await tenantSample();
  const { Orders, TenantOrders } = await runSample<Record<'Orders' | 'TenantOrders', Type>>(
    `${sampleWith(page, 'class Orders')}\n${sampleWith(page, 'class TenantOrders')}`,
    {
      Injectable,
      Transactional,
      defineMessage,
      chargeCard: charge,
      sendReceipt: receipt,
      Order,
    },
    '{ Orders, TenantOrders }',
  );
  class Billing {
    charge(): void {
      record();
    }
  }
  decorate(Billing, 'charge', HandleJob(charge));
  const providers = [
    Billing,
    OrderService,
    { provide: ReceiptService, useValue: { send: record } },
    { provide: Tenants, useValue: tenants },
    ...[Orders, TenantOrders].map(Service => ({
      provide: Service,
      inject: [Jobs],
      useFactory: (jobs: Jobs) => new Service(shop.orm.em, jobs, tenants),
    })),
  ];
  const app = await shop.compile({ providers }, options);
  const runWith = async (service: Type) => {
    await shop.orm.em.fork().nativeDelete(Payment, {});
    const tests = callbacks();
    const imports = { Tenants, TenantOrders: service, MikroORM, RequestContext, Jobs, testJobs, handlersOf, expect };
    await runSample(sampleWith(reference, 'app.get(Tenants)'), { ...imports, app, test: tests.add });
    await tests.all[0]!();
  };

  await runWith(TenantOrders);
  expect(seen).toEqual(['acme', 'acme'].map(tenant => [{ tenant }, { tenant }]));

  await expect(runWith(Orders)).rejects.toThrow('The tenant is missing.');
});

test('the HTTP 429 recipe of docs/rate-limiting.md resumes its key under the tenant middleware', async () => {
  const { tenants } = await tenantSample();
  const jobs = (await shop.compile({})).get(Jobs);
  const kit = testJobs(jobs);
  const { resumeHandler, backOff } = await runSample<{
    resumeHandler: ReturnType<Jobs['handler']>;
    backOff: (key: string, delayMs: number) => Promise<never>;
  }>(sampleWith('docs/rate-limiting.md', 'backOff'), { defineJob, SnoozeError, jobs }, '{ resumeHandler, backOff }');
  const syncShop = defineJob()({ name: 'shop.sync', limit: { key: () => 'shopify:42', concurrency: 1 } });
  let calls = 0;
  const sync = jobs.handler(syncShop, () => (calls++ === 0 ? backOff('shopify:42', 30_000) : undefined));
  const drain = () => kit.drain({ handlers: [sync, resumeHandler], middleware: tenants.middleware });
  await jobs.submit(syncShop.create({}, { scope: 'acme' }));
  await drain();

  kit.clock.advance('30s');

  expect(await drain()).toEqual({ succeeded: 2, failed: 0 });
});

test('the test setup of docs/nestjs.md redeclares no variable of CommonJS', () => {
  expect(sampleWith(page, 'overrideProvider')).not.toMatch(/^(let|const) (module|exports|require)\b/m);
});

/** What the samples of a configured consumer import. The two Nest packages that aren't installed have stand-ins. */
function configuredScope() {
  class ConfigService {
    readonly get: (name: string) => string | undefined;
    readonly getOrThrow: (name: string) => string | undefined;

    constructor(settings: Record<string, string>) {
      this.get = this.getOrThrow = name => settings[name];
    }
  }

  return {
    ...{ ConsumeMessage, Injectable, JobsModule, Test, defineMessage, expect, kafka, rabbitmq, z, ConfigService },
    MikroOrmModule: { forRoot: ormModule },
    testOrmConfig: shop.orm,
    sendReceipt: receipt,
  };
}

/** The guide's provider and module options, and a function that records the current tenant. */
async function tenantSample() {
  let factory!: (tenants: object) => JobsModuleOptions;
  const scope = {
    JobsModule: { forRootAsync: (given: { useFactory: typeof factory }) => (factory = given.useFactory) },
    Injectable,
    AsyncLocalStorage,
    PermanentError,
    broker: undefined,
    tenantOf: ({ content }: Message) => content,
  };
  const sample = sampleWith(page, 'class Tenants');
  const Tenants = await runSample<Type<{ storage: AsyncLocalStorage<unknown>; middleware: [] }>>(
    sample,
    scope,
    'Tenants',
  );
  const tenants = new Tenants();
  const seen: unknown[] = [];
  const record = () => seen.push([tenants.storage.getStore(), shop.orm.em.getFilterParams('tenant')]);

  return { Tenants, tenants, options: factory(tenants), seen, record };
}

/** Collects the callbacks that a sample passes to `test()` or a hook. */
function callbacks() {
  const all: Array<() => Promise<void>> = [];
  return { all, add: (...args: unknown[]) => all.push(args.at(-1) as () => Promise<void>) };
}
