import type { EntityManager } from '@mikro-orm/core';
import { isDeepStrictEqual } from 'node:util';
import { filtersOf } from '../patches/tenant-selections.ts';

/** Only MikroORM 7 has a session context. */
type Fork = EntityManager & { getSessionContext?(): unknown };

const declaredFilters = new WeakMap<object, readonly string[]>();

/** Whether two forks of one ORM have the same schema, session context, filters and filter parameters. */
export function haveSameTenant(first: Fork, second: Fork): boolean {
  return isDeepStrictEqual(tenantOf(first), tenantOf(second));
}

function tenantOf(em: Fork): unknown {
  const added = filtersOf(em);
  const names = [...declaredFiltersOf(em), ...added.flatMap(each => Object.keys(each))];

  return [em.schema, em.getSessionContext?.(), added, names.map(name => em.getFilterParams(name))];
}

function declaredFiltersOf(em: EntityManager): readonly string[] {
  const metadata = em.getMetadata();
  let names = declaredFilters.get(metadata);
  if (names === undefined) {
    const filters = [em.config.get('filters'), ...[...metadata].map(meta => meta.filters)];
    names = [...new Set(filters.flatMap(each => Object.keys(each)))];
    declaredFilters.set(metadata, names);
  }

  return names;
}
