import type { Executor } from '../../../../src/executor/executor.ts';
import { closeOrm, type TestOrm } from '../../../support/orm.ts';

/** Runs an executor until the process is terminated, and prints a line when it has started. */
export async function runUntilTerminated(
  executor: Pick<Executor<unknown>, 'start' | 'stop'>,
  orm: TestOrm,
): Promise<void> {
  const terminated = new Promise<void>(resolve => process.once('SIGTERM', () => resolve()));

  await executor.start();
  console.log('started');
  await terminated;
  await executor.stop();
  await closeOrm(orm);
}

/** A dead process is detected within seven seconds. A shorter lease would let live ones lose it on a busy machine. */
export const shortLease = {
  progressInterval: 100,
  renewEvery: 300,
  lease: 6000,
  clockSkew: 100,
  maintenanceInterval: 200,
} as const;
