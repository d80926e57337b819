import type { Fault, Flaw } from '../contracts.ts';
import { lease, type Cell } from './cell.ts';
import { check, expectAlarm, expectLogged, expectProgress } from './invariants.ts';

/** Ten attempts with the default backoff, or ten crashes with a lease and a maintenance turn each. In seconds. */
const allAttempts = 1500;

/**
 * Bad items are ahead of good ones. The good ones finish; the bad ones end, or are reported until they are repaired.
 */
export function badItems(name: string, flaw: Flaw, count: (cell: Cell) => number): Fault {
  const run = async (cell: Cell) => {
    cell.isSupervised = flaw.startsWith('kills');
    if (cell.role.itemsAhead) await cell.add(cell.role.itemsAhead);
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

export function moreThanCapacity({ role }: Cell): number {
  return role.capacity + 2;
}

export function manyCallbacks({ role }: Cell): number {
  return (role.concurrency ?? role.capacity) + 2;
}
