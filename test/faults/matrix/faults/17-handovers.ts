import type { Fault, Outage } from '../contracts.ts';
import { accountCount, earlyCount, heldCount, isOfHeldKey, isStoredEarly } from '../harness/accounts.ts';
import { lease, type Cell } from '../harness/cell.ts';
import { check, expectAlarm, expectProgress, expectSign, recoveryLimit, stopLimit } from '../harness/invariants.ts';
import type { Worker } from '../harness/worker.ts';

/** `busy` is the replica whose callback is between its read and its write. */
type Strike = (cell: Cell, busy: Worker) => Promise<void>;

/** Two deposits to each account. */
const burst = 2 * accountCount;

const strikes: Record<string, Strike> = {
  'no fault': async () => {},
  'SIGKILL of the receiver': async (cell, busy) => {
    busy.send({ type: 'block after write' });
    await trafficUntil(cell, 'the next write', lease, () => busy.isBlocked);
    await busy.kill();

    // The successor gets these at once, but on NATS the dead replica's messages only after `ack_wait`.
    await cell.add(burst);
    await traffic(cell, lease);
    await expectSign(cell, 'takeover');
  },
  'SIGSTOP of the receiver': async (cell, busy) => {
    await busy.block();
    busy.freeze();

    await cell.add(burst);
    await traffic(cell, 2 * lease);
    busy.resume(cell.now);
  },
  'rolling restart': async cell => {
    for (const worker of cell.running) {
      await cell.spawn();
      await worker.terminate();
      await trafficUntil(cell, 'the exit', stopLimit, () => worker.exit !== null);
      await traffic(cell, 2);
    }
  },
  'database down': cell => cutOff(cell, 'down'),
  'database silent': cell => cutOff(cell, 'silent'),
  'lost COMMIT replies': async cell => {
    const restore = cell.instance.loseCommitReplies!();

    await traffic(cell, lease / 2);
    await restore();
  },
  'broker down': async cell => {
    const { restore } = await cell.role.breakBroker!(cell, 'down');

    await cell.add(burst);
    await traffic(cell, 3);
    await restore();
  },
};

const exemption: Fault['exemption'] = role => (role.hasAccounts ? null : 'the roles with held keys cover it');

export const faults: Fault[] = [whileHeld, duringReplay].flatMap(rowOf =>
  Object.entries(strikes).map(([name, strike]) => rowOf(name, strike)),
);

/** The free keys must move on afterwards, and whoever receives then must not run a message of a held key. */
function whileHeld(name: string, strike: Strike): Fault {
  const run = async (cell: Cell) => {
    await holdKeys(cell);
    await strike(cell, await untilStart(cell, id => !isOfHeldKey(id)));

    const added = await cell.add(burst);
    await expectProgress(cell, added);
    const early = cell.starts.filter(({ id }) => isOfHeldKey(id));
    check(
      'Safety',
      early.map(({ id }) => `${id} started while its key was held`),
    );
    await expectHeldKeys(cell);

    await cell.jobs.inbox.replayAll({}, { limit: 'all' });
    await untilReplayed(cell);
  };

  return { name: `while keys are held: ${name}`, exemption, run };
}

function duringReplay(name: string, strike: Strike): Fault {
  const run = async (cell: Cell) => {
    await holdKeys(cell);
    await cell.jobs.inbox.replayAll({}, { limit: 'all' });

    await strike(cell, await untilStart(cell, isOfHeldKey));
    await untilReplayed(cell);
  };

  return { name: `during a replay: ${name}`, exemption, run };
}

/** Leaves three replicas, and dead letters whose cause is repaired, so that only their hold keeps later messages back. */
async function holdKeys(cell: Cell): Promise<void> {
  const open = async (from: number, to: number) => {
    for (let id = from; id < to; id++) await cell.sql('insert into account values (?, 0)', [id]);
  };
  await cell.sql('create table account (id integer primary key, balance integer not null)');
  await open(heldCount, accountCount);
  await cell.add(earlyCount);
  await cell.spawn();

  await expectProgress(cell, [...(await cell.role.states(cell)).keys()]);
  await expectHeldKeys(cell);
  await open(0, heldCount);
  await cell.spawn();
  await cell.spawn();
}

/** Visibility: the broker's lag is zero, so the library must name each holder, and count what waits behind it. */
async function expectHeldKeys(cell: Cell): Promise<void> {
  const { keys } = await cell.jobs.inbox.heldKeys();
  const found = keys.map(({ key, holderId, waiting }) => `${key} ${holderId} ${waiting.count}`).toSorted();
  const waiting = cell.items.size / accountCount - 1;
  const wanted = Array.from({ length: heldCount }, (_, account) => `account:${account} good-${account} ${waiting}`);

  check('Visibility', found.join() === wanted.join() ? [] : [`the held keys are [${found.join()}]`]);
  await expectAlarm(cell, 0);
}

/** Returns the replica that next starts such an item. */
async function untilStart(cell: Cell, isWanted: (id: string) => boolean): Promise<Worker> {
  const earlier = new Set(cell.starts);
  const hasStarted = ({ starts }: Worker) => starts.some(start => !earlier.has(start) && isWanted(start.id));
  await trafficUntil(cell, 'the next start', cell.role.latency, () => cell.workers.some(hasStarted));

  return cell.workers.find(hasStarted)!;
}

/** Live messages of the same keys keep arriving meanwhile. */
async function untilReplayed(cell: Cell): Promise<void> {
  const isOver = async () => !(await cell.itemsIn('pending', 'failed')).some(isStoredEarly);
  await trafficUntil(cell, 'the last replay', recoveryLimit, isOver);
}

/** The outage outlasts all claims and leases, so the replicas return without knowing what the others do. */
async function cutOff(cell: Cell, outage: Outage): Promise<void> {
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

/** Keeps a few messages of each free key waiting, however fast the setup is. The held keys get as many. */
async function traffic(cell: Cell, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    const started = new Set(cell.starts.map(({ id }) => id));
    const waiting = [...cell.items.keys()].filter(id => !isOfHeldKey(id) && !started.has(id));
    if (waiting.length < burst / 2) await cell.add(burst);
    await cell.pass(1);
  }
}
