import { fieldsOf, keyOf, placeOf, restoreRecord, type KafkaRecord } from '../../../src/transports/kafka/record.ts';
import type { Deliveries, DeliveryHandle, Intake, Source } from '../../../src/transports/source.ts';
import type { Random } from '../../support/property.ts';
import type { Process, Rules } from './rules.ts';
import type { Sent, Setup } from './setup.ts';
import type { VirtualTime } from './virtual-time.ts';

export interface BrokerParts {
  readonly setup: Setup;
  readonly time: VirtualTime;
  readonly random: Random;
  readonly rules: Rules;
}

/** A model of a broker with its client. All deliver Kafka's records, because the consumer treats a delivery as opaque. */
export abstract class Broker<L extends Link = Link> {
  /** Whether it refuses new connections. */
  isDown = false;
  /** The connections that the broker takes for open, oldest first. */
  protected readonly links = new Set<L>();
  protected readonly parts: BrokerParts;

  constructor(parts: BrokerParts) {
    this.parts = parts;
  }

  abstract publish(sent: Sent): void;
  /** The messages that it would deliver to a new consumer. */
  abstract unfinished(): Sent[];
  /** Takes back deliveries from connections that stay open. */
  abstract rebalance(): void;
  protected abstract connect(process: Process, intake: Intake<KafkaRecord>): L;

  /** As if its stream were deleted and created again. */
  restartPositions(): void {}

  sourceFor(process: Process): Source<KafkaRecord> {
    return {
      broker: 'the broker',
      queue: 'orders',
      server: 'broker',
      addresses: ['orders'],
      addressOf: () => 'orders',
      logger: process.log,
      placeOf,
      fieldsOf,
      restore: restoreRecord,
      keyOf,
      bodyOf: ({ value }) => value!,
      traceOf: () => ({}),
      open: async intake => {
        await this.parts.time.sleep(this.parts.random.integer(1, 100));
        if (this.isDown || process.hasEnded) throw new Error('The broker is down.');

        this.parts.rules.note(process, 'connects');
        return this.connect(process, intake).start();
      },
    };
  }

  linkOf(process: Process): L | undefined {
    return [...this.links].find(link => link.process === process && link.isOpen);
  }
}

/** One connection. When it breaks, each side notices that in its own time, and answers are lost meanwhile. */
export abstract class Link implements Deliveries {
  readonly process: Process;
  readonly intake: Intake<KafkaRecord>;
  #onClosed!: (error: Error | undefined) => void;
  readonly closed = new Promise<Error | undefined>(resolve => (this.#onClosed = resolve));
  /** As far as the client knows. */
  isOpen = true;
  isBroken = false;
  protected readonly parts: BrokerParts;
  #isScheduled = false;

  constructor(parts: BrokerParts, process: Process, intake: Intake<KafkaRecord>) {
    this.parts = parts;
    this.process = process;
    this.intake = intake;
    intake.onChange(() => this.schedule());
  }

  protected abstract hasDeliveries(): boolean;
  protected abstract deliverNext(): void;
  /** The client's side of the end of the connection. */
  protected abstract abandon(): void;
  /** The broker's side. */
  protected abstract leave(): void;

  /** Returns what the consumer gets for this connection. */
  async start(): Promise<Deliveries> {
    return this;
  }

  async end(): Promise<void> {}

  async requeueAndClose(): Promise<void> {
    await this.parts.time.sleep(this.parts.random.oneOf([1, 1, 2000]));
    await this.close();
  }

  async close(error?: Error): Promise<void> {
    if (!this.isOpen) return;

    this.parts.rules.note(this.process, 'disconnects');
    this.isOpen = false;
    this.abandon();
    if (!this.isBroken) this.leave();
    this.#onClosed(error);
  }

  break(): void {
    const { time, random } = this.parts;
    if (this.isBroken) return;

    this.isBroken = this.parts.rules.hasBrokenConnection = true;
    time.after(random.oneOf([0, 50, 5000]), () => void this.close(new Error('The connection broke.')), this.process);
    time.after(random.oneOf([0, 50, 20_000]), () => this.leave());
  }

  /** Call it when a delivery may have become possible. A backlog arrives in small reads, as from a socket. */
  schedule(): void {
    const { time, random } = this.parts;
    if (this.#isScheduled || !this.#canDeliver()) return;

    const read = () => {
      for (let left = random.integer(1, 8); left > 0 && this.#canDeliver(); left--) this.deliverNext();
      this.#isScheduled = false;
      this.schedule();
    };
    this.#isScheduled = true;
    time.after(random.integer(0, 3), read, this.process);
  }

  #canDeliver(): boolean {
    return this.isOpen && !this.isBroken && this.hasDeliveries();
  }

  /** The broker acts halfway, so its answer may be outdated when it arrives. */
  protected async request<T>(act: () => T): Promise<T> {
    const { time, random } = this.parts;
    await time.sleep(random.integer(1, 20));
    if (!this.isOpen || this.isBroken) throw new Error('The request has failed.');

    const result = act();
    await time.sleep(random.integer(1, 20));
    return result;
  }

  /** Hands a delivery to the consumer, and shows it and its answer to the rules. */
  protected take(sent: Sent, record: KafkaRecord, handle: DeliveryHandle): void {
    const { rules } = this.parts;
    const answer = handle.answer.bind(handle);
    handle.answer = given => {
      if (handle.isOpen) rules.answered(this.process, sent, given);
      answer(given);
    };

    rules.delivered(this.process, sent, handle, this.intake.window);
    this.intake.take(record, handle);
  }
}

export function rawRecordOf({ id, label, key }: Sent, partition: number, offset: number, timestamp = 0) {
  return {
    topic: 'orders',
    partition,
    offset,
    timestamp,
    key: key === null ? null : Buffer.from(key),
    value: Buffer.from(JSON.stringify({ id, name: 'order.changed', version: '1', content: label })),
  };
}
