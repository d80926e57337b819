import { context, propagation } from '@opentelemetry/api';

export function inBaggage<T>(entries: Record<string, string>, work: () => T): T {
  const given = Object.fromEntries(Object.entries(entries).map(([key, value]) => [key, { value }]));
  return context.with(propagation.setBaggage(context.active(), propagation.createBaggage(given)), work);
}

export function activeBaggage(): Record<string, string> {
  const entries = propagation.getActiveBaggage()?.getAllEntries() ?? [];
  return Object.fromEntries(entries.map(([key, { value }]) => [key, value]));
}
