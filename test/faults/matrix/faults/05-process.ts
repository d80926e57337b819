import { lastRelease } from '../../../released/releases.ts';
import { spawnNode } from '../../../support/child.ts';
import type { Fault } from '../contracts.ts';
import { lease, type Cell } from '../harness/cell.ts';
import { check, expectAlarm, expectProgress, expectSign, expectStop, stopLimit } from '../harness/invariants.ts';
import { hasCommit } from '../harness/libraries.ts';
import { addWorkload } from '../harness/workload.ts';

const hour = 3_600_000;

export const faults: Fault[] = [
  {
    name: 'SIGKILL',
    mayInterrupt: true,
    run: async cell => {
      await addWorkload(cell);
      await (await cell.spawnUntilWrite()).kill();

      await cell.pass(1.5 * lease);
      await expectAlarm(cell, 0);
      await cell.spawn();
      await expectSign(cell, 'takeover');
    },
  },
  {
    name: 'SIGKILL between a commit and its merge',
    exemption: role => (role.name === 'executor' ? null : 'only jobs have a dedupe key'),
    run: async cell => {
      // The worst moment is right after a maintenance turn.
      await cell.spawn();
      await cell.pass(1);
      const setup = [cell.database.name, cell.instance.adminAddress, String(cell.now)];
      const producer = spawnNode('test/faults/matrix/worker/producer.ts', setup);
      await producer.exited;
      const unmerged = await cell.sql(`select id from durable_job where state = 'awaiting'`);
      if (unmerged.length !== 2) throw new Error(`The producer left ${unmerged.length} jobs. ${producer.stderr()}`);

      await cell.until("Progress: the job doesn't start within a minute", 60, () => cell.starts.length > 0, 1);
      await cell.pass(10);
      check('Safety', cell.starts.length === 1 ? [] : [`${cell.starts.length} jobs of the key started`]);
    },
  },
  {
    name: 'SIGSTOP',
    mayInterrupt: true,
    run: async cell => {
      await addWorkload(cell);
      // Frozen in a transaction, it would hold SQLite's write lock, which is the outage of another row.
      const wouldHoldLock = cell.database.hasSingleWriter && !cell.role.hasCheckpoint;
      const frozen = wouldHoldLock ? await cell.spawn() : await cell.spawnUntilWrite();
      if (!frozen.isBlocked) await frozen.block();
      frozen.freeze();
      await cell.spawn();
      await cell.pass(lease);
      await cell.instance.outlastLocks?.();

      await expectProgress(cell, await cell.add(3));
      await expectSign(cell, 'takeover', 2 * lease);
      frozen.resume(cell.now);
      await expectSign(cell, 'leaseLost', lease);
    },
  },
  {
    name: 'two SIGTERMs',
    run: async cell => {
      await cell.addBacklog();
      const worker = await cell.spawnUntilWrite();

      const first = worker.terminate();
      worker.resume(cell.now);
      await first;
      await cell.pass(0.1);
      await worker.terminate();
      await cell.until(
        "Bounds: the process doesn't exit within the limit of stop()",
        stopLimit,
        () => worker.exit !== null,
        1,
      );
      check('Bounds', worker.exit!.code === 143 ? [] : [`the process ended with ${JSON.stringify(worker.exit)}`]);
      await cell.spawn();
    },
  },
  {
    name: 'only short-lived processes',
    mayInterrupt: true,
    run: async cell => {
      await cell.addBacklog();
      await (await cell.spawnUntilWrite()).kill();
      await cell.add(3);
      const lifetime = lease / 3;
      const maxRuns = 5 + (cell.role.recoveryDelay ?? 0) / lifetime;

      for (let run = 0; (await cell.itemsIn('pending')).length > 0; run++) {
        check('Progress', run < maxRuns ? [] : [`items are still pending after ${run} processes`]);
        await cell.pass(5 * lease);
        const worker = await cell.spawn();
        await cell.pass(lifetime);
        await expectStop(cell, worker);
      }
      await cell.spawn();
    },
  },
  {
    name: 'last release beside this version',
    mayInterrupt: true,
    exemption: () => (hasCommit(lastRelease.commit) ? null : `this clone lacks the commit ${lastRelease.commit}`),
    run: async cell => {
      // On NATS, a consumer of 1.6 competes with the receiver.
      cell.mayReorder = cell.role.broker?.name === 'NATS';
      await addWorkload(cell);
      const old = await cell.spawn({ commit: lastRelease.commit });
      await cell.spawn();
      await expectProgress(cell, await cell.addBacklog());

      if (cell.role.hasCheckpoint) old.send({ type: 'block after write' });
      await cell.addBacklog();
      await cell.pass(6);
      await old.kill();
      await expectSign(cell, 'takeover', 2 * lease);
    },
  },
  clockJump('clock jumps 31 days ahead', 31 * 24 * hour),
  clockJump('clock jumps an hour back', -hour),
];

/** The wall clock of the only process is wrong for two leases. */
function clockJump(name: string, offset: number): Fault {
  const run = async (cell: Cell) => {
    await addWorkload(cell);
    const worker = await cell.spawn();
    await cell.pass(1);

    worker.send({ type: 'set clock', offset });
    await cell.pass(2 * lease);
    worker.send({ type: 'set clock', offset: 0 });
  };

  return { name, mayInterrupt: true, run };
}
