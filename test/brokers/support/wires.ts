import { jetstreamManager, type JetStreamManager } from '@nats-io/jetstream';
import { connect as connectNats, type NatsConnection } from '@nats-io/transport-node';
import { connect, type Channel, type ChannelModel, type ConsumeMessage } from 'amqplib';
import type { EntityManager } from '@mikro-orm/postgresql';
import type { Jobs, Message } from '../../../src/index.ts';
import type { HandleMessage } from '../../../src/transports/message-handler.ts';
import { nats, type Nats, type NatsOptions } from '../../../src/transports/nats/index.ts';
import { rabbitmq, type Rabbitmq, type RabbitmqOptions } from '../../../src/transports/rabbitmq/index.ts';
import { runSample, sampleWith } from '../../project/docs/support/run-sample.ts';
import { Log } from '../../executor/support/log.ts';
import { eventually } from '../../faults/processes/support/wait.ts';
import { LoadBalancer } from './load-balancer.ts';
import { NatsServer } from './nats-server.ts';
import { RabbitmqServer } from './rabbitmq-server.ts';

/** A broker that the manual's script has set up, and a plain client that shows what was sent to it. */
export type Wire = RabbitmqWire | NatsWire;

/** A `read` for either broker, which also gets the delivery's body. */
export type Read = (body: string, delivery: unknown) => Message;

/** The largest message of both brokers, in bytes. */
export const maxSize = 1024 * 1024;

export class RabbitmqWire {
  server!: RabbitmqServer;
  channel!: Channel;
  /** Counts the connections of the transport. */
  proxy!: LoadBalancer;
  #connection!: ChannelModel;
  #broker?: Rabbitmq;

  async start(): Promise<void> {
    this.server = await RabbitmqServer.start(RabbitmqServer.find()!, [`max_message_size = ${maxSize}`]);
    this.#connection = await connect(this.server.url);
    this.channel = await this.#connection.createChannel();
  }

  async setUp(): Promise<void> {
    const amqp = { connect: () => connect(this.server.url) };
    await runSample(sampleWith('docs/brokers.md', 'assertExchange'), { amqp });
    this.proxy = await LoadBalancer.start([this.server.url]);
  }

  /** Connects with the smallest frames that the server accepts. */
  open(write: RabbitmqOptions['write'], exchange = 'events'): Rabbitmq {
    const url = `amqp://guest:guest@127.0.0.1:${this.proxy.port}?frameMax=8192`;
    return (this.#broker = rabbitmq({ url, exchange, write, logger: new Log() }));
  }

  consume(jobs: Jobs<EntityManager>, read: Read, handle: HandleMessage<EntityManager>) {
    return this.#broker!.consume(jobs, { queue: 'billing', read: got => read(got.content.toString(), got) }, handle);
  }

  /** Removes and returns the waiting messages. */
  async received(queue = 'billing') {
    const { messageCount } = await this.channel.checkQueue(queue);
    const deliveries: ConsumeMessage[] = [];
    const { consumerTag } = await this.channel.consume(queue, got => deliveries.push(got!), { noAck: true });
    await eventually(() => deliveries.length >= messageCount);
    await this.channel.cancel(consumerTag);

    return deliveries.map(({ content: body, properties }) => {
      const { 'x-delivery-count': _, ...headers } = properties.headers!;
      return { id: properties.messageId as string, body, headers, properties };
    });
  }

  async tearDown(): Promise<void> {
    await this.#broker?.close();
    await this.proxy.stop();
    await this.channel.purgeQueue('billing');
  }

  async stop(): Promise<void> {
    await this.#connection.close();
    await this.server.stop();
  }
}

export class NatsWire {
  server!: NatsServer;
  /** Counts the connections of the transport. */
  proxy!: LoadBalancer;
  #connection!: NatsConnection;
  #streams!: JetStreamManager['streams'];
  #broker?: Nats;

  async start(): Promise<void> {
    this.server = await NatsServer.start(NatsServer.find()!);
    this.#connection = await connectNats({ servers: this.server.url });
    this.#streams = (await jetstreamManager(this.#connection)).streams;
  }

  async setUp(): Promise<void> {
    const scope = { connect: () => connectNats({ servers: this.server.url }), jetstreamManager };
    await runSample(sampleWith('docs/brokers.md', 'jetstreamManager'), scope);
    this.proxy = await LoadBalancer.start([this.server.url]);
  }

  open(write: NatsOptions['write']): Nats {
    return (this.#broker = nats({ connection: { servers: `127.0.0.1:${this.proxy.port}` }, write, logger: new Log() }));
  }

  consume(jobs: Jobs<EntityManager>, read: Read, handle: HandleMessage<EntityManager>) {
    const source = { stream: 'events', durable: 'billing' };
    return this.#broker!.consume(jobs, { ...source, read: got => read(got.string(), got) }, handle);
  }

  /** Removes and returns the stored messages. */
  async received() {
    const { state } = await this.#streams.info('events');
    const messages = [];
    for (let seq = state.first_seq; messages.length < state.messages; seq++) {
      const { data, header } = (await this.#streams.getMessage('events', { seq }))!;
      const headers = Object.fromEntries(header.keys().map(name => [name, header.get(name)]));
      messages.push({ id: header.get('Nats-Msg-Id'), body: Buffer.from(data), headers });
    }
    await this.#streams.purge('events');
    return messages;
  }

  async tearDown(): Promise<void> {
    await this.#broker?.close();
    await this.proxy.stop();
    await this.#streams.delete('events');
  }

  async stop(): Promise<void> {
    await this.#connection.close();
    await this.server.stop();
  }
}
