import type { Replies } from 'amqplib';
import { sleep } from '../../core/loops/waiting.ts';
import { standbyPollMs, type ReceiverLease } from '../receiver-lease.ts';
import type { Intake } from '../source.ts';
import type { CrashLoopGuard } from './crash-loop-guard.ts';

interface AdmissionParts {
  readonly intake: Intake<never>;
  readonly guard: CrashLoopGuard;
  readonly prefetch: number;
  readonly checkQueue: () => Promise<Replies.AssertQueue>;
  readonly subscribe: () => Promise<void>;
  readonly ended: AbortSignal;
}

const presenceCheckMs = 10_000;
/** Longer than RabbitMQ takes to notice a dead replica, and than the lease that its successor waits for. */
const foreignAfterMs = 60_000;

/**
 * Decides when a connection subscribes. To keep the keys' order, that is only while the queue has no consumer, because it
 * has then got back all unanswered messages. The subscription keeps the other replicas out from then on. An exclusive
 * consumer can't do that, because a quorum queue ignores the flag.
 */
export class Admission {
  readonly #parts: AdmissionParts;
  /** Keeps two replicas from finding the queue free at once. */
  readonly #subscribing: ReceiverLease;
  /** Only tells the standbys that the queue's consumer is one of their replicas. */
  readonly #presence: ReceiverLease;
  #hasSubscribed = false;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
    this.#subscribing = parts.intake.newLease('subscriber');
    this.#presence = parts.intake.newLease('receiver');
  }

  /** Rejects if RabbitMQ fails. */
  async trySubscribe(queue: Replies.AssertQueue): Promise<void> {
    const { intake, checkQueue } = this.#parts;
    const isFree = queue.consumerCount === 0;
    if (!intake.needsOrder) return !isFree || (await this.#isAdmitted(queue)) ? this.#subscribe() : undefined;
    if (!isFree || !(await this.#subscribing.tryTake())) return;

    try {
      const now = await checkQueue();
      if (now.consumerCount === 0 && (await this.#isAdmitted(now)) && this.#subscribing.isHeld) await this.#subscribe();
    } finally {
      await this.#subscribing.release();
    }
  }

  /** Stands by until it has subscribed, and then shows its presence, until the connection ends. */
  async run(): Promise<void> {
    const { intake, ended } = this.#parts;
    await this.#standBy().finally(() => intake.setBlocked(null));
    // A predecessor's presence ends by itself, so this needs no release.
    while (intake.needsOrder && !ended.aborted) {
      await sleep(presenceCheckMs, ended);
      if (!ended.aborted) await this.#presence.tryTake();
    }
  }

  async #isAdmitted({ messageCount }: Replies.AssertQueue): Promise<boolean> {
    const { intake, guard, prefetch, ended } = this.#parts;
    const refusal = await guard.admit(intake, prefetch, messageCount, ended).catch(() => void intake.checkInbox());
    if (refusal) intake.setBlocked(refusal);
    return refusal === null;
  }

  async #subscribe(): Promise<void> {
    if (this.#parts.ended.aborted) return;

    await this.#parts.subscribe();
    this.#hasSubscribed = true;
  }

  async #standBy(): Promise<void> {
    const { intake, checkQueue, ended } = this.#parts;
    let [checkedAt, seenAt] = [performance.now(), performance.now()];

    while (!this.#hasSubscribed && !ended.aborted) {
      await sleep(standbyPollMs, ended);
      const queue = ended.aborted ? undefined : await checkQueue();
      if (queue !== undefined) await this.trySubscribe(queue);
      if (!queue?.consumerCount || ended.aborted || performance.now() < checkedAt + presenceCheckMs) continue;

      checkedAt = performance.now();
      if (await this.#presence.isTaken()) seenAt = checkedAt;
      intake.setBlocked(checkedAt > seenAt + foreignAfterMs ? foreignConsumer : null);
    }
  }
}

const foreignConsumer =
  "another program, or an older version, consumes the queue, and this consumer waits until it has gone, to keep the keys' order";
