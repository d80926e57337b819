import { errorText } from '../core/basics/error-text.ts';
import { cutToBytes, storable } from '../core/basics/text.ts';
import { microsOfMs, type Micros } from '../core/basics/clock.ts';
import { classify } from '../core/attempts/settlement.ts';
import type { MessageOutcome, StoredMessage } from '../core/contracts/messages.ts';
import { retryDelayMs } from '../core/job/retry-policy.ts';
import type { Delivery } from './publish-batch.ts';
import type { ResolvedRelayOptions } from './relay-options.ts';

const hour: Micros = 3_600_000_000;
const maxReceiptBytes = 8192;

export interface OutcomeContext {
  readonly options: Pick<ResolvedRelayOptions, 'retry' | 'maxFailures'>;
  readonly now: Micros;
  /** From 0 (inclusive) to 1. */
  readonly random: () => number;
}

/** Maps the result of a send to the message's next state. */
export function outcomeOf(message: StoredMessage, delivery: Delivery, context: OutcomeContext): MessageOutcome {
  const { id, createdAt } = message;
  const { now } = context;

  switch (delivery.was) {
    case 'taken': {
      const { receipt } = delivery;
      return { id, state: 'sent', receipt: receipt === null ? null : cutToBytes(storable(receipt), maxReceiptBytes) };
    }
    case 'refused':
      return failed(message, delivery.error, context);
    case 'unknown':
    case 'unsent':
      // Due again as of its creation, so that it keeps its position in the outbox. `createdAt` may come from a clock
      // that was ahead, so cap it at now.
      return {
        id,
        state: 'pending',
        nextSendAt: Math.min(createdAt, now),
        error: null,
        wasSent: delivery.was === 'unknown',
      };
  }
}

function failed(
  { id, failureCount }: StoredMessage,
  error: unknown,
  { options: { retry, maxFailures }, now, random }: OutcomeContext,
): MessageOutcome {
  const why = classify(error, now);
  const text = errorText(error);
  const again = (nextSendAt: Micros, what: string | null) => {
    return { id, state: 'pending', nextSendAt, error: what, wasSent: true } as const;
  };
  const stopped = (stopCode: 'refused' | 'failures_exhausted') => {
    return { id, state: 'review', stopCode, error: text, wasSent: true } as const;
  };

  if (why.kind === 'snoozed') {
    return again(why.at, null);
  }
  if (why.kind === 'permanent') {
    return stopped('refused');
  }
  if (failureCount + 1 >= maxFailures) {
    return stopped('failures_exhausted');
  }

  const afterBackoff = now + microsOfMs(retryDelayMs(retry, failureCount + 1, random()));
  return why.kind === 'throttled'
    ? again(Math.max(Math.min(why.at, now + hour), why.isMinimum ? afterBackoff : now), text)
    : again(afterBackoff, text);
}
