import { ForbiddenError } from '../http/http-errors.ts';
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
 * Shares a query among the users of all scopes who may read the same. A page that the user opens only reuses a
 * query that finished after its request arrived. Auto-refreshes share a result for four seconds, so ten open pages cost
 * as much as one.
 */
export function sharedQuery<T>(read: (context: Context) => Promise<T>): (context: Context) => Promise<T> {
  const caches = new WeakMap<object, Map<string, CacheEntry<T>>>();

  return context => {
    const { access, options, now } = context;
    if (access.scopes !== 'all') {
      throw new ForbiddenError();
    }

    // Another dashboard may have another `redact` function, and a function may depend on the current user.
    const [owner, rule] = typeof access.redact === 'function' ? [options, access.actor] : [options.jobs, access.redact];
    const cache = caches.get(owner) ?? new Map<string, CacheEntry<T>>();
    caches.set(owner, cache);
    const key = JSON.stringify([access.mayReadPayloads, access.mayReadMessages, rule]);
    const last = cache.get(key);
    if (last !== undefined && isFreshFor(context, last)) {
      return last.result;
    }

    cache.forEach(({ at }, other) => now.getTime() - at >= ttlMs && cache.delete(other));
    const next = { at: now.getTime(), result: read(context), endedAt: Infinity };
    cache.set(key, next);
    next.result.then(
      () => (next.endedAt = performance.now()),
      () => cache.delete(key),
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
 * auto-refresh or the user opening a page. So the result must be the same for every user.
 */
export function cachedQuery<T>(
  read: (shown: Context['shown']) => Promise<T>,
  ttlMsOf: (result: T) => number,
): (context: Context) => Promise<T> {
  const cache = new WeakMap<object, { readonly at: number; readonly result: T }>();

  return async ({ shown, options, now }) => {
    const [last, at] = [cache.get(options.jobs), now.getTime()];
    if (last !== undefined && at >= last.at && at - last.at < ttlMsOf(last.result)) {
      return last.result;
    }

    const result = await read(shown);
    cache.set(options.jobs, { at, result });
    return result;
  };
}
