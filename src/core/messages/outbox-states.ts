/** The states of an outgoing message. A message in `review` waits for an operator, or was discarded by one. */
export const outboxStates = ['pending', 'sending', 'sent', 'review'] as const;
/** The state of an outgoing message; one of `outboxStates`. */
export type OutboxState = (typeof outboxStates)[number];

/**
 * Why a message is in `review`:
 *
 * - `refused`: the receiver rejected it permanently;
 * - `failures_exhausted`: its sends failed as often as the outbox relay allows;
 * - `too_late`: its `sendBefore` had passed;
 * - `damaged`: its stored JSON text no longer matches the stored checksum;
 * - `discarded`: an operator discarded it, so it is finished.
 */
export const stopCodes = ['refused', 'failures_exhausted', 'too_late', 'damaged', 'discarded'] as const;
/** Why an outgoing message is no longer sent; one of `stopCodes`. */
export type StopCode = (typeof stopCodes)[number];
