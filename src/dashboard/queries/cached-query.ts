import type { DashboardJobs } from '../access/authorized-jobs.ts';

/**
 * Caches a query's result for `ttlMsOf(result)` ms. Every request in that time gets the cached result, whether it is an
 * auto-refresh or the user opening a page.
 */
export function cachedQuery<T>(
  read: (jobs: DashboardJobs) => Promise<T>,
  ttlMsOf: (result: T) => number,
): (jobs: DashboardJobs, now: Date) => Promise<T> {
  const cache = new WeakMap<DashboardJobs, { readonly at: number; readonly result: T }>();

  return async (jobs, now) => {
    const [last, at] = [cache.get(jobs), now.getTime()];
    if (last !== undefined && at >= last.at && at - last.at < ttlMsOf(last.result)) {
      return last.result;
    }

    const result = await read(jobs);
    cache.set(jobs, { at, result });
    return result;
  };
}
