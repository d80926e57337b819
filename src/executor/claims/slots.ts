import type { Logger } from '../../core/basics/logger.ts';
import type { ClaimAnswer } from '../../core/contracts/job-store.ts';
import type { ConnectionBudget, ExecutorShare } from '../../core/loops/connection-budget.ts';

interface SlotsParts {
  readonly concurrency: number;
  readonly running: { readonly size: number };
  /** Called when a slot (capacity for one handler) may be free although no attempt of this executor has ended. */
  readonly wake: () => void;
  readonly logger: Logger;
}

export interface SharedPool {
  readonly budget: ConnectionBudget;
  /** The size of the pool. */
  readonly connections: number;
  /** Whether the user has set the executor's `concurrency`. */
  readonly isExplicit: boolean;
}

/**
 * How many handlers an executor may run: its `concurrency`, or less while it shares the connection pool with the
 * callbacks that handle incoming messages.
 */
export class Slots {
  readonly #parts: SlotsParts;
  #share: ExecutorShare | undefined;
  /**
   * Slots of claims in flight, and of claimed attempts that haven't begun. They count as in use, so that message
   * callbacks don't take the connections that these handlers will need.
   */
  #claiming = 0;
  #hasBacklog = false;

  constructor(parts: SlotsParts) {
    this.#parts = parts;
  }

  get limit(): number {
    return Math.min(this.#parts.concurrency, this.#share?.limit() ?? Infinity);
  }

  /** Whether a claim is in flight, or has returned attempts that haven't begun. */
  get isClaiming(): boolean {
    return this.#claiming > 0;
  }

  join({ budget, connections, isExplicit }: SharedPool): void {
    const { concurrency, running, wake, logger } = this.#parts;
    const inUse = () => running.size + this.#claiming;
    const hasBacklog = () => this.#hasBacklog;

    this.#share = budget.join({ concurrency, isExplicit, inUse, hasBacklog, wake }, connections, logger);
  }

  leave(): void {
    this.#share?.leave();
  }

  /** Holds `limit` slots during a claim, and one for each claimed attempt until `begun()`. */
  async claim(limit: number, send: () => Promise<ClaimAnswer | null>): Promise<ClaimAnswer | null> {
    let answer: ClaimAnswer | null = null;
    this.#claiming += limit;
    try {
      answer = await send();
      return answer;
    } finally {
      this.#claiming -= limit - (answer?.attempts.length ?? 0);
      this.#hasBacklog = answer?.attempts.length === limit;
      this.freed();
    }
  }

  begun(): void {
    this.#claiming--;
  }

  freed(): void {
    this.#share?.released();
  }
}
