import type { Transport } from './transport.ts';

/**
 * A registered symbol, because a transport and the outbox relay may come from different builds (ESM, CommonJS) of this
 * package.
 */
const key = Symbol.for('mikro-orm-jobs.rejectsOnlyInOutage');

/**
 * A marker to spread into a transport whose `publish()` returns an error result for each message that the receiver
 * refuses. The relay then knows that a rejected `publish()` promise means an outage, not a bad message.
 */
export const outageOnly: object = { [key]: true };

export function rejectsOnlyInOutage(transport: Transport): boolean {
  return key in transport;
}
