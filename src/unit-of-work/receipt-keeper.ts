import type { Logger } from '../core/basics/logger.ts';
import { microsOfMs, type Micros } from '../core/basics/clock.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';
import { MessageLostError } from './errors.ts';
import type { Receipt } from '../adapter/sql/inbox.ts';

interface ReceiptKeeperDependencies extends Pick<UnitOfWorkDependencies<never>, 'clock' | 'delay'> {
  readonly logger: Logger;
  readonly leaseMs: number;
  /** Renews the lease. Returns its new expiry, or null if it was lost. */
  renew(receipt: Receipt): Promise<Micros | null>;
}

/** The abort reason of `stop()`. Without one, `abort()` creates a DOMException with a stack trace for every message. */
const stopped = 'stopped';

/**
 * Renews the lease on a message's receipt (its row in the inbox table) in the background, every third of its duration.
 * A failed renewal is retried. The message is lost when a renewal reports that, or when the lease expires.
 */
export class ReceiptKeeper {
  readonly #dependencies: ReceiptKeeperDependencies;
  readonly #receipt: Receipt;
  readonly #lost = new AbortController();
  readonly #stopped = new AbortController();
  #leaseUntil: Micros;
  #loop: Promise<void> = Promise.resolve();

  constructor(dependencies: ReceiptKeeperDependencies, receipt: Receipt) {
    this.#dependencies = dependencies;
    this.#receipt = receipt;
    this.#leaseUntil = receipt.leaseUntil;
  }

  /** Aborted, with a MessageLostError, when the message is lost. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  start(): void {
    this.#loop = this.#run();
  }

  /** Stops renewing the lease and watching its expiry, without waiting for a renewal in flight. */
  stop(): void {
    this.#stopped.abort(stopped);
  }

  /** Stops, and resolves when no query or timer is left. */
  async end(): Promise<void> {
    this.stop();
    await this.#loop;
  }

  async #run(): Promise<void> {
    while (await this.#nextTurn()) {
      // A renewal may hang, so watch for the lease's expiry concurrently.
      const lapse = new AbortController();
      const renewal = this.#renew();
      const lapsed = this.#lapsed(AbortSignal.any([lapse.signal, this.#stopped.signal]));

      await Promise.race([renewal, lapsed]);
      lapse.abort();
      await Promise.all([renewal, lapsed]);
    }
  }

  async #nextTurn(): Promise<boolean> {
    const isOver = () => this.#stopped.signal.aborted || this.#lost.signal.aborted;

    if (!isOver()) {
      await this.#dependencies.delay(this.#dependencies.leaseMs / 3, this.#stopped.signal);
    }

    return !isOver();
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

  async #lapsed(signal: AbortSignal): Promise<void> {
    for (;;) {
      const left = this.#leaseUntil - this.#dependencies.clock.now();
      if (left <= 0) {
        return this.#lose();
      }
      await this.#dependencies.delay(left / microsOfMs(1), signal);
      if (signal.aborted) {
        return;
      }
    }
  }

  #lose(): void {
    if (!this.#stopped.signal.aborted) {
      this.#lost.abort(new MessageLostError(this.#receipt.messageId, this.#receipt.consumer));
    }
  }
}
