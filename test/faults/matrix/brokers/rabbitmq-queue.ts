import { connect, type ChannelModel, type ConfirmChannel, type ConsumeMessage } from 'amqplib';
import { randomUUID } from 'node:crypto';
import { RabbitmqServer } from '../../../brokers/support/rabbitmq-server.ts';
import type { Incoming, Queue, Restore } from '../contracts.ts';
import { AmqpWire } from './amqp-wire.ts';
import { BrokerProxy } from './proxy.ts';
import { sharedServer } from './shared-servers.ts';

const server = sharedServer(() => RabbitmqServer.start(RabbitmqServer.find()!));

/** A queue of one cell on the shared RabbitMQ. */
export class RabbitmqQueue implements Queue {
  readonly name = `q-${randomUUID()}`;
  readonly proxy: BrokerProxy<AmqpWire>;
  readonly #arguments: object;
  readonly #connection: ChannelModel;
  readonly #channel: ConfirmChannel;
  readonly #received: string[] = [];
  #copiedHeaders = {};
  #isAlarmed = false;
  #isDeleted = false;

  static async create(queueArguments: object): Promise<RabbitmqQueue> {
    const { url } = await server();
    const connection = await connect(`${url}?heartbeat=0`, { noDelay: true });
    // The cell's next call then fails.
    connection.on('error', () => {});
    const queue = new RabbitmqQueue(queueArguments, new URL(url), connection, await connection.createConfirmChannel());
    await queue.#declare();
    await queue.proxy.listen();

    return queue;
  }

  private constructor(queueArguments: object, url: URL, connection: ChannelModel, channel: ConfirmChannel) {
    this.proxy = new BrokerProxy(Number(url.port), link => new AmqpWire(link, () => this.#isAlarmed));
    this.#arguments = queueArguments;
    this.#connection = connection;
    this.#channel = channel;
  }

  /** The queue's process answers after it has handed out what it can. */
  async flush(): Promise<void> {
    await this.#ready();
  }

  async publish(messages: readonly Incoming[]): Promise<void> {
    for (const { id, key, document } of messages) {
      const headers = { ...this.#copiedHeaders, ...(key !== null && { 'ordering-key': key }) };
      this.#channel.sendToQueue(this.name, Buffer.from(document), { persistent: true, messageId: id, headers });
    }
    await this.#channel.waitForConfirms();
  }

  copyDeliveryCount(count: number): Restore {
    this.#copiedHeaders = { 'x-delivery-count': count };

    return () => void (this.#copiedHeaders = {});
  }

  async backlog(): Promise<number> {
    return this.proxy.wires.reduce((sum, wire) => sum + wire.unacknowledged, await this.#ready());
  }

  async received(): Promise<string[]> {
    const total = this.#received.length + (await this.#ready());
    if (total === this.#received.length) return this.#received;

    await new Promise<void>((resolve, reject) => {
      const read = (delivery: ConsumeMessage | null) => {
        if (this.#received.push(delivery!.properties.messageId as string) === total) resolve();
      };
      this.#channel.consume(this.name, read, { noAck: true, consumerTag: 'test' }).catch(reject);
    });
    await this.#channel.cancel('test');

    return this.#received;
  }

  async applyFlowControl(): Promise<Restore> {
    this.#isAlarmed = true;

    return () => {
      this.#isAlarmed = false;
      this.proxy.wires.forEach(wire => wire.unblock());
    };
  }

  async delete(): Promise<Restore> {
    this.#isDeleted = true;
    await this.#channel.deleteQueue(this.name);

    return () => this.#declare();
  }

  async drop(): Promise<void> {
    await this.proxy.stop();
    await this.#channel.deleteQueue(this.name);
    await this.#connection.close();
  }

  async #declare(): Promise<void> {
    await this.#channel.assertQueue(this.name, { durable: true, arguments: this.#arguments });
    this.#isDeleted = false;
  }

  async #ready(): Promise<number> {
    return this.#isDeleted ? 0 : (await this.#channel.checkQueue(this.name)).messageCount;
  }
}
