import type { Fault, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { check, expectLogged, expectProgress } from '../harness/invariants.ts';

/** About how long a consumer's backlog takes at most, which is far longer than a live message may wait. */
const drainSeconds = 600;

export const faults: Fault[] = [
  {
    name: 'a backlog beside live traffic',
    exemption,
    run: cell => (isRelay(cell.role) ? behindFailingMessage(cell) : besideBusyConsumer(cell)),
  },
];

function exemption(role: Role): string | null {
  if (role.broker === undefined) return `the ${role.name} talks to no broker`;
  if (isRelay(role)) return 'rejected' in role.flaws ? null : 'its transport refuses no message, so no key is blocked';

  return /^consumer of (?!.*with batches)/.test(role.name) ? null : 'the role of a single consumer covers it';
}

function isRelay({ name }: Role): boolean {
  return name.startsWith('relay');
}

/** More than a batch waits behind one message of its key that the broker refuses. */
async function behindFailingMessage(cell: Cell): Promise<void> {
  const failing = await cell.add(1, 'rejected', { key: 'busy' });
  const backlog = await cell.add(cell.role.capacity + 5, null, { key: 'busy' });
  await cell.spawn();
  await expectLogged(cell, cell.role.flaws.rejected!, 2 * cell.role.latency);

  await expectLiveTrafficToPass(cell, backlog);
  await cell.role.repair!(cell, failing);
}

async function besideBusyConsumer(cell: Cell): Promise<void> {
  const backlog = await (cell.role.broker!.name === 'Kafka' ? fillPartitions(cell) : fillKey(cell));
  await cell.spawn();
  await cell.until('Progress: no callback starts', cell.role.latency, () => cell.starts.length > 0, 1);
  await cell.pass(10);

  // Kafka's partitions take turns by timers that must keep step with the client's real fetches.
  const speedUp = cell.receiver!.pace?.slowDown();
  await expectLiveTrafficToPass(cell, backlog);
  await speedUp?.();
  await expectProgress(cell, backlog, drainSeconds);
}

/** Two partitions get 20 MB each, which is many fetches of 1 MiB. Without keys, they keep every callback busy. */
async function fillPartitions(cell: Cell): Promise<string[]> {
  const ids: string[] = [];

  // The broker accepts at most 1 MiB at once.
  for (let turn = 0; ids.length < 1000; turn++) {
    ids.push(...(await cell.add(10, null, { key: null, partition: turn % 2, padding: 40_000 })));
  }
  return ids;
}

/** A queue has no partitions. One key's messages run one at a time, and are several times what is fetched ahead. */
function fillKey(cell: Cell): Promise<string[]> {
  return cell.add(5 * cell.role.capacity, null, { key: 'busy' });
}

/** Progress: a message with another key, and one without a key, finish while most of the backlog still waits. */
async function expectLiveTrafficToPass(cell: Cell, backlog: readonly string[]): Promise<void> {
  const live = [
    ...(await cell.add(1, null, { key: 'live', partition: 2 })),
    ...(await cell.add(1, null, { key: null, partition: 3 })),
  ];
  const pendingOf = async (ids: readonly string[]) => (await cell.itemsIn('pending')).filter(id => ids.includes(id));

  const isDone = async () => (await pendingOf(live)).length === 0;
  await cell.until('Progress: live messages wait for the backlog', cell.role.latency, isDone);
  const left = (await pendingOf(backlog)).length;
  check('Progress', left > backlog.length / 2 ? [] : [`only ${left} of ${backlog.length} were left in the backlog`]);
}
