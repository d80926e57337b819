import type { DashboardJobs } from '../../admin/operator/dashboard-jobs.ts';
import { openedAtIn } from '../links.ts';
import type { Context } from '../pages/page.ts';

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
 * The parameter `told` (an action's result code) means that the user just made a change, which a query in flight may
 * have missed.
 */
function isFreshFor({ query, now, receivedAt }: Context, { at, endedAt }: CacheEntry<unknown>): boolean {
  return now.getTime() - at < ttlMs && (openedAtIn(query) !== null || (receivedAt < endedAt && !query.has('told')));
}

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
