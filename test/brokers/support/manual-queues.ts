import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect, headers as natsHeaders } from '@nats-io/transport-node';
import * as amqp from 'amqplib';
import { runSample, sampleWith } from '../../docs/support/run-sample.ts';
import { NatsServer } from './nats-server.ts';
import { RabbitmqServer } from './rabbitmq-server.ts';

/** A broker whose queues the manual's samples create and rewind. */
export interface ManualServer {
  readonly url: string;
  /** Each queue has its own exchange or stream. */
  declare(name: string): Promise<ManualQueue>;
  stop(): Promise<void>;
}

export interface ManualQueue {
  readonly name: string;
  /** The `source` of its dead letters. */
  readonly source: string;
  readonly options: object;
  send(body: string, headers: Record<string, string>): Promise<void>;
  redeliver(): Promise<void>;
  /** Whether all messages are answered. RabbitMQ's client can't see unacknowledged ones, so it counts the rejected. */
  isEmpty(rejected: number): Promise<boolean>;
}

export const manualServers = [
  { title: 'RabbitMQ', program: 'rabbitmq-server', find: () => RabbitmqServer.find(), start: startRabbitmq },
  { title: 'NATS', program: 'nats-server', find: () => NatsServer.find(), start: startNats },
];

async function startRabbitmq(programs: string): Promise<ManualServer> {
  const server = await RabbitmqServer.start(programs);
  const connection = await amqp.connect(server.url, { noDelay: true });
  const channel = await connection.createConfirmChannel();

  return {
    url: server.url,
    async declare(name) {
      const sample = (page: string, text: string) =>
        sampleWith(page, text)
          .replace('amqp://user:password@host', server.url)
          .replaceAll(/billing|events/g, name);
      await runSample(sample('docs/brokers.md', 'assertExchange'), { amqp });

      return {
        name,
        source: name,
        options: { queue: name },
        async send(body, headers) {
          channel.publish(name, 'order.placed', Buffer.from(body), { headers, persistent: true });
          await channel.waitForConfirms();
        },
        redeliver: () => runSample(sample('docs/dead-messages.md', 'x-death'), { amqp }),
        isEmpty: async rejected => (await channel.checkQueue(`${name}.dead`)).messageCount === rejected,
      };
    },
    stop: () => connection.close().finally(() => server.stop()),
  };
}

async function startNats(programs: string): Promise<ManualServer> {
  const server = await NatsServer.start(programs);
  const connection = await connect({ servers: server.url });
  const { consumers } = await jetstreamManager(connection);

  return {
    url: server.url,
    async declare(name) {
      const run = (page: string) => {
        const sample = sampleWith(page, 'jetstreamManager').replace('nats://host:4222', server.url);
        return runSample(sample.replaceAll(/billing|events|order(?=\.)/g, name), { connect, jetstreamManager });
      };
      await run('docs/brokers.md');

      return {
        name,
        source: `${name}/${name}`,
        options: { stream: name, durable: name },
        async send(body, fields) {
          const headers = natsHeaders();
          Object.entries(fields).forEach(([field, value]) => headers.set(field, value));
          await jetstream(connection).publish(`${name}.placed`, body, { headers });
        },
        redeliver: () => run('docs/dead-messages.md'),
        async isEmpty() {
          const { num_pending, num_ack_pending } = await consumers.info(name, name);
          return num_pending + num_ack_pending === 0;
        },
      };
    },
    stop: () => connection.close().finally(() => server.stop()),
  };
}
