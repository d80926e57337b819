import type { Fault } from '../contracts.ts';
import { badItems, manyCallbacks } from '../harness/bad-items.ts';

/** Unless these jobs fail, they never end, and there are enough of them to hold every slot. */
export const faults: Fault[] = [
  { ...badItems('many step values cannot be stored', 'unstorable step', manyCallbacks), encoding: 'LATIN1' },
  badItems('many iterations have a cursor cycle', 'cursor cycle', manyCallbacks),
];
