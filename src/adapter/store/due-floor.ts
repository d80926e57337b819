import type { Micros } from '../../core/basics/clock.ts';
import type { DueKeyRow } from '../sql/outbox.ts';

/** The longest time between two scans from the beginning, which find the messages whose notification was lost. */
const floorTtl: Micros = 1_000_000;

/**
 * The due time at which an outbox relay's index scans start. While another session holds a snapshot, PostgreSQL keeps
 * the index entries of sent messages, and a scan from the beginning visits them all.
 *
 * No unsent message that the relay has seen or been notified of is due before the floor. A wrong floor only delays a
 * message, because the order of a key is checked without it.
 */
export class DueFloor {
  #floor: Micros = 0;
  /** The earliest time passed to `lowerTo` since the current scan began. That scan may not have seen its message. */
  #lowest: Micros = 0;
  #fullScanAt: Micros = 0;

  at(now: Micros): Micros {
    return Math.abs(now - this.#fullScanAt) > floorTtl ? 0 : this.#floor;
  }

  lowerTo(dueAt: Micros): void {
    this.#floor = Math.min(this.#floor, dueAt);
    this.#lowest = Math.min(this.#lowest, dueAt);
  }

  /** Runs a scan of the due messages, earliest first, and raises the floor to the earliest that it finds. */
  async scan(now: Micros, read: (from: Micros) => Promise<DueKeyRow[]>): Promise<DueKeyRow[]> {
    const from = this.at(now);
    this.#lowest = Infinity;
    const rows = await read(from);
    this.#floor = Math.min(now, this.#lowest, ...rows.map(({ dueAt }) => Number(dueAt)));
    if (from === 0) {
      this.#fullScanAt = now;
    }

    return rows;
  }
}
