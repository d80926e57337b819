import * as core from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/core';

/**
 * The filters that `addFilter()` has given to this very EntityManager, as records by name. Empty if they can't be read.
 * No filter's condition runs.
 *
 * Upstream: MikroORM 6 keeps them in a plain field. In 7 the field is private, but `applyFilters()` passes it to
 * a helper synchronously, which is replaced for that one call.
 */
export function filtersOf(em: EntityManager): object[] {
  const { filters } = em as unknown as { filters?: object };
  if (filters !== undefined) return [filters];

  const helper = (core as { QueryHelper?: { getActiveFilters?: unknown } }).QueryHelper;
  const original = helper?.getActiveFilters;
  const [meta] = em.getMetadata();
  if (helper === undefined || original === undefined || meta === undefined) return [];

  const sources: unknown[] = [];
  try {
    helper.getActiveFilters = (...args: unknown[]) => (sources.push(args.at(-1)), []);
    em.applyFilters(meta.class as never, {}, false, 'read').catch(() => {});
  } catch {
    return [];
  } finally {
    Reflect.set(helper, 'getActiveFilters', original);
  }

  const declared: unknown[] = [em.config.get('filters'), meta.filters];
  return sources.filter((each): each is object => Object(each) === each && !declared.includes(each));
}
