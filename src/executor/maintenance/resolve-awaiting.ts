import type { JobStore } from '../../core/contracts/job-store.ts';

/**
 * `resolveAwaiting` runs once in this many iterations of the maintenance loop (30 s apart by default), as it is only
 * needed after a crash. If it ran more often, an idle executor would send more than one statement every three seconds.
 */
export const turnsPerSweep = 8;
const pageSize = 1000;

/**
 * Sweeps all jobs that await their dependencies, to resolve (queue or cancel) those that a crash left waiting.
 * Normally, the process that commits or finishes a job resolves them.
 */
export async function resolveAwaiting(store: Pick<JobStore, 'resolve'>): Promise<void> {
  let moved;
  do {
    moved = await store.resolve({ limit: pageSize });
  } while (moved.queued + moved.cancelled >= pageSize);
}
