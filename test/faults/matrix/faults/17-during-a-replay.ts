import type { Fault, Outage } from '../contracts.ts';
import { accountCount, deadLetterCount, isDeadLetter, replayCount } from '../harness/accounts.ts';
import { lease, type Cell } from '../harness/cell.ts';
import { check, expectProgress, expectSign, stopLimit } from '../harness/invariants.ts';
import type { Worker } from '../harness/worker.ts';

/** The documented time from a request to the first ordered replay, and a second for the turns. */
const replayDelay = 15 + 1;
/** An announcement lasts a lease and 15 s. One poll finds it, and a later one deletes it. */
const announcementExpiry = lease + 15 + 2 * 5 + 1;

export const faults: Fault[] = [
  duringReplay('no fault', async () => {}),
  duringReplay('SIGKILL of the replaying replica', async cell => {
    const worker = await untilReplaying(cell);
    worker.send({ type: 'block after write' });
    await trafficUntil(cell, 'the next write', lease, () => worker.isBlocked);
    await worker.kill();

    await cell.spawn();
    await traffic(cell, lease + replayDelay);
    await expectSign(cell, 'takeover');
  }),
  duringReplay('SIGSTOP of the replaying replica', async cell => {
    await untilMidway(cell);
    const worker = await untilReplaying(cell);
    await worker.block();
    worker.freeze();

    await traffic(cell, 2 * lease);
    worker.resume(cell.now);
  }),
  duringReplay('the first replica misses the announcement', async cell => {
    const worker = cell.workers[0]!;
    await worker.block();

    // Its first messages then arrive before its next poll has an answer.
    await untilReplaying(cell);
    worker.resume(cell.now);
  }),
  duringReplay('rolling restart', async cell => {
    await untilReplaying(cell);

    for (const worker of cell.running.toReversed()) {
      await cell.spawn();
      await worker.terminate();
      await trafficUntil(cell, 'the exit', stopLimit, () => worker.exit !== null);
    }
  }),
  ...(['down', 'silent'] as const).map(outage => duringReplay(`database ${outage}`, cell => cutOff(cell, outage))),
  duringReplay('lost COMMIT replies', async cell => {
    await untilMidway(cell);
    const restore = cell.instance.loseCommitReplies!();

    await traffic(cell, lease / 2);
    await restore();
    // A replica doesn't know of an announcement whose reply it has lost, so that one must expire.
    await traffic(cell, announcementExpiry);
  }),
  duringReplay('broker down', async cell => {
    // A replica can compete with its own lost connection.
    cell.mayReorder = true;
    await untilMidway(cell);
    const { restore } = await cell.role.breakBroker!(cell, 'down');

    await traffic(cell, 3);
    await restore();
  }),
];

/** `strike` is called right after the request. Live traffic on the same keys goes on until the last replay has finished. */
function duringReplay(name: string, strike: (cell: Cell) => Promise<void>): Fault {
  return {
    name: `during a replay: ${name}`,
    exemption: role => (role.hasAccounts ? null : 'the replaying replicas cover it'),
    run: async cell => {
      await storeDeadLetters(cell);
      for (let id = 0; id < accountCount; id++) await cell.sql('insert into account values (?, 0)', [id]);
      await cell.jobs.inbox.replayAll({}, { limit: 'all' });
      // A new replica finds the replays first, while the old one remains RabbitMQ's active consumer.
      await cell.spawn();
      await cell.spawn();

      await strike(cell);
      await trafficUntil(cell, 'the last replay', 6 * lease, async () => !(await isReplaying(cell)));
    },
  };
}

async function storeDeadLetters(cell: Cell): Promise<void> {
  await cell.sql('create table account (id integer primary key, balance integer not null)');
  await cell.add(deadLetterCount);
  await cell.spawn();

  await expectProgress(cell, [...(await cell.role.states(cell)).keys()]);
  const stored = (await cell.itemsIn('failed')).length;
  check('Safety', stored === deadLetterCount ? [] : [`${stored} of ${deadLetterCount} dead letters are stored`]);
}

/** Returns the replica that starts the next replay, while that callback is between its read and its write. */
async function untilReplaying(cell: Cell): Promise<Worker> {
  const earlier = new Map(cell.workers.map(worker => [worker, replayCount(worker)]));
  const hasStarted = (worker: Worker) => replayCount(worker) > (earlier.get(worker) ?? 0);
  await trafficUntil(cell, 'the next replay', cell.role.latency, () => cell.workers.some(hasStarted));

  return cell.workers.find(hasStarted)!;
}

/** After an outage or a freeze, the replays may end before NATS redelivers or batches form, so live traffic must meet them earlier. */
async function untilMidway(cell: Cell): Promise<void> {
  await untilReplaying(cell);
  await traffic(cell, 8);

  check('Progress', (await isReplaying(cell)) ? [] : ['the replays have ended before the fault']);
}

async function isReplaying(cell: Cell): Promise<boolean> {
  return (await cell.itemsIn('pending')).some(isDeadLetter);
}

/** The outage outlasts claims and announcements, so the replicas return without knowing what the others do. */
async function cutOff(cell: Cell, outage: Outage): Promise<void> {
  await untilMidway(cell);
  const restore = await cell.instance.begin(outage);

  await traffic(cell, 1.5 * lease);
  await restore();
}

async function trafficUntil(cell: Cell, what: string, limit: number, isReached: () => boolean | Promise<boolean>) {
  for (let waited = 0; !(await isReached()); waited++) {
    check('Progress', waited < limit ? [] : [`waited ${limit} s for ${what}`]);
    await traffic(cell, 1);
  }
}

/** Keeps a few live messages of each account waiting, however fast the setup is. */
async function traffic(cell: Cell, seconds: number): Promise<void> {
  const burst = 2 * accountCount;

  for (let second = 0; second < seconds; second++) {
    const started = new Set(cell.starts.map(({ id }) => id));
    const waiting = [...cell.items.keys()].filter(id => !isDeadLetter(id) && !started.has(id));
    if (waiting.length < burst) await cell.add(burst);
    await cell.pass(1);
  }
}
