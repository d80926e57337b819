// An application with a schema per tenant. Its services never select a tenant, as in an HTTP request.
import { defineEntity, EntityManager, p, type EntityMetadata, type EntityRepository } from '@mikro-orm/core';
import { InjectRepository, MikroOrmModule } from '@mikro-orm/nestjs';
import { PostgreSqlDriver } from '@mikro-orm/postgresql';
import { Inject, Injectable, Module, type Scope, type Type } from '@nestjs/common';
import { defineJob, jobEntities, Jobs, type JobOf, type Message, type Unit } from 'mikro-orm-jobs';
import { ConsumeMessage, HandleJob, JobsModule } from 'mikro-orm-jobs/nestjs';
import { rabbitmq } from 'mikro-orm-jobs/rabbitmq';
import { ClsModule, ClsService } from 'nestjs-cls';
import assert from 'node:assert/strict';
import { Transactional } from './version.js';

/** Has no unique constraint, so that a repeated write shows. */
class Entry {
  id!: number;
  text!: string;
}

const entrySchema = defineEntity({
  class: Entry,
  name: 'Entry',
  tableName: 'entries',
  properties: { id: p.integer().primary(), text: p.string() },
});

export const ormOptions = {
  driver: PostgreSqlDriver,
  clientUrl: process.env.DATABASE_URL!,
  entities: [entrySchema, ...jobEntities],
  discovery: {
    onMetadata(meta: EntityMetadata) {
      if (meta.tableName?.startsWith('durable_')) meta.schema = 'jobs';
    },
  },
};

/** The sample applications share a broker, so the queues are named after the database. */
const prefix = new URL(ormOptions.clientUrl).pathname.slice(1);
export const queues = { orders: `${prefix}.orders`, events: `${prefix}.events` };

const followUp = defineJob<{ text: string }>()({ name: 'order.follow-up', onInterrupt: 'requeue' });

/** Is called when a handler has sent all its writes, with the message's id or the job's text. */
type BeforeCommit = (subject: string) => Promise<void>;

@Injectable()
class Ledger {
  constructor(
    private readonly em: EntityManager,
    @InjectRepository(entrySchema) private readonly entries: EntityRepository<Entry>,
    private readonly jobs: Jobs,
    private readonly cls: ClsService,
  ) {}

  @Transactional()
  async record(text: string): Promise<void> {
    this.entries.create({ text: `${this.cls.get('tenant')} ${text}` });
    await this.em.flush();
  }

  @Transactional()
  async book(order: string): Promise<void> {
    await this.record(`${order} booked`);
    await this.jobs.stage(this.em, followUp.create({ text: `${order} invoiced` }, { scope: this.cls.get('tenant') }));
    await this.jobs.outbox.add(this.em, eventOf(`${order} booked`), { key: order });
  }
}

@Injectable()
class Orders {
  constructor(
    private readonly em: EntityManager,
    private readonly ledger: Ledger,
    private readonly cls: ClsService,
    @Inject('beforeCommit') private readonly beforeCommit: BeforeCommit,
    @Inject('requestTenant') private readonly requestTenant: string | null,
  ) {}

  @ConsumeMessage({ queue: queues.orders })
  @Transactional()
  async placed(unit: Unit<EntityManager>, { id: order }: Message): Promise<void> {
    const tenant = this.requestTenant ?? this.cls.get<string>('tenant');

    await this.em.insert(Entry, { text: `${tenant} ${order} accepted` });
    await unit.stage(followUp.create({ text: `${order} shipped` }, { scope: tenant }));
    unit.outbox.add(eventOf(`${order} accepted`), { key: order });
    await this.ledger.book(order);
    await this.beforeCommit(order);
  }

  @HandleJob(followUp, { transactional: true })
  async followUp({ payload }: JobOf<typeof followUp>): Promise<void> {
    await this.ledger.record(payload.text);
    await this.beforeCommit(payload.text);
  }
}

function eventOf(id: string): Message {
  return { id, name: queues.events, version: '1', content: '{}' };
}

/** @param scope that of the EntityManager, and so of the services */
export function tenantModule(scope: Scope, beforeCommit: BeforeCommit): Type {
  @Module({
    imports: [
      ClsModule.forRoot({ global: true }),
      MikroOrmModule.forRoot({ ...ormOptions, scope }),
      MikroOrmModule.forFeature([entrySchema]),
      JobsModule.forRootAsync({
        inject: [ClsService],
        useFactory: (cls: ClsService<{ tenant: string }>) => ({
          broker: rabbitmq({ url: process.env.AMQP_URL! }),
          unitOfWork: {
            requestContext({ em, message }, next) {
              assert.deepEqual([em.schema, cls.isActive()], [undefined, false], 'a message inherits no tenant');
              const { tenant } = JSON.parse(message!.content);
              em.schema = tenant;
              return cls.runWith({ tenant }, next);
            },
          },
          executor: {
            middleware: [
              (job, next) => {
                job.em.schema = job.scope;
                return cls.runWith({ tenant: job.scope }, next);
              },
            ],
          },
        }),
      }),
    ],
    providers: [
      Ledger,
      Orders,
      { provide: 'beforeCommit', useValue: beforeCommit },
      // Null as a singleton, which is created before any tenant is selected.
      {
        provide: 'requestTenant',
        useFactory: (cls: ClsService) => cls.get('tenant') ?? null,
        inject: [ClsService],
        scope,
      },
    ],
  })
  class AppModule {}

  return AppModule;
}
