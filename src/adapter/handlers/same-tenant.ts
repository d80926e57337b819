import type { EntityManager } from '@mikro-orm/core';
import { isDeepStrictEqual } from 'node:util';
import { filtersOf } from '../patches/added-filters.ts';

/** Only MikroORM 7 has a session context. */
type Fork = EntityManager & { getSessionContext?(): unknown };

const declaredFilters = new WeakMap<object, readonly string[]>();

/** Whether two forks of one ORM have the same schema, session context, filters and filter parameters. */
export function haveSameTenant(first: Fork, second: Fork): boolean {
  return isDeepStrictEqual(tenantOf(first), tenantOf(second));
}

/** Whether `em` has everything that `other` has selected. */
export function includesTenant(em: Fork, other: Fork): boolean {
  const settings = tenantOf(em);
  return [...tenantOf(other)].every(([name, value]) => isDeepStrictEqual(settings.get(name), value));
}

function tenantOf(em: Fork): Map<string, unknown> {
  const added = filtersOf(em).flatMap(each => Object.entries<unknown>({ ...each }));
  const names = [...declaredFiltersOf(em), ...added.map(([name]) => name)];
  const settings: Array<[string, unknown]> = [
    ['schema', em.schema],
    ['session', em.getSessionContext?.()],
    ...added.map(([name, filter]): [string, unknown] => [`filter ${name}`, filter]),
    ...names.map((name): [string, unknown] => [`parameters ${name}`, em.getFilterParams(name)]),
  ];

  return new Map(settings.filter(([, value]) => value !== undefined));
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
