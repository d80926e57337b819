import type { EntityManager } from '@mikro-orm/core';
import { freeLostConnections } from '../patches/free-lost-connections.ts';
import { guardCall } from '../patches/guard-transactions.ts';
import type { DriverTransaction } from '../transactions/open-transaction.ts';
import { serialize } from '../transactions/serialize.ts';
import type { CallerDeps } from './caller-transaction.ts';

/**
 * Runs the statements of a call in the open transaction of `em`, after those of earlier calls. Call it synchronously, so
 * that `commit()` waits for a call that wasn't awaited.
 */
export function queueCall<T>({ em: own, parts }: CallerDeps, em: EntityManager, work: () => Promise<T>): Promise<T> {
  const transaction = em.getTransactionContext<DriverTransaction>()!;
  const { mayEndTransaction } = parts.dialect;

  return serialize(transaction, async () => {
    await freeLostConnections(own, transaction);
    return mayEndTransaction === undefined ? work() : guardCall(transaction, mayEndTransaction, work);
  });
}
