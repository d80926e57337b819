import { expect, test } from '@jest/globals';
import { WorkflowChecker } from './random-workflows.ts';
import { forEachDatabase } from './support.ts';
import { workflowSchemas, workflowSubscribers } from './workflow-model.ts';

/** `npm test -- --suite programs` runs more. */
const seeds: Array<[features: string, seed: number]> = [
  ['with a retried step, with a signal during a wait, with a signal after a timeout', 19_246],
  ['with a signal before its start, with a cancel during a wait', 686],
  ['with parallel branches, with a soft delete, with a cancel in a step', 1077],
  ['with a compensation, with a cancel between steps', 29_438],
  ['with a refused misuse', 63],
  ['with a refused misuse', 118],
];

forEachDatabase(
  world => {
    test.each(seeds)(
      "a generated workflow %s (seed %i) leaves plain MikroORM's rows however it is interrupted",
      async (features, seed) => {
        const checker = new WorkflowChecker(world.orm);

        expect(await checker.check(seed, false)).toBe('same');
        expect(Object.keys(checker.counts)).toEqual(expect.arrayContaining(features.split(', ')));
      },
    );

    test("a generated workflow is refused in every run if MikroORM drops a hook's entity", async () => {
      expect(await new WorkflowChecker(world.orm).check(108, false)).toMatch(/^refused/);
    });
  },
  { subscribers: workflowSubscribers },
  workflowSchemas,
);
