import type { JobStore } from '../../core/contracts/job-store.ts';

/**
 * `resolveAwaiting` runs once in this many iterations of the maintenance loop, as it is only needed after a crash. If
 * it ran more often, an idle executor would send more than one statement every three seconds.
 */
export const turnsPerSweep = 8;
const pageSize = 1000;

/**
 * Sweeps all jobs that await their dependencies, to resolve those that a crash left behind. Normally, the process that
 * commits or finishes a job resolves them.
 */
export async function resolveAwaiting(store: Pick<JobStore, 'resolve'>): Promise<void> {
  let moved;
  do {
    moved = await store.resolve({ limit: pageSize });
  } while (moved.queued + moved.cancelled >= pageSize);
}
