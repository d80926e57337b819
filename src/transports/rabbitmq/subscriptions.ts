import type { Channel, ConsumeMessage } from 'amqplib';
import type { Answer, DeliveryHandle, Intake } from '../source.ts';

export interface SubscriptionsParts {
  readonly channel: Channel;
  readonly queue: string;
  readonly prefetch: number;
  /** How long a delivery may stay unanswered. */
  readonly holdLimitMs: number;
  readonly intake: Intake<ConsumeMessage>;
  /** Closes the connection with this reason. */
  readonly fail: (error: Error) => void;
  /** Called, repeatedly, while waiting messages fill the prefetch of a single active consumer. */
  readonly onStall: () => void;
}

interface Subscription {
  readonly tag: string;
  unacked: number;
  /** Whether it has received a delivery, which a standby of a single active consumer doesn't. */
  isActive: boolean;
}

/** A quorum queue discards a message after 20 redeliveries by default. */
const nearLimit = 15;
const stallCheckMs = 500;

/**
 * Keeps deliveries coming while others wait. The prefetch applies per consumer tag, and a cancelled tag keeps its
 * unacknowledged deliveries, so a tag that is filled by waiting messages is replaced with a new one.
 */
export class Subscriptions {
  readonly #parts: SubscriptionsParts;
  /** The open deliveries, each with the timer of its hold limit. */
  readonly #open = new Map<ConsumeMessage, NodeJS.Timeout>();
  /** One, or two during a replacement. */
  #subscriptions: Subscription[] = [];
  #count = 0;
  #stallTimer: NodeJS.Timeout | undefined;
  #hasEnded = false;

  constructor(parts: SubscriptionsParts) {
    this.#parts = parts;
  }

  async start(): Promise<void> {
    this.#parts.intake.onChange(() => this.#adjust());
    await this.#subscribe();
  }

  /**
   * Opens no more tags. The active one stays: cancelling it would hand a single active consumer's role to another
   * process, which would overtake the messages that are still held here.
   */
  async end(): Promise<void> {
    this.#hasEnded = true;
    clearTimeout(this.#stallTimer);
    // A standby would take over while the channel closes, and receive and return the messages a second time.
    const standby = this.#subscriptions[1];
    if (standby?.isActive === false) await this.#cancel(standby);
  }

  /** The channel is closed, and the broker has requeued its deliveries. */
  abandon(): void {
    this.#hasEnded = true;
    clearTimeout(this.#stallTimer);
    this.#open.forEach(timer => clearTimeout(timer));
    this.#open.clear();
  }

  #adjust(): void {
    if (this.#subscriptions.length === 1 && this.#isStarved()) {
      this.#subscribe().catch(this.#parts.fail);
      this.#watchForStall(0);
    }
  }

  #isStarved(): boolean {
    return !this.#hasEnded && this.#isFull(this.#subscriptions[0]!) && this.#parts.intake.room() > 0;
  }

  #isFull({ unacked }: Subscription): boolean {
    return unacked >= this.#parts.prefetch;
  }

  /** A new tag that gets none of the ready messages is a standby: the queue has a single active consumer. */
  #watchForStall(stalls: number): void {
    const { channel, queue, intake, onStall, fail } = this.#parts;
    const standby = this.#subscriptions[1]!;
    const check = async () => {
      const hasReady = this.#isStarved() && (await channel.checkQueue(queue)).messageCount > 0;
      if (standby.isActive || this.#hasEnded) {
        return;
      }

      const isStalled = hasReady && this.#isStarved();
      this.#watchForStall(isStalled ? stalls + 1 : 0);
      if (!isStalled) {
        intake.setFull(null);
      } else if (stalls > 0) {
        onStall();
      }
    };
    this.#stallTimer = setTimeout(() => void check().catch(fail), stallCheckMs);
  }

  async #subscribe(): Promise<void> {
    const { channel, queue, fail } = this.#parts;
    const tag = this.#count++ === 0 ? 'mikro-orm-jobs' : `mikro-orm-jobs-${this.#count}`;
    const subscription = { tag, unacked: 0, isActive: false };
    this.#subscriptions.push(subscription);

    const onDelivery = (delivery: ConsumeMessage | null) =>
      delivery === null
        ? fail(new Error(`RabbitMQ cancelled the consumer; the queue "${queue}" may have been deleted.`))
        : this.#receive(delivery, subscription);
    await channel.consume(queue, onDelivery, { consumerTag: tag });
  }

  #receive(delivery: ConsumeMessage, subscription: Subscription): void {
    subscription.unacked++;
    if (!subscription.isActive) {
      subscription.isActive = true;
      clearTimeout(this.#stallTimer);
      this.#parts.intake.setFull(null);
    }
    if (this.#subscriptions.length > 1) this.#cancelReplaced();

    this.#parts.intake.take(delivery, this.#handleOf(delivery, subscription));
  }

  /**
   * Cancels a tag only when the other one is active, because an auto-delete queue goes with its last consumer, and only
   * while it is full: a quorum queue requeues a delivery that is on its way to a cancelled tag, behind its successors.
   */
  #cancelReplaced(): void {
    const full = this.#subscriptions.find(each => this.#isFull(each));
    if (full !== undefined && this.#subscriptions.every(({ isActive }) => isActive)) void this.#cancel(full);
  }

  async #cancel(subscription: Subscription): Promise<void> {
    this.#subscriptions = this.#subscriptions.filter(each => each !== subscription);
    try {
      await this.#parts.channel.cancel(subscription.tag);
    } catch (error) {
      this.#parts.fail(error as Error);
    }
  }

  #handleOf(delivery: ConsumeMessage, subscription: Subscription): DeliveryHandle {
    const open = this.#open;
    const redeliveries = Number(delivery.properties.headers?.['x-delivery-count'] ?? 0);
    const answer = ({ kind }: Answer) => {
      clearTimeout(open.get(delivery));
      if (open.delete(delivery)) {
        subscription.unacked--;
        this.#tell(delivery, kind);
      }
    };
    const release = () => void this.#release(redeliveries > 0, () => answer({ kind: 'requeue', afterMs: 0 }));
    open.set(delivery, setTimeout(release, this.#parts.holdLimitMs));

    return {
      get isOpen() {
        return open.has(delivery);
      },
      isRedelivery: delivery.fields.redelivered,
      canDelay: false,
      isNearLimit: redeliveries >= nearLimit,
      isLast: false,
      answer,
    };
  }

  /**
   * Returns a delivery that has reached the hold limit. A quorum queue counts that, so during a database outage the
   * consumer disconnects instead, and the messages stay in the queue until it ends.
   */
  async #release(isCounted: boolean, requeue: () => void): Promise<void> {
    const { intake } = this.#parts;
    if (isCounted) await intake.checkInbox();

    if (isCounted && intake.isPaused()) {
      intake.reconnect();
    } else {
      requeue();
    }
  }

  #tell(delivery: ConsumeMessage, kind: Answer['kind']): void {
    try {
      if (kind === 'ack') {
        this.#parts.channel.ack(delivery);
      } else {
        this.#parts.channel.nack(delivery, false, kind === 'requeue');
      }
    } catch {
      // The channel is closing: the message is redelivered, and the inbox recognises it.
    }
  }
}
