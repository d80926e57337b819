import type { EntityManager } from '@mikro-orm/core';
import type { CallerDeps } from './caller-transaction.ts';
import type { DriverTransaction } from '../transactions/open-transaction.ts';
import { enclosingTransaction } from '../transactions/staging-transaction.ts';
import { trackCall } from '../transactions/unhandled-rejections.ts';

/**
 * Ties an application call to the enclosing transaction, so that an unhandled rejection prevents the commit, even if
 * the call fails before any SQL.
 */
export function callInTransaction<T>(
  { em: own, commits }: CallerDeps,
  given: EntityManager,
  call: () => Promise<T>,
): Promise<T> {
  const em = enclosingTransaction(given, own);
  if (em === undefined) {
    return call();
  }

  commits.watch(em);
  return trackCall(em.getTransactionContext<DriverTransaction>()!, call());
}
