import type { DueLane } from '../../../core/contracts/due-lane.ts';
import { readQueues } from '../../sql/claims/queues.ts';
import type { Lane } from '../../sql/dialect.ts';
import type { Session } from '../../sql/session.ts';

/**
 * Remembers which queues have a concurrency limit. A claim from notified lanes starts none of their jobs, and its empty
 * result looks like a race that another executor has won. Only latency depends on this cache: claims enforce limits in
 * SQL.
 */
export class LimitedQueues {
  readonly #session: Session;
  #names = new Set<string>();
  #polls = 0;
  /** The value of `#polls` when the settings of all queues were last read. */
  #readAt: number | null = null;

  constructor(session: Session) {
    this.#session = session;
  }

  /**
   * Call with the result of each poll query. It shows only the queues that have jobs, and a changed limit makes every
   * executor poll, so the settings of the other queues count as unknown again.
   */
  polled(lanes: readonly Lane[]): void {
    this.#polls++;
    lanes.forEach(({ queue, hasConcurrencyLimit }) => this.#names[hasConcurrencyLimit ? 'add' : 'delete'](queue));
  }

  /** Whether one of the lanes is in a queue that had a limit when it was last seen. */
  includeAny(lanes: readonly DueLane[]): boolean {
    return lanes.some(({ queue }) => this.#names.has(queue));
  }

  /** Whether it is known that none of the lanes is in a queue with a limit. */
  excludeAll(lanes: readonly DueLane[]): boolean {
    return this.#readAt === this.#polls && !this.includeAny(lanes);
  }

  /** Reads the settings of all queues, at most once between two polls. */
  async refresh(): Promise<void> {
    const polls = this.#polls;
    if (this.#readAt !== polls) {
      const rows = await this.#session.read(readQueues(this.#session.tables));
      this.#names = new Set(rows.filter(row => row.max_running !== null).map(row => row.name as string));
      this.#readAt = polls;
    }
  }
}
