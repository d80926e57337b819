import type { EntityManager } from '@mikro-orm/core';
import { freezeMessage, type Message, type OutboxOptions } from '../../core/messages/message.ts';
import { freeLostConnections } from '../connection/free-lost-connections.ts';
import { writeMessages } from '../store/outbox/write-messages.ts';
import { serialize } from '../transactions/serialize.ts';
import type { DriverTransaction } from '../transactions/open-transaction.ts';
import { stagingTransaction } from '../transactions/staging-transaction.ts';
import type { CallerDeps } from './caller-transaction.ts';

/**
 * Implements `jobs.outbox.add()`: stores an outgoing message in the application's open transaction. The outbox relays
 * (`jobs.relay()`), which publish it, are notified after the outermost commit.
 */
export async function addMessage(
  { em: own, parts, commits }: CallerDeps,
  given: EntityManager,
  message: Message,
  options?: OutboxOptions,
): Promise<void> {
  const frozen = freezeMessage(message, options);
  const em = stagingTransaction(given, own, {
    operation: 'outbox.add()',
    call: 'jobs.outbox.add(em, …)',
    otherwise: 'If you have no transaction of your own, use `jobs.unitOfWork`.',
  });

  // Queue the work synchronously, so that commit() waits for an add() that wasn't awaited.
  const transaction = em.getTransactionContext<DriverTransaction>()!;
  return serialize(transaction, async () => {
    await freeLostConnections(own, transaction);
    const createdAt = parts.creationClock.next();
    const session = parts.session.inTransaction(em);
    await writeMessages({ ...session, dialect: parts.dialect }, [{ ...frozen, createdAt }], parts.creationClock.now());
    commits.afterCommit(em, () => parts.hints.send({ kind: 'message' }));
  });
}
