import type { Logger } from '../core/basics/logger.ts';
import { microsOfMs, type Micros } from '../core/basics/clock.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';
import { MessageLostError } from './errors.ts';
import type { Receipt } from '../adapter/sql/inbox.ts';

export interface ReceiptKeeperDependencies extends Pick<UnitOfWorkDependencies<never>, 'clock' | 'setTimer'> {
  readonly logger: Logger;
  readonly leaseMs: number;
  /** Renews the lease. Returns its new expiry, or null if it was lost. */
  renew(receipt: Receipt): Promise<Micros | null>;
}

/**
 * Renews the lease on a message's receipt (its row in the inbox table) in the background, every third of its duration.
 * A failed renewal is retried. The message is lost when a renewal reports that, or when the lease expires.
 */
export class ReceiptKeeper {
  /** The COMMIT is on its way, so a renewal may find the receipt processed. The transaction's own answer decides. */
  isCommitting = false;
  readonly #dependencies: ReceiptKeeperDependencies;
  readonly #receipt: Receipt;
  readonly #controller: AbortController;
  #state: 'held' | 'lost' | 'stopped' = 'held';
  #leaseUntil: Micros;
  /** Cancels the one timer: that of the next renewal or, if none is scheduled, that of the lease's expiry. */
  #cancelTimer: (() => void) | undefined;
  #renewal: Promise<void> | undefined;

  /** @param controller is aborted with a `MessageLostError` when the message is lost */
  constructor(dependencies: ReceiptKeeperDependencies, receipt: Receipt, controller: AbortController) {
    this.#dependencies = dependencies;
    this.#receipt = receipt;
    this.#controller = controller;
    this.#leaseUntil = receipt.leaseUntil;
  }

  get isLost(): boolean {
    return this.#state === 'lost';
  }

  start(): void {
    const intervalMs = this.#dependencies.leaseMs / 3;
    this.#setTimer(intervalMs, () => {
      // After a failed renewal, the lease can expire before the next one is due.
      this.#renewal = this.#renew().then(() => (this.#leftMs > intervalMs ? this.start() : this.#watchExpiry()));
      // A renewal may hang.
      this.#watchExpiry();
    });
  }

  /** Stops renewing the lease and watching its expiry, without waiting for a renewal in flight. */
  stop(): void {
    this.#cancelTimer?.();
    if (this.#state === 'held') this.#state = 'stopped';
  }

  /** Stops, and resolves when no query is left. */
  end(): Promise<void> | undefined {
    this.stop();
    return this.#renewal;
  }

  get #leftMs(): number {
    return (this.#leaseUntil - this.#dependencies.clock.now()) / microsOfMs(1);
  }

  async #renew(): Promise<void> {
    try {
      const until = await this.#dependencies.renew(this.#receipt);

      if (until === null) {
        this.#lose();
      } else {
        this.#leaseUntil = until;
      }
    } catch (error) {
      const { messageId, consumer } = this.#receipt;
      this.#dependencies.logger.warn(
        { event: 'message_renewal_failed', messageId, consumer, error },
        'could not renew the lease of a message; retrying until the lease expires',
      );
    }
  }

  #watchExpiry(): void {
    const leftMs = this.#leftMs;
    if (leftMs <= 0) {
      this.#lose();
    } else {
      this.#setTimer(leftMs, () => this.#watchExpiry());
    }
  }

  #setTimer(ms: number, onTimeout: () => void): void {
    this.#cancelTimer?.();
    if (this.#state === 'held') this.#cancelTimer = this.#dependencies.setTimer(ms, onTimeout);
  }

  #lose(): void {
    if (this.isCommitting) {
      this.stop();
    } else if (this.#state === 'held') {
      this.#state = 'lost';
      this.#controller.abort(new MessageLostError(this.#receipt.messageId, this.#receipt.consumer));
    }
  }
}
