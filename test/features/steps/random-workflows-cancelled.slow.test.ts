import { expect, test } from '@jest/globals';
import { CancelChecker } from './random-workflow-cancels.ts';
import { forEachStore, inMemory } from './support.ts';

const callbacks = ['step', 'transactionalStep', 'page', 'transactional', 'a branch'];
const steps = [...callbacks, 'sleep', 'waitForSignal', 'waitForBatch'];
const roles = ['the root', 'a member', "a member's member"];

const situations = [
  ...steps.flatMap(step => ['before', 'after', 'while suspended in'].map(when => `a cancel ${when} ${step}`)),
  ...callbacks.map(step => `a cancel inside ${step}`),
  ...['cancel', 'cancelWorkflow'].flatMap(method => {
    return roles.flatMap(role => ['queued', 'running'].map(state => `${method}() while ${role} is ${state}`));
  }),
  ...['step', 'transactionalStep', 'page'].map(kind => `an open ${kind} that has changed an entity`),
  ...['step', 'transactionalStep', 'iterate'].map(kind => `an open ${kind} that runs again`),
  ...['was aborted', 'has read the signal', 'is in a branch', "is a member's"].map(each => `an open step that ${each}`),
  'a cancel job of the root that has waited',
  'a cancel job of a member that has waited',
];

forEachStore(world => {
  test('the cancel job of a generated workflow finds every effect, wherever the cancel comes', async () => {
    const checker = new CancelChecker(world);
    const wanted = [...situations, ...(world.driver === null ? [] : ['an open step that has failed to commit'])];

    for (let seed = 0; seed < 80; seed++) await checker.check(seed, false);

    expect(wanted.filter(each => !(each in checker.counts))).toEqual([]);
  }, 180_000);
});

inMemory(world => {
  test.each([3, 4, 7])(
    'a generated workflow is cancelled at each of its points by both methods (seed %i)',
    async seed => {
      const checker = new CancelChecker(world);

      await checker.check(seed, true);

      expect(checker.counts['a cancel job of the root that has waited']).toBeGreaterThan(0);
    },
  );
});
