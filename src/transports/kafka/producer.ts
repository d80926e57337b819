import { sha256 } from '../../core/basics/text.ts';
import { WakeUp } from '../../core/loops/waiting.ts';
import type { Connection } from '../lazy-connection.ts';
import {
  concurrencyLimit,
  connect,
  createClient,
  disconnect,
  loadClients,
  watchLog,
  type KafkaError,
  type ProducerClient,
} from './client.ts';
import { errorCodes } from './error-codes.ts';
import type { KafkaConfig } from './properties.ts';

export interface OutgoingRecord {
  readonly id: string;
  readonly topic: string;
  readonly key: string | null;
  readonly value: Buffer;
  readonly headers: ReadonlyArray<readonly [name: string, value: string]>;
}

/** A receipt if Kafka has stored the record, and null if the client is still trying. */
export type Report = string | KafkaError | null;

interface DeliveryReport {
  readonly opaque: number;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

/** One record that was passed to the client. */
interface Delivery {
  readonly startedAt: number;
  report: Report;
  onReport: () => void;
}

/** How long `send()` waits for the next report, at least. */
const patienceMs = 3000;
/** The same while a partition is stalled, because each batch with a record for it waits this long. */
const stalledPatienceMs = 100;
/** How long a stall or a late receipt is remembered. It exceeds the relay's delay for an unavailable destination. */
const memoryMs = 60_000;
const refreshTimeoutMs = 2000;
/** Shorter than the relay's timeout, whose error would hide the cause. */
const connectTimeoutMs = 5000;

/**
 * One client of the relay. The client retries a record until `message.timeout.ms` if its partition has no leader, too
 * few in-sync replicas or a frozen broker, and tells nothing meanwhile. `send()` doesn't wait for such a record.
 */
export class Producer implements Connection {
  readonly #failure = Promise.withResolvers<Error>();
  /** Resolves after a fatal error. From all others, the client recovers by itself. */
  readonly closed = this.#failure.promise;
  /** Runs one call at a time, so that a record that is sent alone shares its batch with none of another relay. */
  readonly inTurn = concurrencyLimit(1);
  readonly #client: ProducerClient;
  /** By `opaque`, which is a number because the addon never frees that of a record that is unreported at the close. */
  readonly #unreported = new Map<number, Delivery>();
  /** By fingerprint, the records that `send()` has stopped waiting for. A retry joins them instead of adding a copy. */
  readonly #overdue = new Map<string, Delivery>();
  #lastOpaque = 0;
  #latencyMs = 0;
  /** When a record was first and last found stalled, with no gap of `memoryMs` between. */
  #stall = { from: -Infinity, to: -Infinity };
  #isClosed = false;
  /** The client's last warning since a record was stored. Its errors don't name a cause, such as a wrong password. */
  #warning: string | null = null;

  private constructor(client: ProducerClient) {
    this.#client = client;
    // `disconnect()` calls `flush()`, which would wait 5 s for overdue records.
    client.flush = (_, done) => done(null);
    client.on('delivery-report', (error: KafkaError | null, report: DeliveryReport) => this.#receive(error, report));
    watchLog(client, text => (this.#warning = text));
  }

  static async connect(config: KafkaConfig): Promise<Producer> {
    const client = createClient((await loadClients()).Producer, config);
    const producer = new Producer(client);
    await connect(client, connectTimeoutMs);
    // Before the connect, this call crashes the process.
    client.setPollInBackground(true);

    return producer;
  }

  /**
   * Whether a stall has lasted so long that only a new client may end it. librdkafka ignores the leaders of a re-created
   * topic if their epochs are lower than those of the deleted one.
   */
  get needsReplacing(): boolean {
    return this.#stall.to - this.#stall.from >= memoryMs;
  }

  /** Returns a report for each record. Rejects only if the signal is aborted or the producer is closed. */
  async send(records: readonly OutgoingRecord[], signal: AbortSignal): Promise<Report[]> {
    this.#throwIfEnded(signal);
    const deliveries = records.map(record => this.#takeOverdue(record) ?? this.#produce(record));
    const isStalled = this.#isStalled;
    // A cluster that is slow as a whole is waited for: another relay's retries would only add to its load.
    const quietMs = Math.max(isStalled ? stalledPatienceMs : patienceMs, 4 * this.#latencyMs);
    await reportsOf(deliveries, quietMs, signal);

    for (const [index, delivery] of deliveries.entries()) {
      if (delivery.report !== null) continue;

      this.#keepOverdue(records[index]!, delivery);
      // During a stall, even a healthy record can miss the short wait, so only a timed-out one prolongs it.
      if (!isStalled) this.#noteStall();
    }
    this.#throwIfEnded(signal);

    return deliveries.map(({ report }) => report);
  }

  /** Refreshes the metadata of the client's topics. Resolves with the error if no broker answers. */
  refresh(): Promise<KafkaError | null> {
    return new Promise(resolve => this.#client.getMetadata({ allTopics: false, timeout: refreshTimeoutMs }, resolve));
  }

  /** Adds the client's last warning to the text of an error. */
  explain(text: string): string {
    return this.#warning === null ? text : `${text} The client's last warning: ${this.#warning}`;
  }

  /** Drops the unreported records. The relay sends them again. */
  close(): Promise<void> {
    this.#isClosed = true;
    for (const delivery of this.#unreported.values()) delivery.onReport();
    this.#unreported.clear();
    this.#overdue.clear();

    return disconnect(this.#client);
  }

  get #isStalled(): boolean {
    return performance.now() - this.#stall.to < memoryMs;
  }

  #noteStall(): void {
    const now = performance.now();
    this.#stall = { from: this.#isStalled ? this.#stall.from : now, to: now };
  }

  #throwIfEnded(signal: AbortSignal): void {
    signal.throwIfAborted();
    if (this.#isClosed) throw new Error('The producer is closed.');
  }

  #takeOverdue(record: OutgoingRecord): Delivery | undefined {
    if (this.#overdue.size === 0) return undefined;

    const fingerprint = fingerprintOf(record);
    const delivery = this.#overdue.get(fingerprint);
    this.#overdue.delete(fingerprint);

    return delivery;
  }

  #keepOverdue(record: OutgoingRecord, delivery: Delivery): void {
    const fingerprint = fingerprintOf(record);
    const forget = () => void (this.#overdue.get(fingerprint) === delivery && this.#overdue.delete(fingerprint));
    this.#overdue.set(fingerprint, delivery);
    // The retry may go to another relay, and never collect the receipt.
    delivery.onReport = () => (typeof delivery.report === 'string' ? setTimeout(forget, memoryMs).unref() : forget());
  }

  #produce({ topic, key, value, headers }: OutgoingRecord): Delivery {
    const delivery: Delivery = { startedAt: performance.now(), report: null, onReport: () => {} };
    const opaque = ++this.#lastOpaque;
    const nativeHeaders = headers.map(([name, text]) => ({ [name]: whole(text) }));
    try {
      this.#client.produce(topic, null, value, key && whole(key), null, opaque, nativeHeaders);
      this.#unreported.set(opaque, delivery);
    } catch (error) {
      delivery.report = error as KafkaError;
      if (delivery.report.code === errorCodes.ERR__FATAL) {
        this.#failure.resolve(new Error(this.explain('The Kafka producer has failed.')));
      }
    }

    return delivery;
  }

  #receive(error: KafkaError | null, { opaque, topic, partition, offset }: DeliveryReport): void {
    const delivery = this.#unreported.get(opaque);
    if (delivery === undefined) return;

    if (error === null) {
      this.#latencyMs = performance.now() - delivery.startedAt;
      this.#warning = null;
    } else if (error.code === errorCodes.ERR__MSG_TIMED_OUT) {
      this.#noteStall();
    }
    this.#unreported.delete(opaque);
    delivery.report = error ?? `${topic}:${partition}:${offset}`;
    delivery.onReport();
  }
}

/** Resolves when all deliveries have a report, when none has got one for `quietMs`, or on abort. */
async function reportsOf(deliveries: readonly Delivery[], quietMs: number, signal: AbortSignal): Promise<void> {
  const awaited = new Set(deliveries.filter(({ report }) => report === null));
  if (awaited.size === 0) return;

  const end = new WakeUp();
  // After a blocked event loop, timers run before the reports that have arrived meanwhile.
  const timer = setTimeout(() => {
    const { size } = awaited;
    setImmediate(() => awaited.size === size && end.notify());
  }, quietMs);
  for (const delivery of awaited) {
    delivery.onReport = () => (awaited.delete(delivery) && awaited.size > 0 ? timer.refresh() : end.notify());
  }

  await end.wait(null, signal);
  clearTimeout(timer);
}

/** The id alone isn't enough: the outboxes of several databases may share a transport. */
function fingerprintOf({ id, topic, key, value }: OutgoingRecord): string {
  return sha256(JSON.stringify([id, topic, key]) + value.toString('latin1'));
}

/** The addon ends a string at its first NUL. */
function whole(text: string): string | Buffer {
  return text.includes('\0') ? Buffer.from(text) : text;
}
