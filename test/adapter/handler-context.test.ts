import { afterAll, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { defineEntity, p, RequestContext, type EntityManager } from '@mikro-orm/core';
import { AsyncLocalStorage } from 'node:async_hooks';
import { defineJob, Job as JobEntity, jobEntities, Jobs, type RunningJob } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, dbNameOf, drivers, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';

const Tag = defineEntity({
  name: 'Tag',
  tableName: 'shop_tag',
  properties: { id: p.string().primary(), label: p.string().nullable() },
});
const Order = defineEntity({
  name: 'Order',
  tableName: 'shop_order',
  properties: {
    id: p.string().primary(),
    status: p.string().nullable(),
    details: p.json<{ gift: boolean }>().nullable(),
    tags: () => p.manyToMany(Tag).owner(),
    lines: () => p.oneToMany(Line).mappedBy('order').orphanRemoval(),
  },
});
const Line = defineEntity({
  name: 'Line',
  tableName: 'shop_line',
  properties: { id: p.integer().primary().autoincrement(), order: () => p.manyToOne(Order) },
});
const entities = [Order, Line, Tag, ...jobEntities];
const work = defineJob()({ name: 'work' });

type Em = TestOrm['em'];

/** Runs one job on an executor, and returns what its handler returned. */
async function inHandler<T>(jobs: Jobs<Em>, handle: (job: RunningJob<unknown, Em>) => T | Promise<T>): Promise<T> {
  let result: Promise<T> | undefined;
  const handler = jobs.handler(work, async job => void (await (result = (async () => handle(job))())));
  const executor = jobs.executor({ handlers: [handler] });
  await executor.start();
  const { job } = await jobs.submit(work.create({}, { maxAttempts: 1 }));
  await jobs.wait(job.id, { timeout: '50s' }).finally(() => executor.stop());

  return result!;
}

forEachDriver(driver => {
  describe.each<[string, (stored: EntityManager | undefined, name: string) => EntityManager | undefined]>([
    ['replaces RequestContext', stored => stored],
    ['falls back to RequestContext', (stored, name) => stored ?? RequestContext.getEntityManager(name)],
  ])('with a `context` option that %s', (_, resolve) => {
    const storage = new AsyncLocalStorage<EntityManager>();
    let orm: TestOrm;
    let jobs: Jobs<Em>;

    beforeAll(async () => {
      orm = await createOrm(driver, entities, { context: name => resolve(storage.getStore(), name) });
      jobs = new Jobs({ orm });
    });
    afterAll(() => dropOrm(orm));

    test('the global EntityManager resolves to that of the attempt', async () => {
      const isOfAttempt = await inHandler(jobs, async job => {
        const order = orm.em.create(Order, { id: 'a' });
        await orm.em.flush();

        return (await job.em.findOne(Order, 'a')) === order;
      });

      expect(isOfAttempt).toBe(true);
    });

    test('a handler does not use the EntityManager of the request that started its executor', async () => {
      const ofRequest = orm.em.fork();
      const id = await storage.run(ofRequest, () => inHandler(jobs, () => orm.em.getContext().id));

      expect(id).not.toBe(ofRequest.id);
    });

    test('a context that the handler enters takes precedence', async () => {
      const own = orm.em.fork();

      expect(await inHandler(jobs, () => storage.run(own, () => orm.em.getContext().id))).toBe(own.id);
    });

    test('the option is unchanged outside of handlers', async () => {
      await inHandler(jobs, () => orm.em.count(Order));
      const own = orm.em.fork();

      expect(() => orm.em.getContext()).toThrow('global EntityManager');
      expect(storage.run(own, () => orm.em.getContext().id)).toBe(own.id);
    });

    test('an additional ORM with the option can be used in handlers and units of work', async () => {
      const main = await createOrm(driver, jobEntities, { contextName: 'main' });
      const withFurther = new Jobs({ orm: main, context: [orm.em] });
      const currentId = async () => orm.em.getContext().id;
      const ofRequest = orm.em.fork();

      expect(await inHandler(withFurther, currentId)).not.toBe(orm.em.id);
      expect(await withFurther.unitOfWork.execute(currentId)).not.toBe(orm.em.id);
      expect(await storage.run(ofRequest, () => withFurther.unitOfWork.execute(currentId))).toBe(ofRequest.id);
      await dropOrm(main);
    });
  });

  // Each `run()` copies the async context, with every storage that it has entered.
  test('another ORM with its own `Jobs` enables no further AsyncLocalStorage', async () => {
    const run = jest.spyOn(AsyncLocalStorage.prototype, 'run');
    const disable = jest.spyOn(AsyncLocalStorage.prototype, 'disable');
    const enabledAfterTenant = async () => {
      const orm = await createOrm(driver, jobEntities, { context: () => undefined });
      const jobs = new Jobs({ orm });
      await inHandler(jobs, () => {});
      await jobs.unitOfWork.consume({ id: 'm', name: 'paid', version: '1', content: '{}' }, 'billing', async () => {});
      await dropOrm(orm);

      return new Set(run.mock.contexts.filter(storage => !disable.mock.contexts.includes(storage))).size;
    };

    try {
      const afterFirst = await enabledAfterTenant();

      expect(afterFirst).toBeGreaterThan(0);
      expect(await enabledAfterTenant()).toBe(afterFirst);
    } finally {
      run.mockRestore();
      disable.mockRestore();
    }
  });

  test('a unit of work is still joined from inside a unit of another `Jobs`', async () => {
    const [first, second] = [
      await createOrm(driver, jobEntities, { contextName: 'first' }),
      await createOrm(driver, jobEntities, { contextName: 'second' }),
    ];
    const [outer, inner] = [new Jobs({ orm: first }).unitOfWork, new Jobs({ orm: second }).unitOfWork];

    const [own, other, joined] = await outer.execute(own =>
      inner.execute(other => outer.execute(async joined => [own.em.id, other.em.id, joined.em.id])),
    );

    expect(joined).toBe(own);
    expect(other).not.toBe(own);
    await dropOrm(first);
    await dropOrm(second);
  });

  describe('the refusal of unflushed changes', () => {
    type Job = RunningJob<unknown, Em>;
    let orm: TestOrm;

    beforeAll(async () => void (orm = await createOrm(driver, entities)));
    beforeEach(async () => {
      const em = orm.em.fork();
      for (const table of ['shop_order_tags', 'shop_line', 'shop_order', 'shop_tag']) {
        await em.execute(`delete from ${table}`);
      }
      const order = em.create(Order, { id: 'a', status: 'new', details: { gift: false }, tags: [{ id: 'red' }] });
      em.create(Line, { order });
      em.create(Tag, { id: 'blue' });
      await em.flush();
    });
    afterAll(() => dropOrm(orm));

    const load = (em: Em) => em.findOneOrFail(Order, 'a', { populate: ['lines', 'tags'] });
    type Act = (order: Awaited<ReturnType<typeof load>>, em: Em) => unknown;

    async function refusalsOf(handle: (job: Job) => Promise<unknown>): Promise<number> {
      const log = new Log();
      const jobs = new Jobs({ orm, logger: log });
      await jobs.submit(work.create({}));
      const { failed } = await testJobs(jobs).drain({
        handlers: [jobs.handler(work, async job => void (await handle(job)))],
      });

      return failed + log.of('late_changes').length;
    }

    test.each<[string, Act]>([
      ['populates collections', () => {}],
      ['takes a reference', (_, em) => em.getReference(Tag, 'blue')],
      ['persists a stored entity', (order, em) => em.persist(order)],
      ['sets the stored value', order => (order.status = 'new')],
      ['changes a read-only entity', async (_, em) => ((await em.findAll(JobEntity))[0]!.priority = 5)],
    ])('spares a handler that only %s', async (_, act) => {
      expect(await refusalsOf(async ({ em }) => act(await load(em), em))).toBe(0);
    });

    describe.each<[string, Act]>([
      ['a new entity', (_, em) => em.create(Tag, { id: 'green' })],
      ['a removed entity', (order, em) => em.remove(order.lines.getItems()[0]!)],
      ['a changed property', order => (order.status = 'paid')],
      ['a change inside of a JSON value', order => (order.details!.gift = true)],
      ['a change of a reference', (_, em) => (em.getReference(Tag, 'blue').label = 'Blue')],
      ['a new item of a collection', (order, em) => order.lines.add(em.create(Line, { order }, { persist: false }))],
      ['an orphan', order => order.lines.removeAll()],
      ['a new many-to-many link', (order, em) => order.tags.add(em.getReference(Tag, 'blue'))],
      ['a removed many-to-many link', order => order.tags.removeAll()],
    ])('for %s', (_, act) => {
      test('fails the job unless it is flushed', async () => {
        expect(await refusalsOf(async ({ em }) => act(await load(em), em))).toBe(1);
        expect(await refusalsOf(async ({ em }) => (act(await load(em), em), em.flush()))).toBe(0);
      });

      test('does not apply when job.transactional() saves it', async () => {
        const handle = async (job: Job) => {
          const order = await load(job.em);
          await job.transactional(async em => void act(order, em));
        };

        expect(await refusalsOf(handle)).toBe(0);
      });
    });
  });
});

describe('with a replica that has no rows yet', () => {
  if (!drivers.includes('postgresql')) return;

  let replica: TestOrm;
  let orm: TestOrm;
  let jobs: Jobs<Em>;

  beforeAll(async () => {
    replica = await createOrm('postgresql', entities);
    orm = await createOrm('postgresql', entities, { replicas: [{ dbName: dbNameOf(replica) }] });
    jobs = new Jobs({ orm });
    const em = orm.em.fork();
    em.create(Line, { order: em.create(Order, { id: 'a' }) });
    await em.flush();
  });
  afterAll(async () => {
    await dropOrm(orm);
    await dropOrm(replica);
  });

  test('a handler reads from the primary', async () => {
    const counts = await inHandler(jobs, async ({ em }) => [
      (await (await em.findOneOrFail(Order, 'a')).lines.loadItems()).length,
      await orm.em.count(Order),
      await em.fork().count(Order),
      (await em.createQueryBuilder(Order).getResultList()).length,
    ]);

    expect(counts).toEqual([1, 1, 1, 1]);
  });

  test('a handler can ask for the replica', async () => {
    expect(await inHandler(jobs, ({ em }) => em.count(Order, {}, { connectionType: 'read' }))).toBe(0);
  });

  test('other code still reads from the replica', async () => {
    await inHandler(jobs, ({ em }) => em.count(Order));

    expect(await orm.em.fork().count(Order)).toBe(0);
  });

  test('the library reads its own tables from the primary', async () => {
    const { job } = await jobs.submit(work.create({}));

    expect(await jobs.scope('').get(job.id)).toMatchObject({ state: 'queued' });
    expect(await testJobs(jobs).drain({ handlers: [jobs.handler(work, () => {})] })).toMatchObject({ succeeded: 1 });
  });
});
