import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import type { Provider } from '@nestjs/common';
import { defineJob, defineMessage, jobEntities, Jobs, type AnyDefinition, type Logger } from '../../src/index.ts';
import { getJobsToken, HandleJob, handlersOf, JobsModule, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { charge, decorate, openShop, ormModule, receipt } from './shop.ts';

// An application with two ORMs: the default one, and that of the module which publishes orders.
const shop = openShop();
let orders: TestOrm;
let warnings: string[];

const logger: Logger = {
  info: () => {},
  warn: ({ event }, message) => void (event === 'no_handlers' && warnings.push(message)),
  error: () => {},
};

beforeAll(async () => {
  orders = await createOrm('sqlite', jobEntities, { contextName: 'orders' });
});
beforeEach(() => {
  warnings = [];
});
afterAll(() => dropOrm(orders));

test("a subscriber runs only with the publisher's context", async () => {
  const placed = defineMessage<{ orderId: string }>()({ name: 'placed', local: true, subscribers: [charge, receipt] });
  const module = await start([billing([charge], 'orders'), billing([receipt])]);
  const jobs = module.get<Jobs>(getJobsToken('orders'));

  await jobs.outbox.addAndFlush(orders.em.fork(), placed.create({ orderId: '1' }, { id: 'm' }));
  await module
    .get(Jobs)
    .executor({ handlers: handlersOf(module) })
    .runUntilIdle();
  await jobs.executor({ handlers: handlersOf(module, 'orders') }).runUntilIdle();

  expect(await jobs.get('m:card.charge')).toMatchObject({ state: 'succeeded' });
  expect(await jobs.get('m:receipt.send')).toMatchObject({ state: 'queued' });
  expect(warnings).toEqual([]);
});

test('the warning about a context without handlers names it, and the handlers of other contexts', async () => {
  await start([billing([receipt])]);

  expect(warnings).toEqual([
    "no executor was started, because no provider has a `@HandleJob` method for the context 'orders'; " +
      'add one, or set `executor: false`. ' +
      'Billing.handle (RootTestModule) handles receipt.send@1 for the default context. ' +
      "If the context 'orders' stores a method's jobs, pass it `contextName: 'orders'`. " +
      "A subscriber's jobs are stored by the publisher's ORM.",
  ]);
});

test('the warning about the default context lists at most three handlers of others', async () => {
  const definitions = ['a', 'b', 'c', 'd', 'e'].map(name => defineJob()({ name }));

  await start([billing(definitions, 'orders')]);

  expect(warnings).toEqual([expect.stringContaining('method for the default context;')]);
  expect(warnings[0]!.match(/handles \w@1 for the context 'orders'/g)).toHaveLength(3);
  expect(warnings[0]).toMatch(/, and there are 2 more\. .* omit its `contextName`/);
});

test('without any handler, the warnings mention no other context', async () => {
  await start([]);

  expect(warnings.sort()).toEqual([
    expect.stringMatching(/method for the context 'orders'; add one, or set `executor: false`$/),
    expect.stringMatching(/method; add one, or set `executor: false`$/),
  ]);
});

test('startup fails if only another context handles a required definition, and names that handler', async () => {
  const other = defineJob()({ name: 'other' });

  await expect(
    start([billing([charge], 'orders'), billing([receipt, other])], { definitions: [charge, receipt] }),
  ).rejects.toThrow(
    /got [^.]*'receipt\.send@1'[^.]*\. Billing\.handle \(RootTestModule\) handles receipt\.send@1 for the default context\. If the context 'orders'/,
  );
});

async function start(providers: Provider[], options: JobsModuleOptions = {}) {
  const imports = [ormModule(orders, 'orders'), JobsModule.forRoot({ contextName: 'orders', logger, ...options })];
  return (await shop.compile({ imports, providers }, { logger })).init();
}

function billing(definitions: readonly AnyDefinition[], contextName?: string): Provider {
  class Billing {
    handle(): void {}
  }
  const options = contextName === undefined ? {} : { contextName };
  decorate(Billing, 'handle', ...definitions.map(definition => HandleJob(definition, options)));

  return Billing;
}
