import { beforeEach, describe, expect, test } from '@jest/globals';
import { EntitySchema, raw } from '@mikro-orm/core';
import { latch } from '../../../executor/support/latch.ts';
import { mikroOrmMajor } from '../../../support/orm.ts';
import { errorOf, fail, given, hour, ignore, type Flow } from '../flow.ts';
import { Cart, Line, NoticeCopy, Remark, resetShop, shopSchemas, Tag } from '../shop-model.ts';
import { forEachDatabase, type Em } from '../support.ts';

class Receipt {
  id!: number;
  line!: Line;
}

const receiptSchema = new EntitySchema<Receipt>({
  class: Receipt,
  properties: { id: { type: 'integer', primary: true }, line: { kind: 'm:1', entity: () => Line } },
});

forEachDatabase(
  world => {
    beforeEach(() => resetShop(world.orm.em.fork()));

    const load = (em: Em, id = 1) => em.findOneOrFail(Cart, id);
    const add = (amount: number) => async (em: Em) => void ((await load(em)).amount += amount);
    const amount = async (id = 1) => (await load(world.orm.em.fork(), id)).amount;
    const deposit = () => world.orm.em.fork().execute('update cart set amount = amount + 1000');
    const failOnce = (job: Flow) => job.step('c', () => (job.attempt === 1 ? fail() : null));
    const identityMapOf = (em: Em) => em.getUnitOfWork().getIdentityMap().values();

    async function run(handle: (job: Flow) => Promise<unknown>, state = 'succeeded'): Promise<void> {
      const handler = await given(world, handle);
      while ((await world.drain(handler)).nextDueAt !== null) world.clock.advance(hour);

      expect(await world.jobs.get('j')).toMatchObject({ state });
    }

    describe('the entity changes of a plain step', () => {
      test.each<[string, (job: Flow) => Promise<unknown>]>([
        ['retry', failOnce],
        ['sleep', job => job.sleep('nap', '1h')],
      ])('are written with its checkpoint, and survive a %s', async (_, interrupt) => {
        let runs = 0;
        await run(async job => {
          const [cart, line] = [await load(job.em), await job.em.findOne(Line, 2)];
          await job.step('a', () => void (runs++, cart.amount++, job.em.remove(line!)));
          await interrupt(job);
          await job.transactional(async () => {});
        });

        expect([runs, await amount(), await world.orm.em.fork().count(Line), world.log.troubles]).toEqual([
          1,
          1,
          2,
          [],
        ]);
      });

      test.each([false, true])('include an entity with a generated key (deferred: %p)', async isDeferred => {
        await run(async job => {
          if (isDeferred) (await load(job.em)).amount = 1;
          await job.step('a', () => void job.em.create(NoticeCopy, { amount: 7 }));
          if (isDeferred) await job.transactionalStep('b', async () => {});
          await failOnce(job);
        });

        expect([await world.orm.em.fork().count(NoticeCopy), world.log.troubles]).toEqual([1, []]);
      });

      test('wait for a parallel step, whose failure writes none and repeats both', async () => {
        await run(async job => {
          const [one, two] = [await load(job.em), await load(job.em, 2)];
          const changed = latch();
          const a = job.step('a', () => changed.opened.then(() => one.amount++));
          await job.step('b', async () => (two.amount++, changed.open(), await a, job.attempt === 1 && fail()));
        });

        expect([await amount(), await amount(2), world.log.troubles]).toEqual([1, 1, ['unflushed_work']]);
      });

      test("wait for the final transaction if they are mixed with the handler's", async () => {
        await run(async job => {
          const cart = await load(job.em);
          cart.amount += 10;
          await job.step('a', () => cart.amount++);
          await failOnce(job);
          await job.transactional(async () => {});
        });

        expect([await amount(), await world.history('j')]).toEqual([11, ['a done', 'c done']]);
      });

      test("are reported as lost if they are mixed with the handler's when the job sleeps", async () => {
        await errorOf(world, async job => {
          const cart = await load(job.em);
          cart.amount += 10;
          await job.step('a', () => cart.amount++);
          await job.sleep('nap', '1h');
        });

        expect(world.log.of('unflushed_work')[0]).toMatchObject({ steps: ['a'] });
      });

      test.each<[string, Partial<Line>]>([
        ['is incomplete', { id: 9, amount: 0 }],
        ['breaks a constraint', { id: 9, amount: 0, cart: 99 as never }],
      ])('wait for a later flush while an entity %s', async (_, fields) => {
        const error = await errorOf(world, async job => {
          let line: Line;
          await job.step('a', () => void (line = job.em.create(Line, fields as Line)));
          await job.transactionalStep('b', async em => void (line.cart = em.getReference(Cart, 1)));
        });

        expect([error, await world.orm.em.fork().count(Line, { id: 9 })]).toEqual([undefined, 1]);
        expect(await world.history('j')).toEqual(['a done', 'b done']);
      });

      test('are written although it has created and removed an entity', async () => {
        await run(job =>
          job.step('a', async () => {
            const cart = await job.em.findOneOrFail(Cart, 1, { populate: ['lines'] });
            cart.lines.remove(job.em.create(Line, { id: 9, amount: 0, cart }));
            cart.amount++;
          }),
        );

        expect([await amount(), await world.orm.em.fork().count(Line), world.log.troubles]).toEqual([1, 3, []]);
      });

      test('are not written if its own transaction has rolled them back', async () => {
        await run(async job => {
          const cart = await load(job.em);
          await job.step('a', () => job.em.transactional(() => (cart.amount++, fail())).catch(ignore));
        });

        expect([await amount(), world.log.of('unflushed_work')[0]]).toMatchObject([0, { steps: ['a'] }]);
      });

      test.each([
        ['are reported if it throws, and the handler flushes them', false, 2, ['repeated_changes']],
        ['are not reported if it throws, and the handler discards them', true, 1, []],
      ])('%s', async (_, clears, written, troubles) => {
        await run(async job => {
          try {
            await job.step('a', () => add(1)(job.em).then(() => job.attempt === 1 && fail()));
          } finally {
            if (clears) job.em.clear();
            await job.em.flush();
          }
        });

        expect([await amount(), world.log.troubles]).toEqual([written, troubles]);
      });

      test('are not written again after its own flush of a `raw()` value', async () => {
        await run(job =>
          job.step('a', async () => {
            (await load(job.em)).shipping!.cents = raw('shipping_cents + 1');
            await job.em.flush();
          }),
        );

        expect((await load(world.orm.em.fork())).shipping!.cents).toBe(1);
      });
    });

    test("a plain step without changes is stored at once, and doesn't flush the handler's", async () => {
      await errorOf(world, job =>
        add(1)(job.em)
          .then(() => job.step('a', ignore))
          .then(() => fail()),
      );

      expect([await amount(), await world.history('j')]).toEqual([0, ['a done']]);
    });

    test('changes outside steps that a stored step has flushed are reported on the retry', async () => {
      await run(async job => {
        await add(1)(job.em);
        await job.transactionalStep('a', async () => {});
        await failOnce(job);
      });

      expect(world.log.of('repeated_changes')).toMatchObject([{ step: 'a' }]);
    });

    describe("a step keeps another writer's change to a row", () => {
      test.each<[string, (job: Flow) => Promise<unknown>]>([
        ['a transactional step', job => job.transactionalStep('a', add(1))],
        ['a plain step', job => job.step('a', () => add(1)(job.em))],
        [
          "a step, into a reference of the handler's",
          job => job.em.findOne(Line, 1).then(() => job.transactionalStep('a', add(1))),
        ],
        ['a page and by the handler', job => load(job.em).then(() => job.iterate('a', 0, add(1)))],
      ])('that was loaded by %s', async (_, first) => {
        await run(job =>
          first(job)
            .then(deposit)
            .then(() => job.transactionalStep('b', add(1))),
        );

        expect(await amount()).toBe(1002);
      });
    });

    test("a collection that a step has loaded into the handler's entity is read again, in its order", async () => {
      let ids: number[] = [];
      await run(async job => {
        const cart = await load(job.em);
        await job.step('a', async () => void (await cart.lines.init({ orderBy: { id: 'desc' } })));
        await world.orm.em.fork().nativeUpdate(Line, 2, { cart: 1 });
        ids = await job.step('b', async () => (await cart.lines.loadItems()).map(({ id }) => id));
      });

      expect([ids, world.log.troubles]).toEqual([[3, 1, 2], []]);
    });

    test('a collection that a step has loaded with a condition keeps its items, and is reported', async () => {
      let ids: unknown[] = [];
      await run(async job => {
        const line = await job.em.findOneOrFail(Line, 1);
        job.em.create(Tag, { id: 9, amount: 0 });
        await job.step('a', async () => {
          await job.em
            .qb(Cart, 'c')
            .select('*')
            .joinAndSelect('c.lines', 'l')
            .where({ 'l.id': 1 } as never)
            .getResult();
        });
        ids = await job.step('b', () => line.cart.lines.getIdentifiers());
      });

      expect(ids).toEqual([1]);
      expect(world.log.of('outdated_entity')).toMatchObject([
        { id: 'j', attempt: 1, step: 'a', entity: 'Cart', collection: 'lines' },
      ]);
    });

    describe.each<[string, (em: Em) => Promise<unknown>]>([
      ['select-in', em => em.findOne(Cart, 2, { populate: ['tags'], strategy: 'select-in' })],
      ['joined', em => em.findOne(Cart, 2, { populate: ['tags'], strategy: 'joined' })],
      ['query builder', em => em.qb(Cart, 'c').select('*').joinAndSelect('c.tags', 't').where({ id: 2 }).getResult()],
    ])('a %s load of a many-to-many relation', (_, loadOther) => {
      async function retag(em: Em, flushes: boolean): Promise<undefined> {
        const cart = await em.findOneOrFail(Cart, 1, { populate: ['tags'] });
        cart.tags.remove(tag => tag.id === 2);
        if (flushes) await em.flush();
        await loadOther(em);
      }

      const storedTags = async () => (await load(world.orm.em.fork())).tags.loadCount();

      // The reason for the warning. If this fails, MikroORM has fixed it.
      test('drops an unflushed change without the library too', async () => {
        await world.orm.em.fork().transactional(em => retag(em, false));

        expect(await storedTags()).toBe(2);
      });

      test.each<[string, (job: Flow, work: (em: Em) => Promise<undefined>) => Promise<unknown>]>([
        ['a plain step', (job, work) => job.step('a', () => work(job.em))],
        ['a transactional step', (job, work) => job.transactionalStep('a', work)],
        ['the final transaction', (job, work) => job.transactional(work)],
      ])('is reported beside an unflushed change in %s', async (_, unit) => {
        await run(job => unit(job, em => retag(em, false)));

        expect(world.log.of('unflushed_work')).toMatchObject([{ entity: 'Cart', collection: 'tags' }]);
      });

      test('is reported between steps', async () => {
        await run(job => retag(job.em, false).then(() => job.transactional(async () => {})));

        expect(world.log.of('unflushed_work')).toMatchObject([{ entity: 'Cart', collection: 'tags' }]);
      });

      test('is not reported after a flush', async () => {
        await run(job => job.transactionalStep('a', em => retag(em, true)));

        expect([await storedTags(), world.log.troubles]).toEqual([1, []]);
      });
    });

    describe.each<[string, (job: Flow, work: (em: Em) => Promise<undefined>) => Promise<unknown>]>([
      ['a plain step', (job, work) => job.step('a', () => work(job.em))],
      ['a transactional step', (job, work) => job.transactionalStep('a', work)],
      ['a page', (job, work) => job.iterate('pages', 0, work)],
      ['the final transaction', (job, work) => job.transactional(work)],
    ])('what a hook persists in %s', (where, unit) => {
      const remark = async (em: Em) => void em.create(Remark, { id: 9, amount: 0, cart: 1 });
      const rolledBack = (em: Em) => remark(em).then(() => em.flush().then(() => fail()));

      test.each<[string, (em: Em) => Promise<unknown>, number, string[]]>([
        ['is written by the last flush', remark, 1, []],
        ['is reported if an earlier flush drops it', em => remark(em).then(() => em.flush()), 0, ['unflushed_work']],
        ['is reported if a nested transaction drops it', em => em.transactional(remark), 0, ['unflushed_work']],
        [
          'is not reported if its nested transaction rolls back',
          em => em.transactional(rolledBack).catch(ignore),
          0,
          [],
        ],
      ])('%s', async (_, work, count, troubles) => {
        await run(job => unit(job, async em => void (await work(em))));

        expect([await world.orm.em.fork().count(NoticeCopy), world.log.troubles]).toEqual([count, troubles]);
      });

      // MikroORM 6 marks the collection as clean, so a plain step doesn't flush again.
      const isDropped = mikroOrmMajor === 6 && where === 'a plain step';
      const flushAndRemove = (em: Em, cart: Cart) => em.flush().then(() => cart.lines.remove(({ id }) => id === 11));

      test.each<[string, (em: Em, cart: Cart) => unknown, number, string[]]>([
        ['is written by the last flush', () => {}, 4, []],
        [
          'is written or reported after a flush',
          em => em.flush(),
          isDropped ? 3 : 4,
          isDropped ? ['unflushed_work'] : [],
        ],
        ['is not reported once it is removed', flushAndRemove, 3, []],
      ])('if it is only added to a collection, it %s', async (_, finish, count, troubles) => {
        await run(job =>
          unit(job, async em => {
            const cart = await em.findOneOrFail(Cart, 1, { populate: ['lines'] });
            const add = (id: number) => cart.lines.add(Object.assign(new Line(), { id }));
            const afterCreate = ({ entity }: { entity: Line }) => void (entity.id === 10 && add(11));
            em.getEventManager().registerSubscriber({ afterCreate } as object);
            add(10);
            await finish(em, cart);
          }),
        );

        expect([await world.orm.em.fork().count(Line, { cart: 1 }), world.log.troubles]).toEqual([count, troubles]);
      });
    });

    test.each<[string, (em: Em, line: Line) => unknown, number, string[]]>([
      ['is written without its optional reference', (em, line) => em.create(NoticeCopy, { amount: 0, line }), 2, []],
      ['is reported if it requires the reference', (em, line) => em.create(Receipt, { line }), 0, ['unflushed_work']],
    ])(
      "a hook's entity doesn't bring back the deleted one that it refers to, and %s",
      async (_, create, count, troubles) => {
        const afterDelete = ({ em, entity }: { em: Em; entity: Line }) => void create(em, entity);

        await run(job =>
          job.transactional(async em => {
            em.getEventManager().registerSubscriber({ afterDelete } as object);
            em.remove(await em.find(Line, { cart: 1 }));
          }),
        );

        const em = world.orm.em.fork();
        const counts = [await em.count(Line), await em.count(NoticeCopy, { line: null })];
        expect([counts, world.log.troubles]).toEqual([[1, count], troubles]);
      },
    );

    test('a loop of steps leaves nothing in the identity map or in an unloaded collection', async () => {
      const sizes = new Set<number>();
      await run(async job => {
        const cart = await load(job.em);
        for (let id = 10; id < 15; id++) {
          await job.transactionalStep(
            `a:${id}`,
            async em => void cart.lines.add(em.create(Line, { id, amount: 0, cart })),
          );
          sizes.add(identityMapOf(job.em).length + cart.lines.getItems(false).length);
        }
      });

      expect([sizes.size, await world.orm.em.fork().count(Line)]).toEqual([1, 8]);
    });

    describe("an earlier step's entity", () => {
      async function held(job: Flow): Promise<Cart> {
        let cart: Cart | undefined;
        await job.transactionalStep('a:held', async em => void (cart = await load(em)));
        return cart!;
      }

      test.each<[string, (job: Flow, change: () => Promise<void>) => Promise<unknown>]>([
        ['a transactional step', (job, change) => job.transactionalStep('b', change)],
        ['a plain step', (job, change) => job.step('b', change)],
        ['the final transaction', (job, change) => job.transactional(change)],
        ['a flush', (job, change) => change().then(() => job.em.flush())],
      ])('is written by %s, on top of what the steps in between wrote', async (_, write) => {
        await run(async job => {
          const cart = await held(job);
          await job.transactionalStep('c', add(10));
          await write(job, async () => void cart.amount++);
        });

        expect([await amount(), world.log.troubles]).toEqual([11, []]);
      });

      test("doesn't overwrite a change to a second instance of its row", async () => {
        const error = await errorOf(world, async job => {
          const cart = await held(job);
          await job.transactionalStep('b', em => add(10)(em).then(() => cart.amount++));
        });

        expect([error, await amount()]).toMatchObject([{ message: expect.stringContaining('`Cart.amount`') }, 0]);
      });

      test.each([
        ['is reported if a query misses its change', false, 0, ['outdated_entity']],
        ['shows its change to a query after a flush', true, 1, []],
      ])('%s', async (_, flushes, expected, troubles) => {
        let read;
        await run(async job => {
          const cart = await held(job);
          await job.transactionalStep('b', async em => {
            cart.amount++;
            if (flushes) await em.flush();
            read = (await load(em)).amount;
          });
        });

        expect([read, await amount(), world.log.troubles]).toEqual([expected, 1, troubles]);
      });

      test('has the foreign keys and new items that later steps wrote', async () => {
        let lines = 0;
        await run(async job => {
          await job.step('a:first', async () => void (await load(job.em)));
          const cart = await held(job);
          const { customer } = cart;
          await job.step('a:lines', async () => void (await cart.lines.load()));
          await job.transactionalStep('b', async em => {
            em.assign(await load(em), { customer: 2 });
            em.create(Line, { id: 9, amount: 0, cart: 1 });
          });
          await job.transactional(async () => void ((lines = cart.lines.length), (cart.customer = customer)));
        });

        expect([lines, (await load(world.orm.em.fork())).customer!.id]).toEqual([3, 1]);
      });

      test('is reported if its change is never flushed', async () => {
        await run(async job => (await held(job)).amount++);

        expect(world.log.troubles).toEqual(['unflushed_work']);
      });

      test('is written after a long loop', async () => {
        await run(async job => {
          await job.step('a:first', ignore);
          const cart = await held(job);
          await job.transactionalStep('a:many', async em => {
            for (let id = 10; id < 510; id++) em.create(Tag, { id, amount: 0 });
          });
          await job.transactionalStep('b', async () => cart.amount++);
        });

        expect(await amount()).toBe(1);
      });
    });

    test('a change to an entity of a long past page fails the job', async () => {
      let cart: Cart;
      const page = async (em: Em, cursor: number) => {
        if (cursor === 1) cart = await load(em);
        if (cursor === 20) cart.amount++;
        await em.findOne(Tag, 1);
        return cursor < 21 ? cursor + 1 : null;
      };

      await run(job => job.iterate('pages', 0, page), 'failed');

      expect((await world.jobs.get('j'))!.lastError).toContain('A change to a Cart was not written');
    });

    describe.each<[string, (job: Flow, work: (em: Em) => Promise<undefined>) => Promise<unknown>]>([
      ['a transactional step', (job, work) => job.transactionalStep('a', work)],
      ['a page', (job, work) => job.iterate('pages', 0, work)],
      ['the final transaction', (job, work) => job.transactional(work)],
    ])('%s', (_, transact) => {
      test('flushes once', async () => {
        let flushes = 0;
        await run(job =>
          transact(job, em => (em.getEventManager().registerSubscriber({ onFlush: () => void flushes++ }), add(1)(em))),
        );

        expect([flushes, await amount()]).toEqual([1, 1]);
      });

      test('writes what an `afterUpdate` hook assigns', async () => {
        const subscriber = { afterUpdate: ({ entity }: { entity: Cart }) => void (entity.amount = 7) };
        await run(job => transact(job, em => (em.getEventManager().registerSubscriber(subscriber), add(1)(em))));

        expect(await amount()).toBe(7);
      });
    });
  },
  {},
  [...shopSchemas, receiptSchema],
);
