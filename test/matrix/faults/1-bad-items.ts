import type { Fault, Flaw } from '../contracts.ts';
import { lease, type Cell } from '../harness/cell.ts';
import { check, expectAlarm, expectLogged, expectProgress } from '../harness/invariants.ts';

/** Ten attempts with the default backoff, or ten crashes with a lease and a maintenance turn each. In seconds. */
const allAttempts = 1500;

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

/**
 * Bad items are ahead of good ones. The good ones finish; the bad ones end, or are reported until they are repaired.
 */
function badItems(name: string, flaw: Flaw, count: (cell: Cell) => number): Fault {
  const run = async (cell: Cell) => {
    cell.isSupervised = flaw.startsWith('kills');
    const bad = await cell.add(count(cell), flaw);
    const good = await cell.addBacklog();
    await cell.spawn();

    await expectProgress(cell, good, cell.isSupervised ? allAttempts : 0);
    const cause = cell.role.flaws[flaw];
    if (cause) await expectLogged(cell, cause, allAttempts);

    const isLasting = (cell.role.lastingFlaws ?? ['rejected', 'edited']).includes(flaw);
    await (isLasting ? repair(cell, bad) : expectProgress(cell, bad, allAttempts));
    // A callback that was given up may still return, and must then change nothing.
    const givenUp = await cell.itemsIn('failed');
    cell.running.forEach(worker => worker.send({ type: 'end hangs' }));
    await cell.pass(5);
    check(
      'Safety',
      (await cell.itemsIn('done')).filter(id => givenUp.includes(id)).map(id => `${id} came back`),
    );
  };

  return { name, flaw, run };
}

async function repair(cell: Cell, bad: readonly string[]): Promise<void> {
  const isStuck = (await cell.itemsIn('pending')).some(id => bad.includes(id));
  // An item whose callback fails is not stuck: it is retried, and ends as a dead letter.
  if (isStuck && !cell.starts.some(({ id }) => bad.includes(id))) {
    await cell.pass(2 * lease);
    await expectAlarm(cell, 0);
  }

  await cell.endRefusal();
  await cell.role.repair?.(cell, bad);
}

function moreThanCapacity({ role }: Cell): number {
  return role.capacity + 2;
}

function manyCallbacks({ role }: Cell): number {
  return (role.concurrency ?? role.capacity) + 2;
}
