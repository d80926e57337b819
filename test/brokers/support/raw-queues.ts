import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect as connectToNats, headers as natsHeaders } from '@nats-io/transport-node';
import { connect } from 'amqplib';
import { NatsServer } from './nats-server.ts';
import { RabbitmqServer } from './rabbitmq-server.ts';

/** A broker whose queues take any bytes and headers, as another service would send them. */
export interface RawServer {
  readonly url: string;
  /**
   * @param deliveries after how many the broker drops a message
   * @param durable further settings of a NATS consumer
   */
  declare(name: string, deliveries?: number, durable?: object): Promise<RawQueue>;
  stop(): Promise<void>;
}

export interface RawQueue {
  readonly source: object;
  send(body: string | Uint8Array, headers?: Record<string, unknown>): Promise<void>;
  /** How many messages the broker has dead-lettered or terminated. */
  rejected(): number;
}

export const rawServers = [
  { title: 'RabbitMQ', program: 'rabbitmq-server', find: () => RabbitmqServer.find(), start: startRabbitmq },
  { title: 'NATS', program: 'nats-server', find: () => NatsServer.find(), start: startNats },
];

async function startRabbitmq(programs: string): Promise<RawServer> {
  const server = await RabbitmqServer.start(programs);
  const host = await rabbitmqAt(server.url);

  return { ...host, stop: () => host.stop().finally(() => server.stop()) };
}

/** One virtual host of a running server. */
export async function rabbitmqAt(url: string): Promise<RawServer> {
  const connection = await connect(url, { noDelay: true });
  const channel = await connection.createConfirmChannel();

  return {
    url,
    async declare(name, deliveries = 21) {
      let rejected = 0;
      await channel.assertQueue(`${name}.dead`);
      await channel.consume(`${name}.dead`, () => rejected++, { noAck: true });
      await channel.assertQueue(name, {
        deadLetterExchange: '',
        deadLetterRoutingKey: `${name}.dead`,
        arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': deliveries - 1 },
      });

      return {
        source: { queue: name },
        async send(body, headers) {
          channel.sendToQueue(name, Buffer.from(body), { headers });
          await channel.waitForConfirms();
        },
        rejected: () => rejected,
      };
    },
    stop: () => connection.close(),
  };
}

async function startNats(programs: string): Promise<RawServer> {
  const server = await NatsServer.start(programs);
  const connection = await connectToNats({ servers: server.url });
  const { streams, consumers } = await jetstreamManager(connection);

  return {
    url: server.url,
    async declare(name, deliveries = -1, durable = {}) {
      let rejected = 0;
      for (const advisory of ['MSG_TERMINATED', 'MAX_DELIVERIES']) {
        connection.subscribe(`$JS.EVENT.ADVISORY.CONSUMER.${advisory}.${name}.>`, { callback: () => void rejected++ });
      }
      await streams.add({ name, subjects: [name] });
      await consumers.add(name, { durable_name: name, ack_policy: 'explicit', max_deliver: deliveries, ...durable });

      return {
        source: { stream: name, durable: name },
        async send(body, fields = {}) {
          const headers = natsHeaders();
          for (const [field, value] of Object.entries(fields)) {
            headers.set(field, field === 'ordering-key' ? encodeURIComponent(String(value)) : String(value));
          }
          await jetstream(connection).publish(name, Buffer.from(body), { headers });
        },
        rejected: () => rejected,
      };
    },
    stop: () => connection.close().finally(() => server.stop()),
  };
}
