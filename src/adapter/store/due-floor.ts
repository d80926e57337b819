import type { Micros } from '../../core/basics/clock.ts';
import type { DueKeyRow, DueSince } from '../sql/outbox.ts';

/**
 * The longest time between two scans of a state from the beginning. A `pending` message lies before the floor if its
 * notification was lost. A `sending` one does only if clocks differ by more than a lease, and that scan costs far more,
 * because jitter scatters its entries over the table's pages.
 */
const rescanAfter: DueSince = { pending: 1_000_000, sending: 60_000_000 };

/**
 * The due time at which an outbox relay's index scans start. While another session holds a snapshot, PostgreSQL keeps
 * the index entries of sent messages, and a scan from the beginning visits them all.
 *
 * No message that the relay has seen or been notified of, and could send, is due before the floor. A wrong floor only
 * delays a message, because the order of a key is checked without it.
 */
export class DueFloor {
  #floor: Micros = 0;
  /** The earliest time passed to `lowerTo` since the current scan began. That scan may not have seen its message. */
  #lowest: Micros = 0;
  /**
   * The earliest due time of the messages that wait behind an earlier one of their key. They can wait for days, so they
   * hold back only the scan that finds them again.
   */
  #blockedSince: Micros = Infinity;
  readonly #rescannedAt = { pending: 0, sending: 0 };

  get value(): Micros {
    return this.#floor;
  }

  lowerTo(dueAt: Micros): void {
    this.#floor = Math.min(this.#floor, dueAt);
    this.#lowest = Math.min(this.#lowest, dueAt);
  }

  /** Runs a scan of the due messages, and moves the floor to the earliest that it finds. */
  async scan(now: Micros, read: (since: DueSince) => Promise<DueKeyRow[]>): Promise<DueKeyRow[]> {
    const startOf = (state: keyof DueSince) =>
      Math.abs(now - this.#rescannedAt[state]) > rescanAfter[state] ? 0 : this.#floor;
    const since = { pending: Math.min(startOf('pending'), this.#blockedSince), sending: startOf('sending') };
    this.#lowest = Infinity;
    const rows = await read(since);

    this.#floor = Math.min(now, this.#lowest, earliest(rows.filter(({ isDue }) => isDue !== false)));
    this.#blockedSince = earliest(rows.filter(({ isDue }) => isDue === false));
    if (since.pending === 0) this.#rescannedAt.pending = now;
    if (since.sending === 0) this.#rescannedAt.sending = now;
    return rows;
  }
}

function earliest(rows: readonly DueKeyRow[]): Micros {
  return Math.min(...rows.map(({ dueAt }) => Number(dueAt)));
}
