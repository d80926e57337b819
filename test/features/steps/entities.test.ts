import { expect, test } from '@jest/globals';
import { raw, RequestContext } from '@mikro-orm/core';
import { AmbientTransactionError } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { mikroOrmMajor } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { fail, ignore } from './flow.ts';
import { Cart, Line, Notice, NoticeCopy, Tag } from './shop-model.ts';
import type { Em } from './support.ts';
import { cartOf, forEachShop, run, workflow, type Workflow } from './shop-workflow.ts';

const increment = async (em: Em, id = 1) => void (await em.findOneOrFail(Tag, id)).amount++;
const succeeded = { state: 'succeeded', errors: [], warnings: [] };

async function everywhere(job: Workflow, work: () => Promise<void>) {
  await job.step('a', work);
  await job.transactionalStep('b', work);
  await job.iterate('pages', 0, (_, page) => work().then(() => (page === 0 ? 1 : null)));
  await job.transactional(work);
}

forEachShop(world => {
  test('job.em, the global EntityManager and repositories resolve to a new, empty fork in each callback', async () => {
    const repository = world.orm.em.getRepository(Tag);
    const instances = new Set<Tag>();
    const result = await run(world, job =>
      everywhere(job, async () => {
        expect(job.em.getUnitOfWork().getIdentityMap().values()).toEqual([]);
        instances.add(await job.em.findOneOrFail(Tag, 1)).add(await repository.findOneOrFail(1));
        await increment(world.orm.em);
      }),
    );

    expect(result).toMatchObject({ ...succeeded, written: ['tag 1,5'] });
    expect(instances.size).toBe(5);
  });

  test("steps inherit the filters of the handler's context, and their own parameters end with them", async () => {
    const result = await run(world, job =>
      RequestContext.create(world.orm.em, () => {
        const filter = { name: 'tenant', cond: ({ id }: { id: number }) => ({ id }), entity: [Tag] };
        Reflect.apply(job.em.addFilter, job.em, mikroOrmMajor === 6 ? Object.values(filter) : [filter]);
        job.em.setFilterParams('tenant', { id: 2 });

        return everywhere(job, async () => {
          (await job.em.findAll(Tag)).forEach(tag => tag.amount++);
          job.em.setFilterParams('tenant', { id: 1 });
        });
      }),
    );

    expect(result).toMatchObject({ ...succeeded, written: ['tag 2,5'] });
  });

  test("steps stay in a test's transaction", async () => {
    const em = world.orm.em.fork();
    const handlers = [world.jobs.handler(workflow, job => everywhere(job, () => increment(world.orm.em)))];
    await em.begin();
    try {
      await world.jobs.stage(em, workflow.create(null));
      await testJobs(world.jobs).drain({ em, handlers, throwErrors: true });
      expect(await em.findOne(Tag, 1)).toMatchObject({ amount: 5 });
    } finally {
      await em.rollback();
    }

    expect(await world.orm.em.fork().findOne(Tag, 1)).toMatchObject({ amount: 0 });
  });

  test("job.transactional() is refused inside the handler's own transaction", async () => {
    const { errors } = await run(world, job => job.em.transactional(() => job.transactional(increment)));

    expect(errors[0]).toBeInstanceOf(AmbientTransactionError);
  });

  test("a flush doesn't write the change of a parallel step that then fails", async () => {
    let [isChanged, isFlushed] = [false, false];
    const { written } = await run(world, job =>
      job.parallel([
        () =>
          job.step('a', async () => {
            await increment(job.em, 1);
            await until(() => isChanged);
            await job.em.flush();
            isFlushed = true;
          }),
        () =>
          job.step('b', async () => {
            await increment(job.em, 2);
            isChanged = true;
            await until(() => isFlushed);
            if (job.attempt === 1) fail();
          }),
      ]),
    );

    expect(written).toEqual(['tag 1,1', 'tag 2,1']);
  });

  test("the handler's flush after a failed step writes none of that step's changes", async () => {
    const { written } = await run(world, job =>
      job.step('a', () => increment(job.em).then(() => job.attempt === 1 && fail())).finally(() => job.em.flush()),
    );

    expect(written).toEqual(['tag 1,1']);
  });

  test("a plain step's new entity commits although the database generates its key", async () => {
    const { written } = await run(world, job => job.step('a', () => void job.em.create(NoticeCopy, { amount: 7 })));

    expect(written).toEqual(['notice_copy 7']);
  });

  test.each<[string, (em: Em) => Promise<Tag>]>([
    ['has cleared', em => em.findOneOrFail(Tag, 1).finally(() => em.clear())],
    ['has loaded without the identity map', em => em.findOneOrFail(Tag, 1, { disableIdentityMap: true })],
  ])('a plain step commits a persisted entity that it %s', async (_, load) => {
    const result = await run(world, job =>
      job.step('a', async () => {
        const tag = await load(job.em);
        tag.amount++;
        job.em.persist(tag);
      }),
    );

    expect(result).toMatchObject({ ...succeeded, written: ['tag 1,1'] });
  });

  test('a plain step commits a changed primary key', async () => {
    await world.orm.em.fork().insert(Tag, { id: 8, amount: 0 });
    const result = await run(world, job => job.step('a', async () => ((await job.em.findOneOrFail(Tag, 8)).id = 9)));

    expect(result).toMatchObject({ ...succeeded, written: ['tag 9,0'], gone: ['tag 8,0'] });
  });

  test("a plain step's removals commit with its checkpoint", async () => {
    const { gone } = await run(world, job => job.step('a', () => void job.em.remove(job.em.getReference(Notice, 1))));

    expect(gone).toEqual(['notice 1,0']);
  });

  test("a plain step's commit repeats nothing that the step has flushed", async () => {
    const result = await run(world, job =>
      job.step('a', async () => {
        const cart = await cartOf(job.em);
        job.em.remove(cart.customer!);
        cart.shipping!.cents = raw('shipping_cents + 1');
        await job.em.flush();
        await increment(job.em);
      }),
    );

    expect(result).toMatchObject({
      ...succeeded,
      gone: expect.arrayContaining([expect.stringMatching(/^customer 1/)]),
    });
    expect(await cartOf(world.orm.em.fork())).toMatchObject({ shipping: { cents: 1 } });
  });

  test.each<[string, (job: Workflow) => Em]>([
    ["the handler's fork", job => job.em.fork()],
    ["the application's cache", () => world.orm.em.fork({ disableContextResolution: true })],
  ])('each step may refer to an entity of %s', async (_, forkOf) => {
    let id = 10;
    const result = await run(world, async job => {
      const cart = await cartOf(forkOf(job));
      await everywhere(job, async () => void job.em.create(Line, { id: id++, amount: 0, cart }));
    });

    expect(result).toMatchObject({ ...succeeded, written: { length: 5 } });
  });

  test('the handler may write with a fork around its steps, and with job.em after them', async () => {
    const result = await run(world, async job => {
      const fork = job.em.fork();
      await increment(fork);
      await job.step('a', ignore);
      await fork.flush();
      await increment(job.em, 2);
      await job.em.flush();
    });

    expect(result).toMatchObject({ ...succeeded, written: ['tag 1,1', 'tag 2,1'] });
  });

  test('a step may change an entity that it has cleared, without writing it', async () => {
    const result = await run(world, job => everywhere(job, () => increment(job.em).then(() => job.em.clear())));

    expect(result).toMatchObject({ ...succeeded, written: [] });
  });

  test('work that outlives a step may write with a fork of its own', async () => {
    let [stage, listener] = [0, Promise.resolve()];
    const result = await run(world, async job => {
      await job.step('a', async () => {
        const fork = job.em.fork();
        const tag = await fork.findOneOrFail(Tag, 1);
        listener = until(() => stage === 1).then(async () => {
          tag.amount = stage++;
          await until(() => stage === 3);
          await fork.flush();
        });
      });
      await job.step('b', () => (stage++, until(() => stage === 2)));
      stage++;
      await listener;
    });

    expect(result).toMatchObject({ ...succeeded, written: ['tag 1,1'] });
  });

  test.each<[string, (em: Em) => Promise<unknown>]>([
    ['leaves a change in a fork', em => increment(em.fork())],
    ['catches a failed flush', em => (em.create(Tag, { id: 1, amount: 5 }), em.flush().catch(ignore))],
    [
      'catches a rollback',
      em => cartOf(em).then(cart => em.transactional(() => (cart.amount++, fail())).catch(ignore)),
    ],
  ])('a step that %s is stored without that change, and warns', async (_, work) => {
    const result = await run(world, job => job.step('a', () => work(job.em)));

    expect(result).toMatchObject({ ...succeeded, written: [], warnings: ['unflushed_work'] });
  });

  test.each<[string, (em: Em, tag: Tag) => unknown]>([
    ['clears its EntityManager', em => em.clear()],
    ['refreshes the entity and flushes', (em, tag) => em.refresh(tag).then(() => em.flush())],
  ])('a step that %s after a rollback can go on writing', async (_, recover) => {
    const result = await run(world, job =>
      job.step('a', async () => {
        const tag = await job.em.findOneOrFail(Tag, 1);
        await job.em.transactional(() => ((tag.amount += 10), fail())).catch(() => recover(job.em, tag));
        await increment(job.em);
      }),
    );

    expect(result).toMatchObject({ ...succeeded, written: ['tag 1,1'] });
  });

  test('a plain step commits a many-to-many change that a load has left only on the inverse side', async () => {
    const { gone } = await run(world, job =>
      job.step('a', async () => {
        const cart = await job.em.findOneOrFail(Cart, 1);
        await cart.tags.load();
        cart.tags.remove(await job.em.findOneOrFail(Tag, 2, { populate: ['carts'] }));
        await job.em.populate(await job.em.findOneOrFail(Cart, 2, { populate: ['tags'] }), [
          'customer',
          'coupon',
          'lines',
          'tags',
        ]);
      }),
    );

    expect(gone).toEqual(['cart_tags 1,2']);
  });

  test('loading a many-to-many relation that has unflushed changes warns', async () => {
    await run(world, job =>
      job.transactionalStep('a', async em => {
        (await em.findOneOrFail(Cart, 1, { populate: ['tags'] })).tags.remove(tag => tag.id === 2);
        await em.findOne(Cart, 2, { populate: ['tags'] });
      }),
    );

    expect(world.log.of('unflushed_work')).toMatchObject([{ step: 'a', collection: expect.any(String) }]);
  });
});
