import type { EntityManager } from '@mikro-orm/core';
import { AmbientTransactionError } from '../../core/basics/errors.ts';
import { isWithinOpenTransaction } from './open-transaction.ts';

/**
 * Whether the calling code is inside a transaction of this ORM: in `em.transactional()`, or after `em.begin()` on the
 * EntityManager that its context resolves to. It can't detect `begin()` on any other forked EntityManager, because only
 * that fork knows of the transaction.
 */
export function isInAmbientTransaction(em: EntityManager): boolean {
  const current = em.getContext(false);
  return isWithinOpenTransaction(current) && current.getDriver() === em.getDriver();
}

/** @throws AmbientTransactionError before any SQL */
export function assertNoAmbientTransaction(em: EntityManager, operation: string, advice: string): void {
  if (isInAmbientTransaction(em)) {
    throw new AmbientTransactionError(operation, advice);
  }
}
