import type { Admin, JobFilter, StateCounts } from '../../../index.ts';

type CountFilter = Pick<JobFilter, 'scope' | 'queues' | 'names'>;

interface CacheEntry {
  readonly at: number;
  readonly counts: unknown;
}

const ttlMs = 15_000;
/** Fewer jobs are counted on every request, so that a single new job shows immediately. */
const cachedFrom = 1000;
/** Bounds the cache, whose keys come from URLs. */
const maxFilters = 200;

const caches = new WeakMap<Admin, Map<string, CacheEntry>>();

/** The number of jobs in each state. The caller checks that the user may see the filter's scope. */
export function stateCountsIn(admin: Admin, filter: CountFilter, now: Date): Promise<StateCounts> {
  return cachedIfLarge(
    admin,
    [filter.scope, filter.queues, filter.names],
    now,
    () => admin.countByState(filter),
    counts => Math.max(...Object.values(counts).map(({ count, isMore }) => (isMore ? Infinity : count))),
  );
}

/** Counting thousands of jobs takes longer than the rest of a page, so those counts are cached for all users. */
export async function cachedIfLarge<T>(
  admin: Admin,
  filter: readonly unknown[],
  now: Date,
  count: () => Promise<T>,
  sizeOf: (counts: T) => number,
): Promise<T> {
  const cache = caches.get(admin) ?? new Map<string, CacheEntry>();
  caches.set(admin, cache);
  const [key, at] = [JSON.stringify(filter), now.getTime()];
  cache.forEach((entry, each) => (at < entry.at || at - entry.at >= ttlMs) && cache.delete(each));
  if (cache.has(key)) {
    return cache.get(key)!.counts as T;
  }

  const counts = await count();
  if (sizeOf(counts) >= cachedFrom) {
    cache.set(key, { at, counts });
  }
  if (cache.size > maxFilters) {
    cache.delete(cache.keys().next().value!);
  }
  return counts;
}

/** Drops the cached counts, so that the page after an action shows its effect. */
export function forgetStateCounts(admin: Admin): void {
  caches.delete(admin);
}
