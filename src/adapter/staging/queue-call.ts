import type { EntityManager } from '@mikro-orm/core';
import { freeLostConnections } from '../patches/free-lost-connections.ts';
import { guardCall } from '../patches/guard-transactions.ts';
import type { DriverTransaction } from '../transactions/open-transaction.ts';
import { serialize } from '../transactions/serialize.ts';
import type { CallerDeps } from './caller-transaction.ts';
import { recordCall, type EffectsOf } from '../transactions/savepoint-log.ts';

/**
 * Runs the statements of a call in the open transaction of `em`, after those of earlier calls. Call it synchronously, so
 * that `commit()` waits for a call that wasn't awaited.
 *
 * @param effectsOf what the transaction must not commit without
 */
export function queueCall<T>(
  { em: own, parts }: CallerDeps,
  em: EntityManager,
  work: () => Promise<T>,
  effectsOf: EffectsOf<T>,
): Promise<T> {
  const transaction = em.getTransactionContext<DriverTransaction>()!;
  const { mayEndTransaction } = parts.dialect;
  const call = () => recordCall(transaction, work, effectsOf);

  return serialize(transaction, async () => {
    await freeLostConnections(own, transaction);
    return mayEndTransaction === undefined ? call() : guardCall(transaction, mayEndTransaction, call);
  });
}
