import type { Context } from '../pages/page.ts';
import type { DashboardJobs } from '../access/authorized-jobs.ts';

interface CacheEntry<T> {
  readonly at: number;
  readonly result: Promise<T>;
  /** When the query finished, as `performance.now()`; Infinity while it is in flight. */
  endedAt: number;
}

const ttlMs = 4000;

/**
 * Shares a query among all users who may see all scopes (such as tenants). A page that the user opens only reuses a
 * query that finished after its request arrived. Auto-refreshes share a result for four seconds, so ten open pages cost
 * as much as one.
 */
export function sharedQuery<T>(
  read: (jobs: DashboardJobs, context: Context) => Promise<T>,
): (context: Context) => Promise<T> {
  const cache = new WeakMap<DashboardJobs, CacheEntry<T>>();

  return context => {
    const { authorized, now } = context;
    const jobs = authorized.allScopes();
    const last = cache.get(jobs);
    if (last !== undefined && isFreshFor(context, last)) {
      return last.result;
    }

    const next = { at: now.getTime(), result: read(jobs, context), endedAt: Infinity };
    cache.set(jobs, next);
    next.result.then(
      () => (next.endedAt = performance.now()),
      () => cache.delete(jobs),
    );
    return next.result;
  };
}

/**
 * Only auto-refresh sends the URL parameter `since`. The parameter `told` (an action's result code) means that the user
 * just made a change, which a query in flight may have missed.
 */
function isFreshFor({ query, now, receivedAt }: Context, { at, endedAt }: CacheEntry<unknown>): boolean {
  return now.getTime() - at < ttlMs && (query.has('since') || (receivedAt < endedAt && !query.has('told')));
}
