import type { Entry } from '../app/ledger.ts';
import { memberOf } from '../app/shared-transactions.ts';

export interface Balance {
  readonly id: string;
  readonly total: number;
}

/** `besideLiveTraffic` counts the replays at whose end a live message of their key was sent, but not yet booked. */
export function replayCounts(ledger: readonly Entry[]) {
  const counts = { booked: 0, liveMessages: 0, besideLiveTraffic: 0 };
  const busyKeys = new Set<string>();

  for (const { type, kind, subject } of ledger) {
    const { key } = memberOf(subject);
    if (kind === 'live' && type === 'expected') busyKeys.add(key);
    if (kind === 'live' && type === 'booked') {
      counts.liveMessages++;
      busyKeys.delete(key);
    }
    if (kind === 'replayed' && type === 'booked') {
      counts.booked++;
      if (busyKeys.has(key)) counts.besideLiveTraffic++;
    }
  }

  return counts;
}

/** Each replay and each live message adds one to the balance of its key. */
export function lostUpdates(ledger: readonly Entry[], balances: readonly Balance[]): string[] {
  const deposits = new Map<string, number>();
  for (const { type, kind, subject } of ledger) {
    if (type !== 'booked' || (kind !== 'replayed' && kind !== 'live')) continue;
    const { key } = memberOf(subject);
    deposits.set(key, (deposits.get(key) ?? 0) + 1);
  }

  return balances
    .filter(({ id, total }) => total !== (deposits.get(id) ?? 0))
    .map(({ id, total }) => `${id} lost an update: its balance is ${total} after ${deposits.get(id) ?? 0} deposits`);
}
