import { dateOf, type Micros } from '../core/basics/clock.ts';
import type { MessageOutcome, StoredMessage } from '../core/contracts/messages.ts';
import type { EventStream } from '../core/events/event-stream.ts';

/**
 * Emits events for stored outcomes: one per destination for sent messages, and one per message that failed or was
 * stopped (moved to `review`, where it waits for an operator).
 */
export function emitOutcomes(
  events: EventStream,
  messages: readonly StoredMessage[],
  outcomes: readonly MessageOutcome[],
  now: Micros,
): void {
  const byId = new Map(messages.map(message => [message.id, message]));
  const sent = new Map<string | null, { count: number; longestWaitMs: number }>();

  for (const outcome of outcomes) {
    const { id, name, version, destination, createdAt, failureCount } = byId.get(outcome.id)!;
    const message = { id, name, version, destination };

    if (outcome.state === 'sent') {
      const waitMs = Math.max(0, Math.floor((now - createdAt) / 1000));
      const { count, longestWaitMs } = sent.get(destination) ?? { count: 0, longestWaitMs: 0 };
      sent.set(destination, { count: count + 1, longestWaitMs: Math.max(longestWaitMs, waitMs) });
    } else if (outcome.state === 'review') {
      events.emit({ event: 'message_stopped', ...message, stopCode: outcome.stopCode, error: outcome.error });
    } else if (outcome.error !== null) {
      const nextSendAt = dateOf(outcome.nextSendAt);
      events.emit({
        event: 'message_failed',
        ...message,
        failures: failureCount + 1,
        nextSendAt,
        error: outcome.error,
      });
    }
  }

  for (const [destination, { count, longestWaitMs }] of sent) {
    events.emit({ event: 'messages_sent', destination, count, longestWaitMs });
  }
}
