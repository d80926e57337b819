import { settlesWithin } from '../../../../src/core/loops/waiting.ts';
import type { Fault, Role } from '../contracts.ts';
import { lease, type Cell } from '../harness/cell.ts';
import { check, expectAlarm, expectLogged, expectStop } from '../harness/invariants.ts';
import type { Worker } from '../harness/worker.ts';

/** The default grace period of Kubernetes, in seconds. */
const exitLimit = 30;

export const faults: Fault[] = [
  {
    name: 'broker silent at the start',
    exemption,
    run: async cell => {
      await cell.addBacklog();
      const { cause, restore } = await cell.role.breakBroker!(cell, 'silent');
      const worker = await cell.spawn();

      const isRejected = () => worker.log.some(({ event }) => event === 'start_rejected');
      await cell.until("Bounds: start() doesn't settle", lease, () => worker.isStarted || isRejected(), 1);
      await expectLogged(cell, cause, lease);

      // A relay starts without its broker. A consumer doesn't, so its process ends and is replaced.
      await (worker.isStarted ? expectAlarm(cell, 10 * lease) : expectStop(cell, worker));
      await restore();
      if (!worker.isStarted) await cell.spawn();
    },
  },
  {
    name: 'broker silent at the stop',
    exemption,
    run: async cell => {
      await cell.addBacklog();
      const worker = await cell.spawnUntilWrite();
      const { restore } = await cell.role.breakBroker!(cell, 'silent');
      worker.resume(cell.now);
      // By then a relay waits for confirmations, and a consumer has sent acknowledgements that don't arrive.
      await cell.pass(1);

      await expectExit(cell, worker);
      await restore();
      await cell.spawn();
    },
  },
];

function exemption(role: Role): string | null {
  return role.breakBroker === undefined ? `the ${role.name} talks to no broker` : null;
}

/** Bounds: SIGTERM ends the process in time. */
async function expectExit(cell: Cell, worker: Worker): Promise<void> {
  const violation = "the process doesn't exit after SIGTERM";
  await worker.terminate();
  const exited = cell.until(`Bounds: ${violation}`, exitLimit, () => worker.exit !== null, 1);

  // A native thread of Kafka's client can block `process.exit()`, and no virtual time passes meanwhile.
  if (cell.receiver!.pace !== undefined && !(await settlesWithin(exited, exitLimit * 1000))) {
    check('Bounds', [`${violation} (waited ${exitLimit} s of real time)`]);
  }
  await exited;
  check('Bounds', worker.exit!.code === 143 ? [] : [`the process ended with ${JSON.stringify(worker.exit)}`]);
}
