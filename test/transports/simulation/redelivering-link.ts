import type { KafkaRecord } from '../../../src/transports/kafka/record.ts';
import { Admission } from '../../../src/transports/rabbitmq/admission.ts';
import { CrashLoopGuard } from '../../../src/transports/rabbitmq/crash-loop-guard.ts';
import type { Deliveries, DeliveryHandle, Intake } from '../../../src/transports/source.ts';
import { Link, type BrokerParts } from './broker.ts';
import type { QueueBroker } from './queue-broker.ts';
import type { Process } from './rules.ts';

/** RabbitMQ's source reports the 15th of 20 redeliveries. */
const deliveriesNearLimit = 6;

/**
 * Like RabbitMQ: it pushes up to the prefetch, even during a stop, and requeues at once when a connection ends. The
 * library's `SoleSubscriber` decides when it subscribes.
 */
export class RedeliveringLink extends Link {
  isSubscribed = false;
  readonly #queue: QueueBroker;
  readonly #unanswered = new Set<DeliveryHandle>();
  readonly #ended = new AbortController();

  constructor(parts: BrokerParts, process: Process, intake: Intake<KafkaRecord>, queue: QueueBroker) {
    super(parts, process, intake);
    this.#queue = queue;
  }

  override async start(): Promise<Deliveries> {
    const { intake } = this;
    // A queue without ready messages passes the guard against crash loops, whose wait the seed doesn't determine.
    const state = () => ({ queue: '', messageCount: 0, consumerCount: this.#queue.subscribers.length });
    const checkQueue = () => this.request(state);
    const subscribe = () => this.request(() => this.#subscribe());
    const ended = AbortSignal.any([this.#ended.signal, intake.stopping]);
    const admission = new Admission({
      intake,
      guard: new CrashLoopGuard(),
      prefetch: 1000,
      checkQueue,
      subscribe,
      ended,
    });
    const receiving = checkQueue()
      .then(queue => admission.trySubscribe(queue))
      .then(() => admission.run());
    receiving.catch((error: Error) => this.close(error));

    return this;
  }

  isStandby(): boolean {
    return this.intake.needsOrder && (!this.isSubscribed || this.#ended.signal.aborted);
  }

  override async end(): Promise<void> {
    this.#ended.abort();
  }

  protected hasDeliveries(): boolean {
    const { size, maxHeld } = this.intake.window;
    const prefetch = this.intake.needsOrder ? maxHeld : size;
    const hasRoom = this.#unanswered.size < prefetch || this.intake.freeCapacity(prefetch) > 0;

    return this.isSubscribed && hasRoom && this.#queue.nextReady() !== undefined;
  }

  protected deliverNext(): void {
    const { setup, time } = this.parts;
    const entry = this.#queue.handTo(this);
    const unanswered = this.#unanswered;
    const handle: DeliveryHandle = {
      get isOpen() {
        return unanswered.has(handle);
      },
      isRedelivery: entry.deliveries > 1,
      canDelay: false,
      isNearLimit: entry.deliveries > setup.deliveryLimit - deliveriesNearLimit,
      isLast: false,
      answer: answer => {
        if (unanswered.delete(handle) && !this.isBroken) this.#queue.settle(entry, answer);
      },
    };
    unanswered.add(handle);
    this.take(entry.sent, entry.record, handle);
    time.after(setup.holdLimitMs, () => void this.#returnAtHoldLimit(handle));
  }

  protected abandon(): void {
    this.#ended.abort();
    this.#unanswered.clear();
  }

  protected leave(): void {
    for (const entry of this.#queue.remove(this)) {
      this.#queue.settle(entry, { kind: 'requeue', afterMs: 0 }, this.isBroken);
    }
  }

  #subscribe(): void {
    this.parts.rules.note(this.process, 'subscribes');
    this.isSubscribed = true;
    this.schedule();
  }

  async #returnAtHoldLimit(handle: DeliveryHandle): Promise<void> {
    if (handle.isOpen && handle.isRedelivery) await this.intake.checkInbox();
    if (!handle.isOpen || this.#ended.signal.aborted) return;

    if (handle.isRedelivery && this.intake.isPaused()) this.intake.reconnect();
    else this.intake.requeueKey(handle);
  }
}
