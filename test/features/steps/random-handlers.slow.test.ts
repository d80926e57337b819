import { expect, test } from '@jest/globals';
import { mikroOrmMajor } from '../../support/orm.ts';
import { HandlerChecker } from './random-handlers.ts';
import { shopSchemas } from './shop-model.ts';
import { forEachDatabase } from './support.ts';

/** `npm test -- --suite programs` runs more. */
const seeds = [0, 1, 2, 3, 46, 49, 50, 99];

forEachDatabase(
  world => {
    test.each(seeds)('the generated handler %i leaves the same rows however it is interrupted', async seed => {
      expect(await new HandlerChecker(world.orm).check(seed, true)).toBe('same');
    });

    test.each([
      ['a many-to-many change', 20772, 'reported'],
      // MikroORM 6 writes the same rows in both runs.
      ["a hook's entity", 20946, mikroOrmMajor === 7 ? 'reported' : 'same'],
    ])('a handler is reported if MikroORM drops %s in one run only', async (_, seed, result) => {
      expect(await new HandlerChecker(world.orm).check(seed, false)).toBe(result);
    });
  },
  {},
  shopSchemas,
);
