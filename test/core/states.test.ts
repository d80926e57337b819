import { expect, test } from '@jest/globals';
import { activeStates, attemptStates, finishedStates, isFinished, jobStates } from '../../src/core/job/states.ts';

test('a job is active or finished, never both, never neither', () => {
  expect([...activeStates, ...finishedStates]).toEqual([...jobStates]);
  expect(jobStates.filter(isFinished)).toEqual([...finishedStates]);
});

test('an attempt ends in a finished job state, or as snoozed', () => {
  const ends = attemptStates.filter(state => state !== 'running' && state !== 'snoozed');

  expect(ends).toEqual([...finishedStates]);
});
