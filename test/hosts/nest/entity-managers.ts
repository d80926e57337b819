import { defineEntity, EntityManager, MikroORM, p, type EntityRepository } from '@mikro-orm/core';
import { InjectEntityManager, InjectRepository, MikroOrmModule } from '@mikro-orm/nestjs';
import { Inject, Injectable, Module, Scope } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { defineJob, Jobs, type Consumed, type JobOf, type Message, type Unit } from 'mikro-orm-jobs';
import { ConsumeMessage, HandleJob, handlersOf, JobsModule } from 'mikro-orm-jobs/nestjs';
import { testJobs } from 'mikro-orm-jobs/testing';
import assert from 'node:assert/strict';
import { Order, ofDatabase, orderSchema } from './shop.js';
import { Transactional } from './version.js';

class Note {
  id!: string;
}

const noteSchema = defineEntity({
  class: Note,
  name: 'Note',
  tableName: 'notes',
  properties: { id: p.string().primary() },
});

const plain = defineJob()({ name: 'plain' });
const transactional = defineJob()({ name: 'transactional' });

/** Uses everything that Nest injects, as application code does in a request. */
@Injectable()
class Writer {
  constructor(
    private readonly em: EntityManager,
    @InjectRepository(orderSchema) private readonly orders: EntityRepository<Order>,
    @InjectEntityManager('audit') private readonly audit: EntityManager,
  ) {}

  @Transactional()
  async write(id: string, context: EntityManager): Promise<void> {
    assert.equal(await this.orders.findOne({ id }), null);
    this.em.persist(this.em.create(Order, { id, state: 'written' }));
    await this.em.flush();
    const order = await this.orders.findOneOrFail({ id });
    await context.refresh(order); // the same identity map, or this throws

    this.audit.persist(this.audit.create(Note, { id }));
    await this.audit.flush();
  }
}

@Injectable()
class Handlers {
  constructor(
    private readonly writer: Writer,
    @Inject('orders') readonly count: number,
  ) {}

  @HandleJob(plain)
  async plain({ id, em }: JobOf<typeof plain>): Promise<void> {
    await this.writer.write(id, em);
  }

  @HandleJob(transactional, { transactional: true })
  async transactional({ id, em }: JobOf<typeof plain>): Promise<void> {
    assert.ok(em.isInTransaction());
    await this.writer.write(id, em);
  }

  @ConsumeMessage({ queue: 'billing' })
  async message({ em }: Unit<EntityManager>, { id }: Message): Promise<void> {
    await this.writer.write(id, em);
  }
}

/** Injected EntityManagers and repositories have the context of the attempt, whatever their scope is. */
export async function checkEntityManagers(): Promise<void> {
  const audit = await MikroORM.init({ ...ofDatabase, entities: [noteSchema] });
  await audit.em.getConnection().execute('create table notes (id text primary key)');

  for (const scope of [Scope.DEFAULT, Scope.REQUEST]) {
    let deliver!: (message: Message) => Promise<Consumed>;
    const broker = {
      publish: async () => {},
      consume: async (
        jobs: Jobs,
        _: object,
        handle: (unit: Unit<EntityManager>, message: Message) => Promise<void>,
      ) => {
        deliver = message => jobs.unitOfWork.consume(message, 'billing', unit => handle(unit, message));
        return { stop: async () => {} };
      },
    };

    let start = true;

    @Module({
      imports: [
        MikroOrmModule.forRoot({ ...ofDatabase, scope }),
        MikroOrmModule.forRoot({ ...ofDatabase, entities: [noteSchema], contextName: 'audit', scope }),
        MikroOrmModule.forFeature([orderSchema]),
        JobsModule.forRootAsync({ useFactory: () => ({ start, broker }) }),
      ],
      providers: [
        Writer,
        Handlers,
        // Queries during construction, which needs a context too. That is only possible in a request-scoped provider.
        scope === Scope.DEFAULT
          ? { provide: 'orders', useValue: 0 }
          : { provide: 'orders', useFactory: (em: EntityManager) => em.count(Order), inject: [EntityManager], scope },
      ],
    })
    class AppModule {}

    const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
    const jobs = app.get(Jobs);
    const ids = ['plain', 'transactional', 'message', 'drained'].map(name => `${name}-${scope}`);
    await jobs.submit([plain.create({}, { id: ids[0]! }), transactional.create({}, { id: ids[1]! })]);
    for (const id of ids.slice(0, 2)) {
      const { state, lastError } = await jobs.wait(id, { timeout: '30s' });
      assert.equal(state, 'succeeded', lastError ?? '');
    }
    const message = { id: ids[2]!, name: 'order.paid', version: '1', content: '{}' };
    assert.equal((await deliver(message)).outcome, 'processed');
    await app.close();

    // A running executor could claim the job before the drain, and return it to the queue when it stops.
    start = false;
    const drained = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
    await drained.get(Jobs).submit(transactional.create({}, { id: ids[3]! }));
    await testJobs(drained.get(Jobs)).drain({ handlers: handlersOf(drained), throwErrors: true });
    await drained.close();

    const written = await audit.em.getConnection().execute('select id from notes join orders using (id)');
    assert.deepEqual(written.map(({ id }: { id?: string }) => id).sort(), ids.sort());
    await audit.em.getConnection().execute('delete from notes');
  }
  await audit.close();
}
