import { afterAll, afterEach, beforeAll } from '@jest/globals';
import { defineEntity, EntityManager, MikroORM, p } from '@mikro-orm/core';
import { Module, type DynamicModule, type INestApplicationContext, type Provider } from '@nestjs/common';
import { Test, type TestingModule } from '@nestjs/testing';
import { defineJob, jobEntities } from '../../src/index.ts';
import { JobsModule, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';

export const charge = defineJob<{ orderId: string }>()({ name: 'card.charge' });
export const receipt = defineJob<{ orderId: string }>()({ name: 'receipt.send' });

export class Payment {
  id!: string;
}

const entity = defineEntity({
  class: Payment,
  name: 'Payment',
  tableName: 'payment',
  properties: { id: p.string().primary() },
});

/** Applies a decorator as the compiler does for `@Decorator() method()`. */
export function decorate(type: new (...given: never[]) => object, method: string, ...decorators: unknown[]): void {
  const target = type.prototype as object;
  const descriptor = Object.getOwnPropertyDescriptor(target, method);
  decorators.forEach(decorator => (decorator as (...given: unknown[]) => void)(target, method, descriptor));
}

/** What `MikroOrmModule.forRoot()` provides. */
export function ormModule(orm: TestOrm, contextName?: string): DynamicModule {
  const named = (type: 'MikroORM' | 'EntityManager') => `${contextName}_${type}`;
  const providers: Provider[] =
    contextName === undefined
      ? [
          { provide: MikroORM, useValue: orm },
          { provide: EntityManager, useValue: orm.em },
        ]
      : [
          { provide: named('MikroORM'), useValue: orm },
          { provide: named('EntityManager'), useValue: orm.em },
        ];
  class OrmModule {}
  Module({})(OrmModule);

  return { module: OrmModule, global: true, providers, exports: providers };
}

/** Applications on one database. */
export class Shop {
  orm!: TestOrm;
  readonly log = new Log();
  readonly #opened: INestApplicationContext[] = [];

  /** Compiled, and not initialised. */
  async compile(metadata: Parameters<typeof Test.createTestingModule>[0], options: JobsModuleOptions = {}) {
    const module = await Test.createTestingModule({
      ...metadata,
      imports: [ormModule(this.orm), JobsModule.forRoot({ logger: this.log, ...options }), ...(metadata.imports ?? [])],
    }).compile();
    this.#opened.push(module);

    return module;
  }

  /** Runs its jobs. */
  async start(providers: Provider[], options: JobsModuleOptions = {}): Promise<TestingModule> {
    const module = await this.compile({ providers }, { start: true, ...options });
    return module.init();
  }

  async close(): Promise<void> {
    for (const module of this.#opened.splice(0)) await module.close();
  }
}

/** A new one for each file; its applications are closed after each test. */
export function openShop(): Shop {
  const shop = new Shop();
  beforeAll(async () => {
    shop.orm = await createOrm('sqlite', [entity, ...jobEntities]);
  });
  afterEach(async () => {
    await shop.close();
    // A retry that one test has left would become due in a later one.
    for (const table of ['durable_job_attempt', 'durable_job']) {
      await shop.orm.em.fork().execute(`delete from ${table}`);
    }
  });
  afterAll(() => dropOrm(shop.orm));

  return shop;
}
