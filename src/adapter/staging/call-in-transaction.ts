import type { EntityManager } from '@mikro-orm/core';
import type { CallerParts } from './caller-transaction.ts';
import type { DriverTransaction } from '../transactions/open-transaction.ts';
import { transactionAround } from '../transactions/staging-transaction.ts';
import { heard } from '../transactions/unheard-refusals.ts';

/**
 * Ties an application call to the enclosing transaction, so that an unhandled rejection prevents the commit, even if
 * the call fails before any SQL.
 */
export function callInTransaction<T>(
  { em: own, commits }: CallerParts,
  given: EntityManager,
  call: () => Promise<T>,
): Promise<T> {
  const em = transactionAround(given, own);
  if (em === undefined) {
    return call();
  }

  commits.watch(em);
  return heard(em.getTransactionContext<DriverTransaction>()!, call());
}
