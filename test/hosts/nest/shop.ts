// A small application that records its lifecycle from start to shutdown.
import { defineEntity, EntityManager, MikroORM, p } from '@mikro-orm/core';
import { MikroOrmModule } from '@mikro-orm/nestjs';
import { PostgreSqlDriver } from '@mikro-orm/postgresql';
import { Inject, Injectable, Module, Scope, type DynamicModule, type Type } from '@nestjs/common';
import { REQUEST } from '@nestjs/core';
import { defineJob, jobEntities, Jobs, type JobOf, type LogFields } from 'mikro-orm-jobs';
import { HandleJob, JobsModule } from 'mikro-orm-jobs/nestjs';
import { Transactional } from './version.js';

export class Order {
  id!: string;
  state!: string;
}

export const orderSchema = defineEntity({
  class: Order,
  name: 'Order',
  tableName: 'orders',
  properties: { id: p.string().primary(), state: p.string() },
});

export const charge = defineJob<{ orderId: string }>()({ name: 'card.charge' });
export const ship = defineJob<{ orderId: string }>()({ name: 'order.ship' });
export const wait = defineJob()({ name: 'wait' });

export const happened: string[] = [];

@Injectable()
export class Billing {
  constructor(
    private readonly em: EntityManager,
    private readonly jobs: Jobs,
  ) {}

  @Transactional()
  async place(id: string): Promise<void> {
    this.em.persist(this.em.create(Order, { id, state: 'open' }));
    await this.jobs.stage(this.em, charge.create({ orderId: id }, { id }));
  }

  @HandleJob(charge)
  async charge(job: JobOf<typeof charge>): Promise<void> {
    await this.markCharged(job.payload.orderId);
  }

  /** A signal arrives while it runs. It can still use the database and add jobs. */
  @HandleJob(wait)
  async wait({ id }: JobOf<typeof wait>): Promise<void> {
    process.send?.('at work');
    await new Promise(resolve => process.prependOnceListener('SIGTERM', resolve));
    await this.place(`${id}:next`);
  }

  @Transactional()
  private async markCharged(id: string): Promise<void> {
    const order = await this.em.findOneOrFail(Order, { id });
    order.state = 'charged';
    await this.jobs.stage(this.em, ship.create({ orderId: id }, { id: `${id}:ship` }));
  }
}

@Injectable({ scope: Scope.REQUEST })
export class Shipping {
  constructor(
    private readonly em: EntityManager,
    @Inject(REQUEST) private readonly request: unknown,
  ) {}

  @HandleJob(ship, { transactional: true })
  async ship(job: JobOf<typeof ship>): Promise<string> {
    const order = await this.em.findOneOrFail(Order, { id: job.payload.orderId });
    order.state = 'shipped';
    return (this.request as typeof job).id;
  }
}

/** A third-party module with a client that handlers may need. One of its hooks can throw. */
export function foreign(name: string, throwing?: string, imports: Array<Type | DynamicModule> = []): Type {
  const hook = (hookName: string) => async () => {
    happened.push(`${name}: ${hookName}`);
    if (hookName === throwing) throw new Error(`thrown by ${hookName}`);
  };

  @Module({ imports })
  class Foreign {
    onModuleInit = hook('onModuleInit');
    onApplicationBootstrap = hook('onApplicationBootstrap');
    onModuleDestroy = hook('onModuleDestroy');
    beforeApplicationShutdown = hook('beforeApplicationShutdown');
    onApplicationShutdown = hook('onApplicationShutdown');
  }

  return Foreign;
}

export const ofDatabase = {
  driver: PostgreSqlDriver,
  clientUrl: process.env.DATABASE_URL!,
  entities: [orderSchema, ...jobEntities],
};

/** Those of the applications that were started last. */
export const orms: MikroORM[] = [];

const note = ({ event }: LogFields) => void (/^executor_|^start_failed/.test(event) && happened.push(event));

export type Place = 'first' | 'last' | 'nested';

/** Puts the jobs module at this position among the other modules. */
export function appModule(place: Place, throwing?: string, clientUrl = ofDatabase.clientUrl): Type {
  const jobs = JobsModule.forRootAsync({
    imports: [MikroOrmModule.forFeature([orderSchema])],
    inject: [MikroORM],
    useFactory: (orm: MikroORM) => {
      orms.push(orm);
      return {
        start: true,
        definitions: [charge, ship],
        executor: { concurrency: 2 },
        logger: { info: note, warn: note, error: note },
      };
    },
  });
  const others = {
    first: [jobs, foreign('inner', throwing)],
    last: [foreign('inner', throwing), jobs],
    nested: [foreign('inner', throwing, [jobs])],
  };

  @Module({
    imports: [...others[place], MikroOrmModule.forRoot({ ...ofDatabase, clientUrl, registerRequestContext: false })],
    providers: [Billing, Shipping],
  })
  class AppModule {
    onApplicationBootstrap = () => void happened.push('app: onApplicationBootstrap');
    onModuleDestroy = () => void happened.push('app: onModuleDestroy');
  }

  return AppModule;
}

export async function withOrm(work: (orm: MikroORM) => Promise<unknown>): Promise<void> {
  const orm = await MikroORM.init(ofDatabase);
  await work(orm);
  await orm.close();
}
