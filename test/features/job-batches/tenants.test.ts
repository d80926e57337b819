import { expect, test } from '@jest/globals';
import { EntitySchema, RequestContext } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { AsyncLocalStorage } from 'node:async_hooks';
import { transactionalBatch, type JobMiddleware } from '../../../src/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { createOrm, dropOrm, mikroOrmMajor } from '../../support/orm.ts';
import { book, forEachShop, numbers, type Batch } from './support.ts';

const tenantOf = ({ id }: { id: string }) => `t${Number(id) % 2}`;

forEachShop(shop => {
  async function batchesWith(
    middleware: JobMiddleware<EntityManager>,
    options: object,
    current: (em: EntityManager) => unknown,
  ) {
    const seen: string[] = [];
    const run = transactionalBatch(options, (em: EntityManager, batch: Batch) => {
      seen.push(
        `${String(current(em))}: ${batch
          .map(job => job.id)
          .sort()
          .join()}`,
      );
    });
    await shop.submit(4);
    expect(await shop.executor(run, { middleware: [middleware] }).runUntilIdle()).toMatchObject({ succeeded: 4 });

    return seen.sort();
  }

  test.each([
    [{}, ['t0: 0', 't0: 2', 't1: 1', 't1: 3'], ['middleware']],
    [{ groupBy: tenantOf }, ['t0: 0,2', 't1: 1,3'], []],
    [{ groupBy: () => ({}) }, ['t0: 0', 't0: 2', 't1: 1', 't1: 3'], ['groupBy']],
  ])(
    "with middleware, jobs share their tenant's transaction only by a valid groupBy (%#)",
    async (options, batches, limits) => {
      const tenant = new AsyncLocalStorage<string>();
      const middleware: JobMiddleware<EntityManager> = (job, next) => tenant.run(tenantOf(job), next);

      expect(await batchesWith(middleware, options, () => tenant.getStore())).toEqual(batches);
      expect(shop.world.log.of('batch_limited').map(({ option }) => option)).toEqual(limits);
      tenant.disable();
    },
  );

  test.each<[string, JobMiddleware<EntityManager>]>([
    ['job.em', (job, next) => ((job.em.schema = tenantOf(job)), next())],
    ['a request context', (job, next) => RequestContext.create(shop.world.orm.em, next, { schema: tenantOf(job) })],
  ])('tenants that are selected in %s stay apart despite groupBy', async (_, middleware) => {
    expect(await batchesWith(middleware, { groupBy: () => '' }, em => em.schema)).toEqual(['t0: 0,2', 't1: 1,3']);
    expect(shop.world.log.of('batch_limited')).toEqual([]);
  });

  const sharedCond = () => ({});

  test.each([
    ['a new function for each job is reported once', () => () => ({}), [1, 1, 1, 1, 1, 1], ['middleware']],
    ['one function allows batches', () => sharedCond, [6], []],
  ])('a filter with %s', async (_, condOf, sizes, limits) => {
    const middleware: JobMiddleware<EntityManager> = ({ em }, next) => {
      const filter = { name: 'tenant', cond: condOf(), entity: ['Other'] };
      (em as { addFilter(...args: unknown[]): void }).addFilter(
        ...(mikroOrmMajor === 6 ? Object.values(filter) : [filter]),
      );
      return next();
    };
    await shop.submit(6);
    await shop
      .executor(transactionalBatch({ groupBy: () => '' }, shop.write), { middleware: [middleware] })
      .runUntilIdle();

    expect(shop.sizes).toEqual(sizes);
    expect(shop.world.log.of('batch_limited').map(({ option }) => option)).toEqual(limits);
  });

  test.each([
    ['middleware', 11, 2],
    ['a wrapper', 6, 1],
  ])('six tenants that %s selects in `job.em` cause no warning with %i jobs', async (where, count, perTenant) => {
    const run = transactionalBatch(where === 'middleware' ? { groupBy: () => '' } : {}, () => {});
    const select = <T>(job: { id: string; em: EntityManager }, next: () => T) => (
      (job.em.schema = `t${Math.ceil(Number(job.id) / perTenant)}`),
      next()
    );
    await shop.submit(count);
    const executor =
      where === 'middleware'
        ? shop.executor(run, { middleware: [select] })
        : shop.executor(job => select(job, () => run(job)));

    expect(await executor.runUntilIdle()).toMatchObject({ succeeded: count });
    expect(shop.world.log.of('batch_limited')).toEqual([]);
  });

  test('a batch keeps the ORM and tenant of a request context that middleware has created', async () => {
    const open = () => {
      const entry = new EntitySchema<{ id: string }>({
        name: 'Entry',
        properties: { id: { type: 'string', primary: true } },
      });
      return createOrm('sqlite', [entry], { contextName: 'audit' });
    };
    const orms = [await open(), await open()];
    // Jobs 0 and 2 are alike. Job 1 differs from them only in its schema, and job 3 only in its ORM.
    const middleware: JobMiddleware<EntityManager> = ({ id }, next) =>
      RequestContext.create(orms[id === '3' ? 1 : 0]!.em, next, { schema: id === '1' ? 't1' : 't0' });
    const schema = () => RequestContext.getEntityManager('audit')?.schema;

    try {
      expect(await batchesWith(middleware, { groupBy: () => '' }, schema)).toEqual(['t0: 0,2', 't0: 3', 't1: 1']);
    } finally {
      await Promise.all(orms.map(dropOrm));
    }
  });

  test('a batch gathers the jobs of asynchronous middleware, but not one that hangs there', async () => {
    const committed = latch();
    const middleware: JobMiddleware<EntityManager> = async ({ id }, next) => {
      await (id === '3' ? committed.opened : turns(2 * Number(id)));
      return next().finally(() => committed.open());
    };

    expect(await batchesWith(middleware, { groupBy: () => '' }, () => 'all')).toEqual(['all: 0,1,2', 'all: 3']);
  });

  test('a job whose wrapper has changed its payload or left entities runs alone, with those changes', async () => {
    const run = transactionalBatch({}, shop.write);
    await shop.submit(4);

    await shop
      .executor(job => {
        if (job.id === '0') job.payload.n = 10;
        if (job.id === '1') job.em.create(Note, { id: 'own', text: '11' });
        // The executor waits for a call that isn't awaited.
        void run(job);
      })
      .runUntilIdle();

    expect(await shop.effects()).toEqual([1, 2, 3, 10, 11]);
    expect(shop.sizes.sort((a, b) => a - b)).toEqual([1, 1, 2]);
  });

  test('batches are full beside a message consumer, which shares the connections', async () => {
    const message = { id: 'm', name: 'paid', version: '1', content: '{}' };
    await shop.jobs.unitOfWork.consume(message as never, 'billing', async unit => {
      await unit.stage(numbers(100).map(n => book.create({ n })));
    });

    await shop.executor(transactionalBatch({}, shop.write)).runUntilIdle();

    expect(shop.sizes).toEqual([50, 50]);
  });
});
