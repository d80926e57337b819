import type { EntityManager } from '@mikro-orm/core';
import { freezeMessage, type Message, type OutboxOptions } from '../../core/messages/message.ts';
import { assertStorable, writeMessages } from '../store/outbox/write-messages.ts';
import { queueCall } from './queue-call.ts';
import { stagingTransaction } from '../transactions/staging-transaction.ts';
import type { CallerDeps } from './caller-transaction.ts';

/**
 * Implements `jobs.outbox.add()`: stores an outgoing message in the application's open transaction. The outbox relays
 * (`jobs.relay()`), which publish it, are notified after the outermost commit.
 */
export async function addMessage(
  callers: CallerDeps,
  given: EntityManager,
  message: Message,
  options?: OutboxOptions,
): Promise<void> {
  const { em: own, parts, commits } = callers;
  const frozen = freezeMessage(message, options);
  assertStorable(frozen, parts.dialect);
  const em = stagingTransaction(given, own, {
    operation: 'outbox.add()',
    call: 'jobs.outbox.add(em, …)',
    otherwise: 'If you have no transaction of your own, use `jobs.unitOfWork`.',
  });

  const insert = async () => {
    const createdAt = parts.creationClock.next();
    const session = parts.session.inTransaction(em);
    const messages = [{ ...frozen, createdAt }];
    const inserted = await writeMessages({ ...session, dialect: parts.dialect }, messages, parts.creationClock.now());
    commits.afterCommit(em, () => parts.hints.send({ kind: 'message' }));

    return inserted > 0;
  };
  const subject = `the outbox message "${frozen.id}"`;

  await queueCall(callers, em, insert, isWritten => [{ subject, key: subject, isWritten }]);
}
