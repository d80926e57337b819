import { jetstreamManager, type ConsumerConfig, type JetStreamManager } from '@nats-io/jetstream';
import { connect, headers, type NatsConnection } from '@nats-io/transport-node';
import { randomUUID } from 'node:crypto';
import { NatsServer } from '../../../brokers/support/nats-server.ts';
import type { Incoming, Queue, Restore } from '../contracts.ts';
import { NatsWire, realAckWaitNs, type Durable } from './nats-wire.ts';
import { BrokerProxy } from './proxy.ts';
import { sharedServer } from './shared-servers.ts';

const server = sharedServer(() => NatsServer.start(NatsServer.find()!));
/** Real time for a request, far above what an overloaded machine needs. */
const timeout = 120_000;

/** A stream of one cell on the shared NATS server. Its subject and its durable consumer have the same name. */
export class NatsStream implements Queue, Durable {
  readonly name = `s-${randomUUID().slice(0, 8)}`;
  readonly proxy: BrokerProxy<NatsWire>;
  isDeleted = false;
  readonly #connection: NatsConnection;
  readonly #manager: JetStreamManager;
  readonly #config: Partial<ConsumerConfig>;
  /** The functions that cancel a redelivery, by the message's sequence number. */
  readonly #redeliveries = new Map<string, () => void>();
  readonly #naks: Array<Promise<unknown>> = [];
  readonly #received: string[] = [];
  #lastRead = 0;
  #flushes = 0;

  static async create(config: Partial<ConsumerConfig> = {}): Promise<NatsStream> {
    const { url } = await server();
    const connection = await connect({ servers: url, timeout, noAsyncTraces: true });
    const stream = new NatsStream(new URL(url), connection, await jetstreamManager(connection, { timeout }), config);
    await stream.#declare();
    await stream.proxy.listen();

    return stream;
  }

  private constructor(
    url: URL,
    connection: NatsConnection,
    manager: JetStreamManager,
    config: Partial<ConsumerConfig>,
  ) {
    this.proxy = new BrokerProxy(Number(url.port), link => new NatsWire(link, this));
    this.#connection = connection;
    this.#manager = manager;
    this.#config = config;
  }

  get room(): number {
    const isPolling = this.proxy.wires.some(wire => wire.isPolling);

    return isPolling ? 0 : (this.#config.max_ack_pending ?? Infinity) - this.#redeliveries.size;
  }

  redeliverAfter(subject: string, ms: number | null): void {
    const sequence = subject.split('.')[5]!;
    const nak = () => {
      this.#redeliveries.delete(sequence);
      this.#naks.push(this.#connection.request(subject, '-NAK', { timeout }));
    };

    this.#redeliveries.get(sequence)?.();
    this.#redeliveries.delete(sequence);
    if (ms !== null && !this.isDeleted) this.#redeliveries.set(sequence, this.proxy.clock.after(ms, nak));
  }

  async flush(): Promise<void> {
    await Promise.all(this.#naks.splice(0));

    // The first wire gets all that it has room for, so they take turns.
    const { wires } = this.proxy;
    const first = this.#flushes++ % wires.length;
    for (const wire of [...wires.slice(first), ...wires.slice(0, first)]) {
      await this.proxy.untilAnswered();
      wire.poll();
    }
  }

  async publish(messages: readonly Incoming[]): Promise<void> {
    const jetstream = this.#manager.jetstream();

    for (const { id, key, document } of this.isDeleted ? [] : messages) {
      const fields = headers();
      if (key !== null) fields.set('ordering-key', key);
      await jetstream.publish(this.name, document, { msgID: id, headers: fields, timeout });
    }
  }

  async backlog(): Promise<number> {
    if (this.isDeleted) return 0;

    const { num_pending, num_ack_pending } = await this.#manager.consumers.info(this.name, this.name);
    return num_pending + num_ack_pending;
  }

  async received(): Promise<string[]> {
    const { last_seq } = (await this.#manager.streams.info(this.name)).state;
    const sequences = Array.from({ length: last_seq - this.#lastRead }, () => ++this.#lastRead);
    const stored = await Promise.all(sequences.map(seq => this.#manager.streams.getMessage(this.name, { seq })));
    this.#received.push(...stored.map(message => message!.header.get('Nats-Msg-Id')));

    return this.#received;
  }

  /** JetStream doesn't block publishers. A stream that is full refuses their messages. */
  async applyFlowControl(): Promise<Restore> {
    const { messages } = (await this.#manager.streams.info(this.name)).state;
    await this.#manager.streams.update(this.name, { max_msgs: messages + 1, discard: 'new' });

    return async () => void (await this.#manager.streams.update(this.name, { max_msgs: -1 }));
  }

  /** A subscriber takes over the subject, and replies like a replicated stream that knows an id but lost its message. */
  async confirmWithoutStoring(): Promise<Restore> {
    const { name } = this;
    const reply = JSON.stringify({ stream: name, seq: 0, duplicate: true });
    const subscription = this.#connection.subscribe(name, { callback: (_, message) => void message.respond(reply) });
    await this.#manager.streams.update(name, { subjects: [`${name}-unused`] });

    return async () => {
      subscription.unsubscribe();
      await this.#manager.streams.update(name, { subjects: [name] });
    };
  }

  async delete(): Promise<Restore> {
    this.isDeleted = true;
    this.#redeliveries.forEach(cancel => cancel());
    await this.flush();
    await this.#manager.streams.delete(this.name);

    return () => this.#declare();
  }

  async drop(): Promise<void> {
    await this.proxy.stop();
    if (!this.isDeleted) await this.delete();
    await this.#connection.close();
  }

  async #declare(): Promise<void> {
    const { name } = this;
    await this.#manager.streams.add({ name, subjects: [name] });
    await this.#manager.consumers.add(name, {
      durable_name: name,
      ack_policy: 'explicit',
      ack_wait: realAckWaitNs,
      ...this.#config,
    });
    this.isDeleted = false;
    this.#lastRead = 0;
  }
}
