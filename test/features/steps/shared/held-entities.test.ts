import { beforeEach, describe, expect, test } from '@jest/globals';
import { Collection, EntitySchema } from '@mikro-orm/core';
import { errorOf, type Flow } from '../flow.ts';
import { Cart, Line, resetShop, shopSchemas, Tag } from '../shop-model.ts';
import { forEachDatabase, type Em } from '../support.ts';

class Report {
  id!: number;
  body!: string;
  totals!: { rows: number };
  tags = new Collection<Tag>(this);
}

class Review {
  id!: number;
  score!: number;
  version!: number;
  report!: Report;
}

const key = () => ({ type: 'integer', primary: true, autoincrement: false }) as const;
const schemas = [
  new EntitySchema<Report>({
    class: Report,
    properties: {
      id: key(),
      body: { type: 'string', lazy: true },
      totals: { type: 'json' },
      tags: { kind: 'm:n', entity: () => Tag, owner: true },
    },
  }),
  new EntitySchema<Review>({
    class: Review,
    properties: {
      id: key(),
      score: { type: 'integer' },
      version: { type: 'integer', version: true },
      report: { kind: 'm:1', entity: () => Report, deleteRule: 'cascade' },
    },
  }),
];

forEachDatabase(
  world => {
    const fork = () => world.orm.em.fork();
    const loadReport = (em: Em) => em.findOneOrFail(Report, 1, { populate: ['body'] });
    const loadReview = (em: Em) => em.findOneOrFail(Review, 1);
    const run = async (handle: (job: Flow) => Promise<unknown>) => expect(await errorOf(world, handle)).toBeUndefined();

    beforeEach(async () => {
      await resetShop(fork());
      await fork().nativeDelete(Report, 1);
      await fork().insert(Report, { id: 1, body: 'draft', totals: { rows: 0 } });
      await fork().insert(Review, { id: 1, score: 0, version: 1, report: 1 });
    });

    describe("the handler's entity", () => {
      test('gets the items that steps add to a collection in a variable', async () => {
        await run(async job => {
          const { tags } = await loadReport(job.em);
          const { lines } = await job.em.findOneOrFail(Cart, 2);
          for (const id of [1, 2]) {
            await job.transactionalStep(`b:${id}`, async () => lines.add(Object.assign(new Line(), { id: 10 + id })));
            await job.transactionalStep(`a:${id}`, async em => void tags.add(await em.findOneOrFail(Tag, id)));
          }
        });

        expect(await (await loadReport(fork())).tags.loadCount()).toBe(2);
        expect(await fork().count(Line, { cart: 2 })).toBe(3);
      });

      test('gets a change to a JSON value in a variable after an iteration', async () => {
        await run(async job => {
          const { totals } = await loadReport(job.em);
          await job.iterate('pages', 0, async () => null);
          await job.transactional(async () => void totals.rows++);
        });

        expect((await loadReport(fork())).totals).toEqual({ rows: 1 });
      });

      test('has the JSON value that a page wrote', async () => {
        await run(async job => {
          const report = await loadReport(job.em);
          await job.iterate('pages', 0, async em => void (await loadReport(em)).totals.rows++);
          await job.transactional(async () => void report.totals.rows++);
        });

        expect((await loadReport(fork())).totals).toEqual({ rows: 2 });
      });

      test("doesn't keep an outdated lazy property in a relation that a step has loaded", async () => {
        const append = async (em: Em) => void ((await loadReport(em)).body += '!');
        await run(async job => {
          await loadReview(job.em);
          await job.transactionalStep('a', append);
          await fork().nativeUpdate(Report, 1, { body: 'edited' });
          await job.transactionalStep('b', append);
        });

        expect((await loadReport(fork())).body).toBe('edited!');
      });
    });

    describe("an earlier step's entity", () => {
      async function held<T>(job: Flow, load: (em: Em) => Promise<T>): Promise<T> {
        let entity: T | undefined;
        await job.transactionalStep('a', async em => void (entity = await load(em)));
        return entity!;
      }

      test('can populate a lazy property', async () => {
        await run(async job => {
          const report = await held(job, em => em.findOneOrFail(Report, 1));
          await job.step('b', async () => {
            await job.em.populate(report, ['body']);
            expect(report.body).toBe('draft');
          });
        });
      });

      test('loses the items that a later step deletes', async () => {
        await run(async job => {
          const cart = await held(job, em => em.findOneOrFail(Cart, 1, { populate: ['lines'] }));
          await job.transactionalStep('b', async em => void em.remove(await em.findOneOrFail(Line, 1)));
          await job.transactional(async () => void (cart.amount = cart.lines.length));
        });

        expect([(await fork().findOneOrFail(Cart, 1)).amount, await fork().count(Line)]).toEqual([1, 2]);
      });

      test('leaves the collections of a later step that deletes it', async () => {
        await run(async job => {
          const line = await held(job, em => em.findOneOrFail(Line, 1));
          await job.transactionalStep('b', async em => {
            const cart = await em.findOneOrFail(Cart, 1, { populate: ['lines'] });
            await em.remove(line).flush();
            cart.amount = cart.lines.length;
          });
        });

        expect([(await fork().findOneOrFail(Cart, 1)).amount, await fork().count(Line)]).toEqual([1, 2]);
      });

      test.each([
        ['passes its optimistic lock after an update by a later step', 1, undefined],
        ['fails its optimistic lock after an update by another writer', 2, 'OptimisticLockError'],
      ])('%s', async (_, version, expected) => {
        const error = await errorOf(world, async job => {
          const review = await held(job, loadReview);
          await fork().execute('update review set version = ?', [version]);
          await job.transactionalStep('b', async em => (await loadReview(em)).score++);
          await job.transactionalStep('c', async () => review.score++);
        });

        expect((error as Error | undefined)?.name).toBe(expected);
      });
    });
  },
  {},
  [...shopSchemas, ...schemas],
);
