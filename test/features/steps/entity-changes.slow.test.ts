import { beforeEach, describe, expect, test } from '@jest/globals';
import { EntitySchema, raw } from '@mikro-orm/core';
import { mikroOrmMajor } from '../../support/orm.ts';
import { fail, given, hour, ignore, type Flow } from './flow.ts';
import { Cart, Line, NoticeCopy, Remark, resetShop, shopSchemas } from './shop-model.ts';
import { forEachDatabase, type Em } from './support.ts';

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

    /** The state of a job for which these warnings are logged: a dropped entity fails it. */

    async function run(handle: (job: Flow) => Promise<unknown>, state = 'succeeded'): Promise<void> {
      const handler = await given(world, handle);
      while ((await world.drain(handler)).nextDueAt !== null) world.clock.advance(hour);

      expect(await world.jobs.get('j')).toMatchObject({ state });
    }

    describe('the entity changes of a plain step', () => {
      test('include an entity with a generated key', async () => {
        await run(async job => {
          await job.step('a', () => void job.em.create(NoticeCopy, { amount: 7 }));
          await failOnce(job);
        });

        expect([await world.orm.em.fork().count(NoticeCopy), world.log.troubles]).toEqual([1, []]);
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

      test('are not written if it throws, even by a later flush', async () => {
        await run(async job => {
          try {
            await job.step('a', () => add(1)(job.em).then(() => job.attempt === 1 && fail()));
          } finally {
            await job.em.flush();
          }
        });

        expect([await amount(), world.log.troubles]).toEqual([1, []]);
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

    describe("a step keeps another writer's change to a row", () => {
      test.each<[string, (job: Flow) => Promise<unknown>]>([
        ['a transactional step', job => job.transactionalStep('a', add(1))],
        ['a plain step', job => job.step('a', () => add(1)(job.em))],
      ])('that was loaded by %s', async (_, first) => {
        await run(job =>
          first(job)
            .then(deposit)
            .then(() => job.transactionalStep('b', add(1))),
        );

        expect(await amount()).toBe(1002);
      });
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

      test.each<[string, (em: Em) => Promise<unknown>, number, string]>([
        ['is written by the last flush', remark, 1, 'succeeded'],
        ['is refused if an earlier flush drops it', em => remark(em).then(() => em.flush()), 0, 'failed'],
        ['is refused if a nested transaction drops it', em => em.transactional(remark), 0, 'failed'],
        [
          'is not reported if its nested transaction rolls back',
          em => em.transactional(rolledBack).catch(ignore),
          0,
          'succeeded',
        ],
      ])('%s', async (_, work, count, state) => {
        await run(job => unit(job, async em => void (await work(em))), state);

        expect([await world.orm.em.fork().count(NoticeCopy), world.log.troubles]).toEqual([count, []]);
      });

      // MikroORM 6 marks the collection as clean, so a plain step doesn't flush again.
      const isDropped = mikroOrmMajor === 6 && where === 'a plain step';
      const flushAndRemove = (em: Em, cart: Cart) => em.flush().then(() => cart.lines.remove(({ id }) => id === 11));

      test('may be removed again if it comes from a constructor', async () => {
        await run(job =>
          unit(job, async em => {
            const cart = await em.findOneOrFail(Cart, 1, { populate: ['lines'] });
            const add = (id: number) => cart.lines.add(Object.assign(new Line(), { id }));
            const afterCreate = ({ entity }: { entity: Line }) => void (entity.id === 10 && add(11));
            em.getEventManager().registerSubscriber({ afterCreate } as object);
            add(10);
            await flushAndRemove(em, cart);
            cart.amount++;
          }),
        );

        expect([await world.orm.em.fork().count(Line, { cart: 1 }), await amount()]).toEqual([3, 1]);
      });

      test.each<[string, (em: Em, cart: Cart) => unknown, number, string]>([
        ['is written by the last flush', () => {}, 4, 'succeeded'],
        [
          'is written or refused after a flush',
          em => em.flush(),
          isDropped ? 3 : 4,
          isDropped ? 'failed' : 'succeeded',
        ],
        ['is not reported once it is removed', flushAndRemove, 3, 'succeeded'],
      ])('if it is only added to a collection, it %s', async (_, finish, count, state) => {
        await run(
          job =>
            unit(job, async em => {
              const cart = await em.findOneOrFail(Cart, 1, { populate: ['lines'] });
              const add = (id: number) => cart.lines.add(em.create(Line, { id } as Line, { persist: false }));
              const afterCreate = ({ entity }: { entity: Line }) => void (entity.id === 10 && add(11));
              em.getEventManager().registerSubscriber({ afterCreate } as object);
              add(10);
              await finish(em, cart);
            }),
          state,
        );

        expect([await world.orm.em.fork().count(Line, { cart: 1 }), world.log.troubles]).toEqual([count, []]);
      });
    });

    test.each<[string, (em: Em, line: Line) => unknown, number, string]>([
      [
        'is written without its optional reference',
        (em, line) => em.create(NoticeCopy, { amount: 0, line }),
        2,
        'succeeded',
      ],
      ['is refused if it requires the reference', (em, line) => em.create(Receipt, { line }), 0, 'failed'],
    ])(
      "a hook's entity doesn't bring back the deleted one that it refers to, and %s",
      async (_, create, count, state) => {
        const afterDelete = ({ em, entity }: { em: Em; entity: Line }) => void create(em, entity);

        await run(
          job =>
            job.transactional(async em => {
              em.getEventManager().registerSubscriber({ afterDelete } as object);
              em.remove(await em.find(Line, { cart: 1 }));
            }),
          state,
        );

        const em = world.orm.em.fork();
        const counts = [await em.count(Line), await em.count(NoticeCopy, { line: null })];
        expect([counts, world.log.troubles]).toEqual([[state === 'failed' ? 3 : 1, count], []]);
      },
    );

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
