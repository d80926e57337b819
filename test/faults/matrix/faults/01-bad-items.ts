import type { Fault } from '../contracts.ts';
import { badItems, manyCallbacks, moreThanCapacity } from '../harness/bad-items.ts';
import { lease } from '../harness/cell.ts';
import { expectAlarm, expectLogged } from '../harness/invariants.ts';

export const faults: Fault[] = [
  badItems('one item throws', 'throws', () => 1),
  badItems('one item hangs', 'hangs', () => 1),
  { ...badItems('one item kills the process', 'kills', () => 1), mayInterrupt: true },
  badItems('one item is oversized', 'oversized', () => 1),
  badItems('one item is rejected by the receiver', 'rejected', () => 1),
  badItems('a few items were edited by SQL', 'edited', () => 4),
  badItems('many items throw', 'throws', manyCallbacks),
  badItems('many items hang', 'hangs', manyCallbacks),
  { ...badItems('many items kill the process', 'kills, not repeatable', manyCallbacks), mayInterrupt: true },
  badItems('many items are rejected by the receiver', 'rejected', moreThanCapacity),
  badItems('many items were edited by SQL', 'edited', moreThanCapacity),
  {
    name: 'many items hang without a timeout',
    flaw: 'hangs without a timeout',
    run: async cell => {
      await cell.add(manyCallbacks(cell), 'hangs without a timeout');
      await cell.addBacklog();
      const worker = await cell.spawn();

      // These look like slow callbacks, so they may hold up the others. But they must be reported to the operator.
      await expectLogged(cell, cell.role.flaws['hangs without a timeout']!, 30 * lease);
      await expectAlarm(cell);
      worker.send({ type: 'end hangs' });
    },
  },
];
