import type { Logger } from '../../core/basics/logger.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import { isRecovered } from '../../core/stores/attempt-status.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { recoverLapsed } from './recover-lapsed.ts';
import { recover } from './recover.ts';

/**
 * The IDs of this process's running executors. Without a lease, the database doesn't show whether an executor is alive.
 */
export const liveExecutors = new Set<string>();

const orphansPerPage = 100;

/**
 * Recovers the jobs that killed processes left running. With `lease: false`, only one process at a time may run jobs,
 * so they are recovered immediately. Otherwise, only jobs under an expired lease are.
 *
 * @returns how many attempts were recovered
 */
export async function recoverOrphans(
  { store, events, logger }: { readonly store: JobStore; readonly events: EventStream; readonly logger: Logger },
  hasLease: boolean,
): Promise<number> {
  if (!hasLease) {
    const recovered = await recoverRunning(store, id => liveExecutors.has(id), events);
    await store.retireUnleased([...liveExecutors]);

    return recovered;
  }

  const [unleased] = await store.running({ unleased: true, limit: 1 });
  if (unleased !== undefined) {
    logger.warn(
      { event: 'unleased_running', executorId: unleased.executorId },
      'jobs are running under an executor without a lease; if it is gone, start one with `lease: false` once to recover them',
    );
  }

  return recoverLapsed(store, events);
}

/**
 * Recovers the jobs that executors without a lease left running, except those of this process's live executors.
 *
 * @returns how many were recovered
 */
async function recoverRunning(
  store: Pick<JobStore, 'running' | 'recover'>,
  isAlive: (executorId: string) => boolean,
  events: EventStream,
): Promise<number> {
  /** Attempts that stay running. The page size grows by their number, so that they can't fill every page. */
  const kept = new Set<string>();
  let recovered = 0;

  for (;;) {
    const page = await store.running({ unleased: true, limit: orphansPerPage + kept.size });
    const unseen = page.filter(({ token }) => !kept.has(token));
    if (unseen.length === 0) {
      return recovered;
    }

    const orphans = unseen.filter(({ executorId }) => !isAlive(executorId));
    const answers = await recover(store, orphans, 'instance_restart', events);
    const done = orphans.filter((_, index) => isRecovered(answers[index]));
    unseen.forEach(({ token }) => kept.add(token));
    done.forEach(({ token }) => kept.delete(token));
    recovered += done.length;
  }
}
