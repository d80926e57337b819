import { expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/sqlite';
import { defineEntity, p } from '@mikro-orm/core';
import { Logger } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { EntitiesNotRegisteredError, Jobs, type JobOf } from '../../src/index.ts';
import { ConsumeMessage, HandleJob, handlersOf, JobsHealth, JobsModule } from '../../src/nestjs/index.ts';
import { nestLogger } from '../../src/nestjs/jobs-runner.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { createOrm, dropOrm } from '../support/orm.ts';
import { charge, decorate, openShop, ormModule, receipt } from './shop.ts';

const shop = openShop();

class Billing {
  charge(): void {}
}
decorate(Billing, 'charge', HandleJob(charge));

class Cards extends Billing {}

test('startup fails when a definition has two handlers, and names them', async () => {
  const module = await shop.compile({ providers: [Billing, Cards] });

  await expect(module.init()).rejects.toThrow(
    /card\.charge@1 on Billing\.charge \(RootTestModule\) and Cards\.charge \(RootTestModule\)/,
  );
});

test('startup fails when a required definition has no handler', async () => {
  const module = await shop.compile({ providers: [Billing] }, { definitions: [charge, receipt] });

  await expect(module.init()).rejects.toThrow('receipt.send@1');
});

test('startup fails when `JobsModule.forRoot()` is imported twice', async () => {
  const twice = shop.compile({ imports: [JobsModule.forRoot({ executor: false })], providers: [Billing] });

  await expect(twice).rejects.toThrow('`JobsModule.forRoot()` must be imported only once per ORM');
});

test('requesting handlers without the module gives a descriptive error', async () => {
  const module = await Test.createTestingModule({ providers: [Billing] }).compile();

  expect(() => handlersOf(module)).toThrow('`JobsModule.forRoot()` must be imported in this application');
  expect(() => handlersOf(module, 'audit')).toThrow('with this `contextName`');
});

test('startup fails with an invalid option', async () => {
  const wrong = async (options: object) => (await shop.compile({ providers: [Billing] }, options)).init();

  await expect(wrong({ executors: [] })).rejects.toThrow('Unknown option `executors`. Did you mean `executor`?');
  await expect(wrong({ executor: { concurrency: 0 } })).rejects.toThrow('`concurrency` must');
  await expect(wrong({ broker: {} })).rejects.toThrow('`transport` must');
  expect(() => HandleJob(charge, { transaction: true } as object)).toThrow('Unknown option `transaction`');
  expect(() => HandleJob('card.charge' as never)).toThrow('be created by `defineJob`');
  expect(() => HandleJob(charge)(Billing, 'charge', {})).toThrow('not a static one');
});

test('startup fails when a message handler has no transport to consume from', async () => {
  class Refunds {
    async refunded(): Promise<void> {}
  }
  decorate(Refunds, 'refunded', ConsumeMessage({ queue: 'billing' }));
  const module = await shop.compile({ providers: [Billing, Refunds] });

  await expect(module.init()).rejects.toThrow('have a `consume()` method, which Refunds.refunded');
});

test('startup fails without the entities', async () => {
  const orm = await createOrm('sqlite', [defineEntity({ name: 'Other', properties: { id: p.string().primary() } })]);
  const module = Test.createTestingModule({ imports: [ormModule(orm), JobsModule.forRoot()] });

  await expect(module.compile()).rejects.toThrow(EntitiesNotRegisteredError);
  await dropOrm(orm);
});

test("a repeated error is one line in Nest's log", () => {
  const lines: unknown[] = [];
  const logger = { log: () => {}, warn: () => {}, error: (line: unknown) => void lines.push(line) };
  Logger.overrideLogger(logger);
  nestLogger().error({ event: 'start_failed', error: new Error('tables are missing') }, 'no start yet');
  nestLogger().error({ event: 'other', error: new Error('wrong') }, 'no');
  Logger.overrideLogger(true);

  expect(lines).toEqual([
    'no start yet: Error: tables are missing',
    expect.stringMatching(/^no \{.*\}\nError: wrong\n +at/),
  ]);
});

test('the application starts without the tables, logs that, and can be closed', async () => {
  const orm = await createOrm('sqlite', jobEntities, { createSchema: false });
  const module = await Test.createTestingModule({
    imports: [ormModule(orm), JobsModule.forRoot({ start: true, logger: shop.log })],
    providers: [Billing],
  }).compile();
  await module.init();

  expect(shop.log.of('start_failed')).toMatchObject([{ level: 'error', error: { code: 'SCHEMA_MISSING' } }]);
  expect(await module.get(JobsHealth).check('jobs')).toEqual({
    jobs: { status: 'down', problem: 'tables are missing' },
  });
  await module.close();
  await dropOrm(orm);
});

test('in a test, nothing starts unless requested', async () => {
  const before = shop.log.of('not_started').length;
  const module = await shop.compile({ providers: [Billing] });
  await module.init();

  expect(await module.get(Jobs).admin.executors()).toEqual([]);
  expect(shop.log.of('not_started')).toHaveLength(before + 1);
});

test('`start: false` starts nothing and logs no warning', async () => {
  const before = shop.log.of('not_started').length;
  const app = await shop.start([Billing], { start: false });

  expect(await app.get(Jobs).admin.executors()).toEqual([]);
  expect(shop.log.of('not_started')).toHaveLength(before);
});

/** Compiled, never run: what `@HandleJob` accepts. */
export function types(): void {
  class Typed {
    right(job: JobOf<typeof charge, EntityManager>): string {
      return job.payload.orderId;
    }
    wrong(job: { payload: { orderId: number } }): number {
      return job.payload.orderId;
    }
    async object(): Promise<object> {
      return {};
    }
  }
  const handle = HandleJob(charge);
  const methods = Object.getOwnPropertyDescriptors(Typed.prototype);
  handle(Typed.prototype, 'right', methods.right);
  // @ts-expect-error another payload
  handle(Typed.prototype, 'wrong', methods.wrong);
  handle(Typed.prototype, 'object', methods.object);
}
