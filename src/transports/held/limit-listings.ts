import { sleep } from '../../core/loops/waiting.ts';
import type { BrokerInbox } from '../../unit-of-work/broker-inbox.ts';
import type { ConsumerStatus } from './consumer-status.ts';
import type { HeldMessage } from './held-message.ts';

type Inbox = Pick<BrokerInbox<never>, 'listNearLimit'>;

const repeatMs = 2000;

/**
 * Lists in `jobs.inbox` the held messages that are near their broker's delivery limit, and stores them with
 * `keepDeadLetters`. It repeats failed writes, because such a message may wait for its key until its process ends.
 * No method rejects.
 */
export class LimitListings {
  readonly #inbox: Inbox;
  readonly #status: ConsumerStatus;
  /** The messages whose last write has failed. */
  readonly #failed = new Set<HeldMessage>();
  readonly #stopped = new AbortController();
  #repeating: Promise<void> | null = null;

  constructor(inbox: Inbox, status: ConsumerStatus) {
    this.#inbox = inbox;
    this.#status = status;
  }

  /** Resolves when the message's first write has ended. */
  list(held: HeldMessage): Promise<void> {
    if (held.listing === null) this.#status.nearLimit(held.received.message.id);
    return (held.listing ??= this.#write(held));
  }

  /** Ends the repeats. */
  stop(): void {
    this.#stopped.abort();
  }

  /** Lists the messages, with one more write for each that has failed. */
  async listFinally(all: readonly HeldMessage[]): Promise<void> {
    await Promise.all([this.#repeating, ...all.map(held => this.list(held))]);
    await Promise.all(all.filter(({ isListed }) => !isListed).map(held => this.#write(held)));
  }

  async #write(held: HeldMessage): Promise<void> {
    const { keeper, message } = held.received;
    held.isListed = await (keeper?.storeAtLimit() ?? this.#inbox.listNearLimit(message));
    if (held.isListed) return;

    this.#failed.add(held);
    this.#repeating ??= this.#repeat();
  }

  /** Writes one at a time, and pauses after each failure, to spare a database that is down. */
  async #repeat(): Promise<void> {
    const { signal } = this.#stopped;
    await sleep(repeatMs, signal);

    for (const held of this.#failed) {
      this.#failed.delete(held);
      if (held.state === 'answered' || signal.aborted) continue;

      await this.#write(held);
      await sleep(held.isListed ? 0 : repeatMs, signal);
    }
    this.#repeating = null;
  }
}
