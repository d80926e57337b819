import type { Fault } from '../contracts.ts';
import { lease, type Cell } from '../harness/cell.ts';
import { expectHealthy, expectLogged, expectProgress, expectUnhealthy } from '../harness/invariants.ts';
import { isWrite } from '../harness/is-write.ts';
import type { Worker } from '../harness/worker.ts';
import { addWorkload } from '../harness/workload.ts';

/** From the beginning of the silence until work goes on, in seconds. */
const resumeLimit = 120;
/** For `stop()` and `orm.close()` together, in seconds. */
const closeLimit = 45;
/** In seconds. The first verdict may wait for a poll and for the pause between two questions; the second takes 60 s. */
const betweenVerdicts = 50;
const closed = /connections_closed/;

/** Only the rows with a stop end their fault. In the others, the lost connections stay lost. */
export const faults: Fault[] = [
  { name: 'open connections silent at the start', run: atStart },
  { name: 'open connections silent under traffic', mayInterrupt: true, run: underTraffic },
  ...(['open', 'open and new'] as const).map(silent => ({
    name: `${silent} connections silent at the stop`,
    mayInterrupt: true,
    // The stop abandons the handlers that wait for an answer, and there may be one on each connection of the pool.
    cancelConnections: 10,
    run: (cell: Cell) => atStop(cell, silent),
  })),
  ...(['request', 'answer'] as const).map(lost => ({
    name: `connection silent at a COMMIT, whose ${lost} is lost`,
    run: (cell: Cell) => atCommit(cell, lost),
  })),
];

async function atStart(cell: Cell): Promise<void> {
  const worker = await cell.spawnUnstarted();
  // The application's own transactions open all of the pool's connections, and leave them idle.
  worker.send({ type: 'burst', seconds: 5 });
  await cell.pass(6);
  await cell.addBacklog();
  cell.instance.forgetConnections!();

  let calls = 0;
  const isStarted = () => {
    const rejections = worker.log.filter(({ event }) => event === 'start_rejected').length;
    if (rejections === calls) {
      calls++;
      worker.send({ type: 'start' });
    }
    return worker.isStarted;
  };
  await cell.until(() => `Progress: start() hasn't resolved after ${calls} call(s)`, resumeLimit, isStarted, 1);
  await expectLogged(cell, closed, lease);
}

async function underTraffic(cell: Cell): Promise<void> {
  await addWorkload(cell);
  const worker = await cell.spawnUntilWrite();
  cell.instance.forgetConnections!();
  const began = cell.now;
  worker.resume(cell.now);
  await cell.addBacklog();

  await cell.pass(betweenVerdicts);
  await expectUnhealthy(cell, worker);
  await expectResumption(cell, worker, began);
}

async function atStop(cell: Cell, silent: 'open' | 'open and new'): Promise<void> {
  // A consumer's stop waits for its slow callbacks, also when the database answers.
  await ((cell.role.stopLimit ?? 0) > closeLimit ? cell.addBacklog() : addWorkload(cell));
  const worker = await cell.spawnUntilWrite();
  const cut = cell.instance.forgetConnections!();
  const restore = silent === 'open' ? cut : await cell.instance.begin('silent');
  worker.resume(cell.now);
  await cell.pass(1);

  worker.send({ type: 'stop and close' });
  const violation = () => `Bounds: ${worker.isStopped ? 'orm.close()' : 'stop()'} doesn't resolve`;
  await cell.until(violation, closeLimit, () => worker.isClosed, 1);
  await expectLogged(cell, closed, 0);
  await worker.kill();
  await restore();
  await cell.spawn();
}

async function atCommit(cell: Cell, lost: 'request' | 'answer'): Promise<void> {
  const { write, hasCheckpoint, name, latency } = cell.role;
  // The first items may run alone, and only the insert of a batch has several rows.
  const isStruck = (sql: string) => isWrite(write, sql) && (!name.endsWith('with batches') || sql.includes('),('));
  await cell.addBacklog();
  // Before its checkpoint, the same write only claims the items.
  const worker = await (hasCheckpoint ? cell.spawnUntilWrite() : cell.spawnUnstarted());

  let isForgotten = false;
  void cell.instance.forgetAtCommit!(isStruck, lost).then(() => (isForgotten = true));
  if (hasCheckpoint) worker.resume(cell.now);
  else worker.send({ type: 'start' });
  await cell.until('Progress: the first commit', latency, () => isForgotten, 1);

  await expectResumption(cell, worker, cell.now);
}

/** The log names the closure, an item finishes after it, and in the end all do, in the same process. */
async function expectResumption(cell: Cell, worker: Worker, began: number): Promise<void> {
  const { latency, recoveryDelay } = cell.role;
  const secondsLeft = () => resumeLimit - (cell.now - began) / 1000;
  await expectLogged(cell, closed, secondsLeft());

  await cell.add(2);
  const pending = new Set((await cell.itemsIn('pending')).filter(id => cell.items.has(id)));
  // The role that stores dead letters lets its items fail. For the others, the audit reports that.
  const hasResumed = async () => (await cell.itemsIn('done', 'failed')).some(id => pending.has(id));
  // A pruner's turns are further apart than the limit.
  const untilNextTurn = latency > resumeLimit ? latency : 0;
  await cell.until("Progress: work doesn't go on after the closure", secondsLeft() + untilNextTurn, hasResumed, 1);

  await expectProgress(cell, [...cell.items.keys()], recoveryDelay);
  // Dead letters keep health() degraded until their replay.
  if ((await cell.itemsIn('failed')).length === 0) await expectHealthy(cell, worker);
}
