import { beforeEach, describe, expect, test } from '@jest/globals';
import { defineJob } from '../../../../src/index.ts';
import type { Flow } from '../flow.ts';
import { Cart, Line, resetShop, shopSchemas, Tag } from '../shop-model.ts';
import { forEachDatabase } from '../support.ts';

forEachDatabase(
  world => {
    beforeEach(() => resetShop(world.orm.em.fork()));

    describe.each(['legacy', 'shared'] as const)("with `entities: '%s'`", entities => {
      const isLegacy = entities === 'legacy';

      async function run<T>(handle: (job: Flow) => Promise<T>): Promise<T> {
        const definition = defineJob<null>()({ name: 'flow', steps: ['a', 'b'], entities });
        let result!: T;
        await world.jobs.submit(definition.create(null, { id: 'j' }));
        await world.drain(world.jobs.handler(definition, async job => void (result = await handle(job as never))));

        expect(await world.stateOf('j')).toBe('succeeded');
        return result;
      }

      test(`a later step gets ${isLegacy ? 'the same' : 'another'} instance of a row`, async () => {
        const isSame = await run(async job => {
          let tag: Tag | null;
          await job.transactionalStep('a', async em => void (tag = await em.findOne(Tag, 1)));
          return job.transactionalStep('b', async em => tag === (await em.findOne(Tag, 1)));
        });

        expect(isSame).toBe(isLegacy);
      });

      test(`a plain step ${isLegacy ? "doesn't flush" : 'flushes'}`, async () => {
        await run(job => job.step('a', async () => (await job.em.findOneOrFail(Tag, 1)).amount++));

        const { amount } = await world.orm.em.fork().findOneOrFail(Tag, 1);
        expect([amount, world.log.troubles]).toEqual(isLegacy ? [0, ['unflushed_work']] : [1, []]);
      });

      test(`a collection that a step has loaded is ${isLegacy ? 'not ' : ''}read again`, async () => {
        const lines = await run(async job => {
          const cart = await job.em.findOneOrFail(Cart, 1);
          await job.step('a', async () => void (await cart.lines.load()));
          await job.em.nativeDelete(Line, 1);
          return job.step('b', () => cart.lines.length);
        });

        expect(lines).toBe(isLegacy ? 2 : 1);
      });

      test(`the handler's entity is ${isLegacy ? 'not ' : ''}read again after an iteration`, async () => {
        const amount = await run(async job => {
          const tag = await job.em.findOneOrFail(Tag, 1);
          await job.iterate('a', 0, async em => void (await em.nativeUpdate(Tag, 1, { amount: 1 })));
          return job.step('b', () => tag.amount);
        });

        expect(amount).toBe(isLegacy ? 0 : 1);
      });
    });
  },
  {},
  shopSchemas,
);
