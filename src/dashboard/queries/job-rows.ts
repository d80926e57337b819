import type { ShownJob } from '../../admin/operator/shown/shown-to.ts';
import type { Context } from '../pages/page.ts';

/** What a row of the job list shows beyond the job's snapshot. */
export interface RowFacts {
  /** The signal that the job waits for, without its suffix. */
  readonly signal?: string;
}

export async function withRowFacts<Job extends ShownJob>(
  context: Context,
  jobs: readonly Job[],
): Promise<Array<Job & RowFacts>> {
  const rows = [];
  for (const job of jobs) {
    rows.push({ ...job, signal: await awaitedSignal(context, job) });
  }

  return rows;
}

const maxCached = 2000;
const caches = new WeakMap<Context['options'], Map<string, string | undefined>>();

/** Asks once for each revision of a job, because an open list refreshes every few seconds. */
async function awaitedSignal({ shown, options, now }: Context, job: ShownJob): Promise<string | undefined> {
  // A wait refunds its attempt by raising `attemptLimit`, which a delay or an ordinary retry doesn't.
  if (job.state !== 'queued' || job.nextRunAt <= now || job.attemptLimit <= job.maxAttempts) {
    return undefined;
  }

  const cache = caches.get(options) ?? new Map<string, string | undefined>();
  caches.set(options, cache);
  const key = JSON.stringify([job.scope, job.id, job.createdAt, job.revision]);
  const signal = cache.has(key) ? cache.get(key) : await shown.awaitedSignal(job);

  cache.set(key, signal);
  if (cache.size > maxCached) {
    cache.delete(cache.keys().next().value!);
  }
  return signal;
}
