import type { Micros } from '../../../core/basics/time.ts';
import type { DueLane } from '../../../core/contracts/due-lane.ts';
import type { StoreHint } from '../../../core/contracts/store-hint.ts';
import { readQueues } from '../../sql/queues.ts';
import type { Lane } from '../../sql/dialect.ts';
import type { Session } from '../../sql/session.ts';

/** How long the settings are trusted, because a limit can change without a notification. */
const settingsTtl: Micros = 5_000_000;

/**
 * Remembers which queues have a concurrency limit. A claim from notified lanes starts none of their jobs, and its empty
 * result looks like a race that another executor has won. Only latency depends on this cache: claims enforce limits in
 * SQL.
 */
export class LimitedQueues {
  readonly #session: Session;
  #names = new Set<string>();
  /** When the settings of all queues were read. Null if they may have changed since. */
  #readAt: Micros | null = null;
  #invalidations = 0;

  constructor(session: Session) {
    this.#session = session;
  }

  /** Call with each notification. A changed limit is announced as `due` without lanes. */
  notified(hint: StoreHint): void {
    if (hint.kind === 'missed' || (hint.kind === 'due' && hint.lanes === undefined)) {
      this.#readAt = null;
      this.#invalidations++;
    }
  }

  /** Call with the result of each poll query, which has the settings of the queues with jobs. */
  polled(lanes: readonly Lane[]): void {
    lanes.forEach(({ queue, hasConcurrencyLimit }) => this.#names[hasConcurrencyLimit ? 'add' : 'delete'](queue));
  }

  /** Whether one of the lanes is in a queue that had a limit when it was last seen. */
  includeAny(lanes: readonly DueLane[]): boolean {
    return lanes.some(({ queue }) => this.#names.has(queue));
  }

  /** Whether it is known that none of the lanes is in a queue with a limit. */
  excludeAll(lanes: readonly DueLane[], now: Micros): boolean {
    return this.#isFresh(now) && !this.includeAny(lanes);
  }

  /** Reads the settings of all queues, unless they are fresh. */
  async refresh(now: Micros): Promise<void> {
    if (this.#isFresh(now)) {
      return;
    }

    const invalidations = this.#invalidations;
    const rows = await this.#session.read(readQueues(this.#session.tables));
    this.#names = new Set(rows.filter(row => row.max_running !== null).map(row => row.name as string));
    this.#readAt = invalidations === this.#invalidations ? now : null;
  }

  #isFresh(now: Micros): boolean {
    return this.#readAt !== null && Math.abs(now - this.#readAt) < settingsTtl;
  }
}
