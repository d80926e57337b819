import type { Admin, JobFilter, StateCounts } from '../../../index.ts';

type CountFilter = Pick<JobFilter, 'scope' | 'queues' | 'names'>;

interface CacheEntry {
  readonly at: number;
  readonly counts: StateCounts;
}

const ttlMs = 15_000;
/** Fewer jobs are counted on every request, so that a single new job shows immediately. */
const cachedFrom = 1000;
/** Bounds the cache, whose keys come from URLs. */
const maxFilters = 200;

const caches = new WeakMap<Admin, Map<string, CacheEntry>>();

/**
 * The number of jobs in each state. Counting thousands of jobs takes longer than the rest of a page, so those counts
 * are cached per filter, for all users. The caller checks that the user may see the filter's scope.
 */
export async function stateCountsIn(admin: Admin, filter: CountFilter, now: Date): Promise<StateCounts> {
  const cache = caches.get(admin) ?? new Map<string, CacheEntry>();
  caches.set(admin, cache);
  const key = JSON.stringify([filter.scope, filter.queues, filter.names]);
  const [last, at] = [cache.get(key), now.getTime()];
  if (last !== undefined && at >= last.at && at - last.at < ttlMs) {
    return last.counts;
  }

  const counts = await admin.countByState(filter);
  cache.delete(key);
  if (Object.values(counts).some(({ count, isMore }) => isMore || count >= cachedFrom)) {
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
