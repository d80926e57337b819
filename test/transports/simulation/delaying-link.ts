import type { KafkaRecord } from '../../../src/transports/kafka/record.ts';
import { openDurable } from '../../../src/transports/nats/consumer.ts';
import type { Answer, Deliveries, Intake } from '../../../src/transports/source.ts';
import { Link, type BrokerParts } from './broker.ts';
import type { Entry, QueueBroker } from './queue-broker.ts';
import type { Process } from './rules.ts';

const ackWaitMs = 30_000;

/**
 * Like NATS JetStream and its client: it serves pull requests, delays redeliveries, and takes a message back only when
 * nobody has reported progress for `ack_wait`. The library's own code pulls, keeps the lease and hands over.
 */
export class DelayingLink extends Link {
  readonly #queue: QueueBroker;
  readonly #entries = new WeakMap<object, Entry>();
  #pull: Pull | undefined;

  constructor(parts: BrokerParts, process: Process, intake: Intake<KafkaRecord>, queue: QueueBroker) {
    super(parts, process, intake);
    this.#queue = queue;
  }

  override start(): Promise<Deliveries> {
    const consumer = {
      info: async (isCached = false) => (isCached ? this.#info() : this.request(() => this.#info())),
      fetch: async (options: { max_messages: number; expires: number }) => this.#fetch(options),
    };
    const connection = {
      client: { async *status() {} },
      jetstream: { consumers: { get: async () => consumer } },
      closed: this.closed,
      flush: () => this.parts.time.sleep(this.parts.random.oneOf([1, 1, 2000])),
      close: () => this.close(),
      fail: (error: Error) => void this.close(error),
    };

    return openDurable(connection as never, 'orders', 'billing', {
      ...this.intake,
      take: (message, handle) => {
        const { sent, record } = this.#entries.get(message)!;
        this.take(sent, record, handle);
      },
    });
  }

  protected hasDeliveries(): boolean {
    const next = this.#pull?.isOpen ? this.#queue.nextReady() : undefined;

    // All entries before the next are pending.
    return next !== undefined && this.#queue.entries.indexOf(next) < this.parts.setup.maxAckPending;
  }

  protected deliverNext(): void {
    const { time } = this.parts;
    const entry = this.#queue.handTo(this);
    const { record, deliveries } = entry;
    let reportedAt = time.now;
    const expire = () => {
      if (entry.holder !== this || entry.deliveries !== deliveries) return;

      if (time.now < reportedAt + ackWaitMs) time.after(reportedAt + ackWaitMs - time.now, expire);
      else this.#queue.settle(entry, { kind: 'requeue', afterMs: 0 }, true);
    };
    const isConnected = () => this.isOpen && !this.isBroken;
    const answer = (given: Answer) => isConnected() && this.#queue.settle(entry, given);
    const message = {
      seq: record.offset,
      redelivered: deliveries > 1,
      info: {
        deliverySequence: this.#queue.deliveries,
        deliveryCount: deliveries,
        timestampNanos: record.timestamp * 1e6,
      },
      ack: () => answer({ kind: 'ack' }),
      term: () => answer({ kind: 'reject' }),
      nak: (afterMs: number) => answer({ kind: 'requeue', afterMs }),
      working: () => isConnected() && (reportedAt = time.now),
    };

    time.after(ackWaitMs, expire);
    this.#entries.set(message, entry);
    this.#pull!.add(message);
  }

  protected abandon(): void {
    this.#pull?.close();
  }

  protected leave(): void {
    const { process, isBroken, intake } = this;
    const isGraceful = intake.stopping.aborted && !isBroken && !process.hasLostDatabase;
    const left = this.#queue.remove(this);
    this.parts.rules.check(!isGraceful || left.length === 0, 'a stop returns all deliveries', process.name);
  }

  #info() {
    const { maxAckPending, deliveryLimit } = this.parts.setup;
    const { entries, deliveries } = this.#queue;
    const pending = entries.filter(each => each.deliveries > 0).length;

    return {
      config: {
        ack_policy: 'explicit',
        ack_wait: ackWaitMs * 1e6,
        max_ack_pending: maxAckPending,
        max_deliver: deliveryLimit,
      },
      delivered: { consumer_seq: deliveries },
      num_ack_pending: pending,
      num_pending: entries.length - pending,
    };
  }

  #fetch({ max_messages: size, expires }: { max_messages: number; expires: number }): Pull {
    if (!this.isOpen) throw new Error('The connection is closed.');

    const pull = (this.#pull = new Pull(size));
    this.parts.time.after(expires, () => pull.close(), this.process);
    this.schedule();
    return pull;
  }
}

/** A pull request, which ends when it is filled, expires or is closed. */
class Pull {
  readonly #messages: object[] = [];
  #missing: number;
  #onChange = () => {};

  constructor(size: number) {
    this.#missing = size;
  }

  get isOpen(): boolean {
    return this.#missing > 0;
  }

  add(message: object): void {
    this.#messages.push(message);
    this.#missing--;
    this.#onChange();
  }

  close(): void {
    this.#missing = 0;
    this.#onChange();
  }

  async *[Symbol.asyncIterator]() {
    while (this.isOpen || this.#messages.length > 0) {
      if (this.#messages.length > 0) yield this.#messages.shift();
      else await new Promise<void>(resolve => (this.#onChange = resolve));
    }
  }
}
