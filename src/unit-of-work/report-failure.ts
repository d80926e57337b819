import type { Receipt } from '../adapter/sql/inbox.ts';
import { errorText, loggableError } from '../core/basics/error-text.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { Delivery } from '../core/messages/message.ts';
import type { BrokerCall } from './broker-call.ts';
import type { Consumed } from './consumed.ts';

/**
 * Logs a message's first failure, a failure with a different error than the last, a lost lease and a dead letter,
 * because a direct caller of `jobs.unitOfWork.consume()` often reads only the result's `reply`, and would miss them.
 * The library's RabbitMQ and NATS consumers (`broker`) log them themselves, with the name of their queue.
 *
 * @param lastError the error that was stored for the message before this try
 */
export function reportFailure(
  consumed: Consumed,
  lastError: string | null,
  { delivery, broker }: { readonly delivery: Delivery; readonly broker: BrokerCall | undefined },
  logger: Logger,
): void {
  const isNewFailure = consumed.outcome === 'failed' && headOf(errorText(consumed.error)) !== headOf(lastError);
  if (broker !== undefined) {
    if (isNewFailure) broker.onNewFailure();
    return;
  }

  const fields = { messageId: delivery.messageId, consumer: delivery.consumer };
  if (isNewFailure) {
    logger.warn(
      { event: 'message_not_handled', ...fields, error: loggableError(consumed.error) },
      'the callback of a message failed; the message can be retried',
    );
  } else if (consumed.outcome === 'lost') {
    logger.warn(
      { event: 'message_not_handled', ...fields },
      'the lease of a message expired, so its callback was rolled back; the message can be retried',
    );
  } else if (consumed.outcome === 'dead_lettered' && 'error' in consumed) {
    logger.warn(
      { event: 'message_rejected', ...fields, error: loggableError(consumed.error) },
      'a message was dead-lettered',
    );
  }
}

/**
 * Logs that a message with an expired lease is retried, because a crashed process couldn't log its own failure. Call it
 * before the callback, which may crash this process too.
 */
export function reportTakeover({ messageId, consumer, failureCount }: Receipt, logger: Logger): void {
  logger.warn(
    { event: 'message_recovered', messageId, consumer, failures: failureCount },
    'retrying a message whose lease expired: its process crashed, was blocked or lost the database',
  );
}

/** The name and message of an error. Its stack differs between tries. */
function headOf(text: string | null): string | undefined {
  return text?.split('\n', 1)[0];
}
