import { recordOf, type KafkaRecord } from '../../../src/transports/kafka/record.ts';
import type { Answer, DeliveryHandle, Intake } from '../../../src/transports/source.ts';
import { Broker, Link, rawRecordOf, type BrokerParts } from './broker.ts';
import type { Process } from './rules.ts';
import type { Sent } from './setup.ts';

interface Entry {
  readonly sent: Sent;
  readonly position: number;
  readonly sentAt: number;
  deliveries: number;
  holder: QueueLink | null;
  dueAt: number;
}

const ackWaitMs = 30_000;
const maxAckPending = 1000;
/** RabbitMQ's source reports the 15th of 20 redeliveries. */
const deliveriesNearLimit = 6;

/** A queue delivers its oldest ready message, keeps a returned one in its place, and drops it at the delivery limit. */
export class QueueBroker extends Broker<QueueLink> {
  readonly entries: Entry[] = [];
  #published = 0;

  get oldestLink(): QueueLink | undefined {
    return this.links.values().next().value;
  }

  publish(sent: Sent): void {
    this.entries.push({
      sent,
      position: this.#published++,
      sentAt: Date.now() * 1000,
      deliveries: 0,
      holder: null,
      dueAt: 0,
    });
    this.#offer();
  }

  unfinished(): Sent[] {
    return this.entries.map(({ sent }) => sent);
  }

  /** RabbitMQ's source reconnects to raise its prefetch. */
  rebalance(): void {
    const link = this.oldestLink;
    if (link instanceof RedeliveringLink) this.parts.time.after(0, () => link.intake.reconnect(), link.process);
  }

  override restartPositions(): void {
    if (this.entries.length === 0) this.#published = 0;
  }

  nextReady(): Entry | undefined {
    return this.entries.find(({ holder, dueAt }) => holder === null && dueAt <= this.parts.time.now);
  }

  settle(entry: Entry, answer: Answer): void {
    const { setup, time, rules } = this.parts;
    const isDropped = answer.kind === 'requeue' && entry.deliveries >= setup.deliveryLimit;
    if (isDropped) rules.dropped(entry.holder!.process, entry.sent, entry.holder!.isBroken);

    if (answer.kind === 'requeue' && !isDropped) {
      entry.holder = null;
      entry.dueAt = time.now + (setup.broker === 'delaying' ? answer.afterMs : 0);
      time.after(entry.dueAt - time.now, () => this.#offer());
    } else {
      this.entries.splice(this.entries.indexOf(entry), 1);
      this.#offer();
    }
  }

  remove(link: QueueLink, afterMs: number): void {
    this.links.delete(link);
    for (const entry of this.entries.filter(({ holder }) => holder === link)) {
      this.settle(entry, { kind: 'requeue', afterMs });
    }
    this.#offer();
  }

  protected connect(process: Process, intake: Intake<KafkaRecord>): QueueLink {
    const Class = this.parts.setup.broker === 'delaying' ? DelayingLink : RedeliveringLink;
    const link = new Class(this.parts, process, intake, this);
    this.links.add(link);
    this.#offer();
    return link;
  }

  #offer(): void {
    for (const link of this.links) link.schedule();
  }
}

abstract class QueueLink extends Link {
  protected readonly queue: QueueBroker;
  protected readonly unanswered = new Set<DeliveryHandle>();

  constructor(parts: BrokerParts, process: Process, intake: Intake<KafkaRecord>, queue: QueueBroker) {
    super(parts, process, intake);
    this.queue = queue;
  }

  protected abandon(): void {
    this.unanswered.clear();
  }

  protected deliver(entry: Entry, traits: Omit<DeliveryHandle, 'isOpen' | 'isRedelivery' | 'answer'>): DeliveryHandle {
    const { unanswered } = this;
    const handle: DeliveryHandle = {
      ...traits,
      isRedelivery: entry.deliveries++ > 0,
      get isOpen() {
        return unanswered.has(handle);
      },
      answer: answer => {
        if (unanswered.delete(handle) && !this.isBroken) this.queue.settle(entry, answer);
      },
    };
    entry.holder = this;
    unanswered.add(handle);
    this.take(entry.sent, recordOf(rawRecordOf(entry.sent, 0, entry.position)), handle);
    return handle;
  }
}

/** Like RabbitMQ: it pushes up to the prefetch, even during a stop, and requeues at once when a connection ends. */
class RedeliveringLink extends QueueLink {
  #firstDeliveries = 0;

  async end(): Promise<void> {}

  protected hasDeliveries(): boolean {
    const { isExclusive } = this.parts.setup;
    const { size, maxHeld } = this.intake.window;
    const hasRoom = isExclusive
      ? this.queue.oldestLink === this && this.unanswered.size < maxHeld
      : this.unanswered.size < size || this.intake.freeCapacity(size) > 0;

    return hasRoom && this.queue.nextReady() !== undefined;
  }

  protected deliverNext(): void {
    const { setup, time } = this.parts;
    const entry = this.queue.nextReady()!;
    const handle = this.deliver(entry, {
      firstDeliveriesBefore: entry.deliveries === 0 ? this.#firstDeliveries++ : this.#firstDeliveries,
      canDelay: false,
      isNearLimit: entry.deliveries >= setup.deliveryLimit - deliveriesNearLimit,
      isLast: false,
    });
    time.after(setup.holdLimitMs, () => void this.#returnAtHoldLimit(handle));
  }

  protected leave(): void {
    this.queue.remove(this, 0);
  }

  async #returnAtHoldLimit(handle: DeliveryHandle): Promise<void> {
    if (handle.isOpen && handle.isRedelivery) await this.intake.checkInbox();
    if (!handle.isOpen || this.intake.stopping.aborted) return;

    if (handle.isRedelivery && this.intake.isPaused()) this.intake.reconnect();
    else this.intake.requeueKey(handle);
  }
}

/** Like NATS JetStream: it serves pull requests, delays redeliveries, and returns lost ones after `ack_wait`. */
class DelayingLink extends QueueLink {
  #pulled = 0;
  #hasEnded = false;

  async end(): Promise<void> {
    await this.parts.time.sleep(this.parts.random.oneOf([10, 250, 2000]));
    this.#hasEnded = true;
  }

  override async requeueAndClose(handles: readonly DeliveryHandle[]): Promise<void> {
    for (const handle of handles) handle.answer({ kind: 'requeue', afterMs: 0 });
    this.parts.rules.check(this.unanswered.size === 0, 'a stop returns all deliveries', this.process.name);
    await this.close();
  }

  protected hasDeliveries(): boolean {
    this.#pulled ||= this.intake.freeCapacity();
    const next = this.#pulled > 0 && !this.#hasEnded ? this.queue.nextReady() : undefined;

    // All entries before the next are pending.
    return next !== undefined && this.queue.entries.indexOf(next) < (this.parts.setup.isExclusive ? 1 : maxAckPending);
  }

  protected deliverNext(): void {
    const entry = this.queue.nextReady()!;
    const isLast = entry.deliveries + 1 >= this.parts.setup.deliveryLimit;
    this.deliver(entry, { position: entry.position, sentAt: entry.sentAt, canDelay: true, isNearLimit: false, isLast });
    this.#pulled--;
  }

  protected leave(): void {
    this.queue.remove(this, ackWaitMs);
  }
}
