import type { Transport } from './transport.ts';

/** A registered symbol, because a transport and the relay may come from different builds of this package. */
const key = Symbol.for('mikro-orm-jobs.rejectsOnlyInOutage');

/** Spread into a transport that returns every refusal as that message's result, so that a rejection means an outage. */
export const outageOnly: object = { [key]: true };

export function rejectsOnlyInOutage(transport: Transport): boolean {
  return key in transport;
}
