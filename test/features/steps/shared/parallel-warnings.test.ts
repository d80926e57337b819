import { beforeEach, describe, expect, test } from '@jest/globals';
import { latch } from '../../../executor/support/latch.ts';
import { errorOf, fail, ignore, type Flow } from '../flow.ts';
import { Cart, Line, resetShop, shopSchemas, Tag } from '../shop-model.ts';
import { forEachDatabase, type Em } from '../support.ts';

const own = { maxAttempts: 1 };
const create = (em: Em) => void em.create(Tag, { id: 9, amount: 0 });
const update = async (em: Em) => void (await em.findOneOrFail(Line, 1)).amount++;

forEachDatabase(
  world => {
    beforeEach(() => resetShop(world.orm.em.fork()));

    /** Runs `first` in the step `a`, then `second` in `b`, and then `last` in `a`. */
    function interleave(job: Flow, [first, second, last]: Array<(em: Em) => unknown>, options?: typeof own) {
      const [began, ended] = [latch(), latch()];
      return Promise.all([
        job.step(
          'a',
          async () => void (await first!(job.em), began.open(), await ended.opened, await last?.(job.em)),
          options,
        ),
        job.step('b', async () => (await began.opened, await second!(job.em), ended.open())),
      ]);
    }

    describe('a step that ends with unflushed changes', () => {
      test('is reported if it is parallel and has `maxAttempts`, even if nothing fails', async () => {
        await errorOf(world, job => interleave(job, [create, ignore], own));

        expect(world.log.of('unflushed_work')).toMatchObject([{ steps: ['a'] }]);
        expect([await world.stateOf('j'), await world.orm.em.fork().count(Tag)]).toEqual(['succeeded', 3]);
      });

      test.each<[string, (job: Flow) => Promise<unknown>]>([
        ['has no `maxAttempts`', job => interleave(job, [create, ignore])],
        [
          'follows parallel steps',
          job => interleave(job, [ignore, ignore], own).then(() => job.step('c', () => create(job.em), own)),
        ],
      ])('is not reported if it %s', async (_, handler) => {
        expect([await errorOf(world, handler), world.log.troubles]).toEqual([undefined, []]);
      });
    });

    describe("a sibling's flush", () => {
      const flush = (em: Em) => em.flush();
      const throws = () => fail();

      test.each<[string, string, (em: Em) => unknown]>([
        ['update', 'Line', update],
        ['update of a former reference', 'Line', em => (em.getReference(Line, 1), update(em))],
        ['insert', 'Tag', create],
        ['removal', 'Line', async em => em.remove(await em.findOneOrFail(Line, 1))],
        [
          'many-to-many change',
          'Cart',
          async em => (await em.findOneOrFail(Cart, 2)).tags.add(em.getReference(Tag, 2)),
        ],
      ])('is reported if it has written the %s of a step that then fails', async (_, entity, change) => {
        await errorOf(world, job => interleave(job, [change, flush, throws]));

        expect(world.log.of('repeated_changes')).toMatchObject([{ step: 'a', entity }]);
      });

      test.each<[string, Array<(em: Em) => unknown>]>([
        ['succeeds', [update, flush]],
        ['has flushed its change itself', [em => update(em).then(() => flush(em)), flush, throws]],
        ['has only read', [em => em.findOne(Line, 2), em => update(em).then(() => flush(em)), throws]],
      ])('is not reported if the step %s', async (_, parts) => {
        await errorOf(world, job => interleave(job, parts));

        expect(world.log.of('repeated_changes')).toEqual([]);
      });

      // On SQLite, a transactional step begins after the earlier steps have ended.
      if (world.driver !== 'sqlite') {
        test("is reported if it is rolled back with a running step's insert", async () => {
          await errorOf(world, async job => {
            const [created, rolledBack] = [latch(), latch()];
            const a = job.step('a', () => (create(job.em), created.open(), rolledBack.opened));
            await created.opened;
            await job.transactionalStep('b', em => em.flush().then(throws)).catch(() => rolledBack.open());
            await a;
          });

          expect(world.log.of('unflushed_work')).toMatchObject([{ steps: ['a'] }]);
        });
      }
    });
  },
  {},
  shopSchemas,
);
