import { sleep } from '../../core/loops/waiting.ts';
import { standbyPollMs, type ReceiverLease } from '../receiver-lease.ts';
import type { Intake } from '../source.ts';

interface SoleSubscriberParts {
  readonly intake: Pick<Intake<never>, 'newLease' | 'setBlocked'>;
  readonly countConsumers: () => Promise<number>;
  readonly subscribe: () => Promise<void>;
}

const presenceCheckMs = 10_000;
/** Longer than RabbitMQ takes to notice a dead replica, and than the lease that its successor waits for. */
const foreignAfterMs = 60_000;

/**
 * Subscribes only while the queue has no consumer, because it has then got back all unanswered messages. The subscription
 * keeps the other replicas out from then on. An exclusive consumer can't do that, because a quorum queue ignores the flag.
 */
export class SoleSubscriber {
  readonly #parts: SoleSubscriberParts;
  /** Keeps two replicas from finding the queue free at once. */
  readonly #subscribing: ReceiverLease;
  /** Only tells the standbys that the queue's consumer is one of their replicas. */
  readonly #presence: ReceiverLease;
  #hasSubscribed = false;

  constructor(parts: SoleSubscriberParts) {
    this.#parts = parts;
    this.#subscribing = parts.intake.newLease('subscriber');
    this.#presence = parts.intake.newLease('receiver');
  }

  /** Rejects if RabbitMQ fails. */
  async trySubscribe(ended: AbortSignal): Promise<void> {
    const { countConsumers, subscribe } = this.#parts;
    if ((await countConsumers()) > 0 || !(await this.#subscribing.tryTake())) return;

    try {
      if ((await countConsumers()) > 0 || !this.#subscribing.isHeld || ended.aborted) return;
      await subscribe();
      this.#hasSubscribed = true;
    } finally {
      await this.#subscribing.release();
    }
  }

  /** Stands by until it has subscribed, and then shows its presence, until the signal is aborted. */
  async run(ended: AbortSignal): Promise<void> {
    await this.#standBy(ended).finally(() => this.#parts.intake.setBlocked(null));
    // A predecessor's presence ends by itself, so this needs no release.
    while (!ended.aborted) {
      await sleep(presenceCheckMs, ended);
      if (!ended.aborted) await this.#presence.tryTake();
    }
  }

  async #standBy(ended: AbortSignal): Promise<void> {
    let [checkedAt, seenAt] = [performance.now(), performance.now()];

    while (!this.#hasSubscribed && !ended.aborted) {
      await sleep(standbyPollMs, ended);
      if (!ended.aborted) await this.trySubscribe(ended);
      if (ended.aborted || performance.now() < checkedAt + presenceCheckMs) continue;

      checkedAt = performance.now();
      if (await this.#presence.isTaken()) seenAt = checkedAt;
      this.#parts.intake.setBlocked(checkedAt > seenAt + foreignAfterMs ? foreignConsumer : null);
    }
  }
}

const foreignConsumer =
  "another program, or an older version, consumes the queue, and this consumer waits until it has gone, to keep the keys' order";
