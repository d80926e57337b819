import { expect, test } from '@jest/globals';
import { WorkflowChecker } from './random-workflows.ts';
import { forEachDatabase } from './support.ts';
import { workflowSchemas, workflowSubscribers } from './workflow-model.ts';

/** `npm test -- --suite programs` runs more. */
const seeds: Array<[feature: string, seed: number]> = [
  ['with a soft delete', 1],
  ['with a retried step', 28],
  ['with a compensation', 10],
  ['with a refused misuse', 63],
  ['with a refused misuse', 118],
  ['with parallel branches', 93],
];

forEachDatabase(
  world => {
    test.each(seeds)(
      "a generated workflow %s (seed %i) leaves plain MikroORM's rows however it is interrupted",
      async (feature, seed) => {
        const checker = new WorkflowChecker(world.orm);

        expect(await checker.check(seed, false)).toBe('same');
        expect(checker.counts).toHaveProperty([feature]);
      },
    );

    test("a generated workflow is refused in every run if MikroORM drops a hook's entity", async () => {
      expect(await new WorkflowChecker(world.orm).check(58, false)).toMatch(/^refused/);
    });
  },
  { subscribers: workflowSubscribers },
  workflowSchemas,
);
