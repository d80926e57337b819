import type { Micros } from '../../core/basics/clock.ts';
import { maxDueMessages, type DueKeyRow, type DueSince } from '../sql/outbox.ts';

/**
 * The longest time between two scans of a state from the beginning. A `pending` message lies before the floor if its
 * notification was lost. A `sending` one does only if clocks differ by more than a lease, and that scan costs far more,
 * because jitter scatters its entries over the table's pages.
 */
const rescanAfter: DueSince = { pending: 1_000_000, sending: 60_000_000 };

/**
 * The due times at which an outbox relay's index scans start. While another session holds a snapshot, PostgreSQL keeps
 * the index entries of sent messages, and a scan from the beginning visits them all.
 *
 * Each scan has its own floor, which passes no message that it would read, even one that can't be sent yet. A message that
 * waits for days behind an earlier one of its key therefore does not hold back the costly scan of `sending`. The order of
 * a key is checked without a floor.
 */
export class DueFloor {
  #floors = { pending: 0, sending: 0, unordered: 0 };
  /** The earliest time passed to `lowerTo` since the last scan began. That scan may not have seen its message. */
  #lowest: Micros = 0;
  readonly #rescannedAt = { pending: 0, sending: 0 };

  /** Where a claim of messages without an ordering key starts. */
  get unordered(): Micros {
    return Math.min(this.#floors.unordered, this.#lowest);
  }

  lowerTo(dueAt: Micros): void {
    this.#lowest = Math.min(this.#lowest, dueAt);
  }

  /** Runs a scan of the due messages, and moves the floors to the earliest that it finds. */
  async scan(now: Micros, read: (since: DueSince) => Promise<DueKeyRow[]>): Promise<DueKeyRow[]> {
    const startOf = (state: keyof DueSince) =>
      Math.abs(now - this.#rescannedAt[state]) > rescanAfter[state] ? 0 : Math.min(this.#floors[state], this.#lowest);
    const since = { pending: startOf('pending'), sending: startOf('sending') };
    // These floors stay if the scan fails.
    this.#floors = { ...since, unordered: this.unordered };
    this.#lowest = Infinity;
    const rows = await read(since);

    const earliest = (some: readonly DueKeyRow[], time: 'dueAt' | 'sendingDueAt') =>
      Math.min(now, ...some.map(row => Number(row[time] ?? now)));
    // A scan that ended at its limit may not have reached the messages without a key.
    const isComplete = countOf(rows) < maxDueMessages;
    this.#floors = {
      pending: earliest(rows, 'dueAt'),
      sending: earliest(rows, 'sendingDueAt'),
      unordered: earliest(isComplete ? rows.filter(({ id }) => id === null) : rows, 'dueAt'),
    };
    if (since.pending === 0) this.#rescannedAt.pending = now;
    if (since.sending === 0) this.#rescannedAt.sending = now;
    return rows;
  }
}

/** The number of messages that a scan has read. */
export function countOf(rows: readonly DueKeyRow[]): number {
  return rows.reduce((sum, { count }) => sum + Number(count), 0);
}
