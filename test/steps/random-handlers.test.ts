import { expect, test } from '@jest/globals';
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
  },
  {},
  shopSchemas,
);
