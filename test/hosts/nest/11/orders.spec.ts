import 'reflect-metadata';
import { expect, test } from '@jest/globals';
import { Entity, EntityManager, MikroORM, PrimaryKey, Property, Transactional } from '@mikro-orm/core';
import { LibSqlDriver } from '@mikro-orm/libsql';
import { MikroOrmModule } from '@mikro-orm/nestjs';
import { Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { defineJob, jobEntities, Jobs, type JobOf } from 'mikro-orm-jobs';
import { HandleJob, JobsModule } from 'mikro-orm-jobs/nestjs';

@Entity()
class Order {
  @PrimaryKey()
  id!: string;

  @Property()
  state!: string;
}

const charge = defineJob<{ orderId: string }>()({ name: 'card.charge' });

@Injectable()
class Billing {
  constructor(
    private readonly em: EntityManager,
    private readonly jobs: Jobs,
  ) {}

  @Transactional()
  async place(id: string): Promise<string> {
    this.em.create(Order, { id, state: 'open' });
    return (await this.jobs.stage(this.em, charge.create({ orderId: id }))).job.id;
  }

  @HandleJob(charge, { transactional: true })
  async charge(job: JobOf<typeof charge>): Promise<void> {
    (await this.em.findOneOrFail(Order, job.payload.orderId)).state = 'charged';
  }
}

test('Jest loads the CommonJS build', () => {
  expect(require.resolve('mikro-orm-jobs/nestjs')).toMatch(/nestjs\.cjs$/);
});

test('a job with a generated id is committed with its order, and its handler runs', async () => {
  const module = await Test.createTestingModule({
    imports: [
      MikroOrmModule.forRoot({ driver: LibSqlDriver, dbName: ':memory:', entities: [Order, ...jobEntities] }),
      JobsModule.forRoot({ start: true }),
    ],
    providers: [Billing],
  }).compile();
  const orm = module.get(MikroORM);
  await orm.schema.createSchema();
  await module.init();

  try {
    const id = await module.get(Billing).place('order-1');

    expect(await module.get(Jobs).wait(id, { timeout: '30s' })).toMatchObject({ state: 'succeeded' });
    expect(await orm.em.fork().findOneOrFail(Order, 'order-1')).toMatchObject({ state: 'charged' });
  } finally {
    await module.close();
  }
}, 60_000);
