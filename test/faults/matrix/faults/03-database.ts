import type { Fault, Outage, Restore } from '../contracts.ts';
import { lease, type Cell } from '../harness/cell.ts';
import { check, expectAlarm, expectLogged, expectSign, expectStop, expectUnhealthy } from '../harness/invariants.ts';
import { addWorkload } from '../harness/workload.ts';
import type { Worker } from '../harness/worker.ts';

const shortOutage = lease - 1;
const causes = {
  down: /Connection terminated|Connection lost|ECONNRESET|EPIPE|database is locked/,
  'read-only': /read-only/,
};
/** A transaction's first statement goes with its BEGIN, so each connection of the pool may have one to cancel. */
const cancelConnectionsIn = (outage: Outage) => (outage === 'silent' ? 10 : 0);

export const faults: Fault[] = [
  ...(['down', 'silent'] as const).map(outage => ({
    name: `database ${outage} for less than a lease`,
    run: (cell: Cell) => short(cell, outage),
  })),
  ...(['down', 'silent', 'read-only'] as const).map(outage => ({
    name: `database ${outage} for many leases`,
    mayInterrupt: true,
    cancelConnections: cancelConnectionsIn(outage),
    run: (cell: Cell) => long(cell, outage),
  })),
  ...(['down', 'silent'] as const).map(outage => ({
    name: `database ${outage} during a stop`,
    mayInterrupt: true,
    cancelConnections: cancelConnectionsIn(outage),
    run: (cell: Cell) => stopDuring(cell, outage),
  })),
  {
    name: 'database crash',
    needsOwnServer: true,
    run: async cell => {
      await addWorkload(cell);
      const worker = await cell.spawnUntilWrite();

      await crash(cell, worker, () => {});
      await expectLogged(cell, causes.down);
    },
  },
  {
    name: 'failover that loses the last commits',
    needsOwnServer: true,
    mayInterrupt: true,
    run: async cell => {
      await addWorkload(cell);
      const worker = await cell.spawnUntilWrite();
      const promote = await cell.instance.replicate!();
      const replicated = cell.starts.length;
      const claimed = await runningAttempts(cell);
      worker.resume(cell.now);
      await cell.pass(10);

      // The worker may have been blocked between a claim and its start. The replica has all of such an attempt while it runs.
      const surviving = (await runningAttempts(cell)).filter(attempt => claimed.includes(attempt));
      for (const start of cell.starts.slice(replicated)) {
        if (!surviving.includes(`${start.id} ${start.attempt}`)) cell.forgottenStarts.add(start);
      }
      await worker.block();
      await crash(cell, worker, promote);
    },
  },
  {
    name: 'lost COMMIT replies',
    run: async cell => {
      await startWorkload(cell, 0);
      // Only a batch that is already running can lose the reply to its COMMIT, and Kafka's client fetches in real time.
      if (cell.role.name === 'consumer of Kafka with batches') {
        await cell.until('Progress: no batch begins', lease, () => cell.starts.some(each => each.batchSize > 1), 1);
      }
      await cell.addBacklog();
      const restore = cell.instance.loseCommitReplies!();

      await expectLogged(cell, causes.down, lease);
      await cell.pass(lease / 2);
      await restore();
    },
  },
  {
    name: 'missing migration',
    run: async cell => {
      await addWorkload(cell);
      const migrate = await (cell.instance.hideTables?.() ?? undoMigrations(cell));
      const worker = await cell.spawn();

      await expectLogged(cell, /SchemaMissingError/, 5);
      check('Visibility', worker.isStarted ? ['start() resolved'] : []);
      await expectAlarm(cell, 0);
      await migrate();
      worker.send({ type: 'start' });
    },
  },
  {
    name: 'missing grant',
    needsOwnServer: true,
    run: async cell => {
      await startWorkload(cell, 1);
      const restore = await cell.instance.revoke!(cell.role.write);
      const backlog = await cell.addBacklog();

      await expectLogged(cell, /permission denied|command denied/);
      await cell.pass(lease / 2);
      // An item whose callback fails is not stuck: it is retried, and ends as a dead letter.
      if (!cell.starts.some(({ id }) => backlog.includes(id))) await expectAlarm(cell);
      await restore();
    },
  },
];

/** Begins just before a renewal, when the least of the lease is left. */
async function short(cell: Cell, outage: Outage): Promise<void> {
  const worker = await startWorkload(cell, 12);
  await cell.addBacklog();
  await cell.pass(2);
  const restore = await cell.instance.begin(outage);
  const end = cell.now + shortOutage * 1000;

  if (!cell.database.hasSingleWriter) await expectUnhealthy(cell, worker);
  await cell.pass((end - cell.now) / 1000);
  if (outage === 'down') await expectLogged(cell, causes.down, 0);
  await restore();
}

async function long(cell: Cell, outage: Outage): Promise<void> {
  await startWorkload(cell, 1);
  await cell.addBacklog();
  const restore = await cell.instance.begin(outage);

  await cell.pass(3 * lease);
  await (outage === 'silent' ? expectSign(cell, 'silence', 0) : expectLogged(cell, causes[outage], 0));
  await expectAlarm(cell, 0);
  await restore();
  // A session that began during the outage would stay read-only.
  await cell.disconnect();
  await cell.connect();
}

async function stopDuring(cell: Cell, outage: Outage): Promise<void> {
  const worker = await startWorkload(cell, 1);
  // Without slow callbacks the workload is finished by now, so the outage must meet the poll for a new one.
  const isIdle = !('slow' in cell.role.flaws);
  if (isIdle) await cell.addBacklog();
  const restore = await cell.instance.begin(outage);
  if (isIdle) await cell.pass(10);

  await expectStop(cell, worker);
  await expectLogged(cell, /stop_incomplete|_failed/, 0);
  await restore();
  await cell.spawn();
}

async function undoMigrations(cell: Cell): Promise<Restore> {
  const { migrator } = cell.operator.orm;
  await migrator.down({ to: 'Migration20261130000002_durable_idempotency' });

  return async () => void (await migrator.up());
}

async function startWorkload(cell: Cell, seconds: number): Promise<Worker> {
  await addWorkload(cell);
  const worker = await cell.spawn();
  await cell.pass(seconds);

  return worker;
}

async function runningAttempts(cell: Cell): Promise<string[]> {
  const attempts = await cell.sql<{ job_id: string; ordinal: number }>(
    `select job_id, ordinal from durable_job_attempt where state = 'running'`,
  );
  return attempts.map(({ job_id, ordinal }) => `${job_id} ${ordinal}`);
}

/** Crashes the server while the worker is blocked, and keeps it down for ten seconds. */
async function crash(cell: Cell, worker: Worker, beforeRestart: () => unknown): Promise<void> {
  await cell.disconnect();
  const restart = await cell.instance.crash!();
  worker.resume(cell.now);

  await cell.pass(10);
  await expectUnhealthy(cell, worker);
  await beforeRestart();
  await restart();
  await cell.connect();
}
