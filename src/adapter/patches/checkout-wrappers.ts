import type { EntityManager } from '@mikro-orm/core';
import {
  driverOptionsOf,
  hasInterceptingSubclass,
  hasPlainOptions,
  hasReserveHook,
  knexClientOf,
} from '../drivers/mikro-orm.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { driverPoolOf } from './native-client.ts';

/** The library's wrappers that enclose no wrapper of the application. */
const ownWrappers = new WeakSet<object>();

/** Replaces a pool's checkout method in a way that `mayDependOnCaller` can tell from the application's wrappers. */
export function setCheckout<Pool extends object, M extends keyof Pool>(
  pool: Pool,
  method: M,
  wrapper: Pool[M] & object,
): void {
  if (!isWrapped(pool, method)) ownWrappers.add(wrapper);
  pool[method] = wrapper;
}

/**
 * Whether the application's code sees each checkout or statement, and so could apply the tenant of the
 * calling async context to it.
 */
export async function mayDependOnCaller(em: EntityManager): Promise<boolean> {
  if (hasReserveHook(em) || !hasPlainOptions(em) || hasQueryHook(em) || hasInterceptingSubclass(em)) {
    return true;
  }

  const pool = await driverPoolOf(em);
  if (pool === undefined) {
    // A pool that can't be inspected may be wrapped.
    return !sqlDialectOf(em).hasOneWriter;
  }

  return (
    hasOwnClient(em, pool) ||
    ['connect', 'getConnection', 'acquire'].some(method => isWrapped(pool, method)) ||
    isWrapped(knexClientOf(em) ?? {}, 'acquireConnection')
  );
}

/** Whether the application has given its own client class to `pg`'s pool (`Client`) or to knex (`client`). */
function hasOwnClient(em: EntityManager, pool: { readonly options?: { readonly Client?: unknown } }): boolean {
  const { client } = driverOptionsOf(em) as { readonly client?: unknown };
  return pool.options?.Client !== undefined || typeof client === 'function';
}

function isWrapped(target: object, method: PropertyKey): boolean {
  return Object.hasOwn(target, method) && !ownWrappers.has(Reflect.get(target, method) as object);
}

/** MikroORM doesn't expose its default `onQuery`, which is the identity function. */
function hasQueryHook(em: EntityManager): boolean {
  return !/^\(?(\w+)\)? ?=> ?\1$/.test(String(em.config.get('onQuery' as never)));
}
