import { AckPolicy, DeliverPolicy, jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect, headers as natsHeaders } from '@nats-io/transport-node';
import * as amqp from 'amqplib';
import type { Jobs, Logger } from '../../../src/index.ts';
import type { RunningConsumer } from '../../../src/transports/consumer.ts';
import { runSample, sampleWith } from '../../project/docs/support/run-sample.ts';
import { NatsServer } from './nats-server.ts';
import { RabbitmqServer } from './rabbitmq-server.ts';
import { brokerAt } from './topic-clients.ts';

/** A broker whose queues the manual's samples create and rewind. */
export interface ManualServer {
  readonly isKafka?: boolean;
  client(logger: Logger): { consume(jobs: Jobs, source: never, handle: never): Promise<RunningConsumer> };
  /** Each queue has its own exchange, stream or topic. */
  declare(name: string): Promise<ManualQueue>;
  stop(): Promise<void>;
}

/** A queue, a durable consumer or a group. */
export interface ManualQueue {
  readonly name: string;
  readonly options: object;
  send(body: string, key: string | null): Promise<void>;
  /** Runs the sample of "Redeliver from the broker". */
  redeliver(): Promise<void>;
  /** Whether all messages are answered. RabbitMQ's client can't see unacknowledged ones, so it counts the rejected. */
  isEmpty(rejected: number): Promise<boolean>;
  /** Creates a successor, which gets the messages that are sent from now on. */
  replace(successor: string): Promise<ManualQueue>;
}

export const manualServers = [
  { title: 'RabbitMQ', program: 'rabbitmq-server', find: () => RabbitmqServer.find(), start: startRabbitmq },
  { title: 'NATS', program: 'nats-server', find: () => NatsServer.find(), start: startNats },
];

async function startRabbitmq(programs: string): Promise<ManualServer> {
  const server = await RabbitmqServer.start(programs);
  const connection = await amqp.connect(server.url, { noDelay: true });
  const channel = await connection.createConfirmChannel();
  const sampleFor = (name: string, page: string, text: string) =>
    sampleWith(page, text)
      .replace('amqp://user:password@host', server.url)
      .replaceAll(/billing|events/g, name);

  /** @param replaced the queue whose dead letter queue has the copies */
  async function declare(name: string, replaced?: string): Promise<ManualQueue> {
    await runSample(sampleFor(name, 'docs/brokers.md', 'assertExchange'), { amqp });
    const script = sampleFor(replaced ?? name, 'docs/dead-messages.md', 'x-death');
    const adapted = script.replace(/(const queue = )'.*?'/, `$1'${name}'`).replace('[queue]', `[queue, '${replaced}']`);

    return {
      name,
      options: { queue: name },
      async send(body, key) {
        const headers = key === null ? {} : { 'ordering-key': key };
        channel.publish(name, 'order.placed', Buffer.from(body), { headers, persistent: true });
        await channel.waitForConfirms();
      },
      redeliver: () => runSample(replaced === undefined ? script : adapted, { amqp }),
      isEmpty: async rejected => (await channel.checkQueue(`${name}.dead`)).messageCount === rejected,
      replace: successor => declare(successor, name),
    };
  }

  return {
    client: logger => brokerAt(server.url, logger),
    declare,
    stop: () => connection.close().finally(() => server.stop()),
  };
}

async function startNats(programs: string): Promise<ManualServer> {
  const server = await NatsServer.start(programs);
  const connection = await connect({ servers: server.url });
  const { consumers } = await jetstreamManager(connection);
  const run = (page: string, stream: string, durable: string) => {
    const sample = sampleWith(page, 'jetstreamManager').replace('nats://host:4222', server.url);
    const localized = sample.replaceAll('billing', durable).replaceAll(/events|order(?=\.)/g, stream);
    return runSample(localized, { connect, jetstreamManager });
  };

  const queueOf = (stream: string, durable: string): ManualQueue => ({
    name: durable,
    options: { stream, durable },
    async send(body, key) {
      const headers = natsHeaders();
      if (key !== null) headers.set('ordering-key', key);
      await jetstream(connection).publish(`${stream}.placed`, body, { headers });
    },
    redeliver: () => run('docs/dead-messages.md', stream, durable),
    async isEmpty() {
      const { num_pending, num_ack_pending } = await consumers.info(stream, durable);
      return num_pending + num_ack_pending === 0;
    },
    async replace(successor) {
      const policies = { ack_policy: AckPolicy.Explicit, deliver_policy: DeliverPolicy.New };
      await consumers.add(stream, { durable_name: successor, max_ack_pending: 1, ...policies });
      return queueOf(stream, successor);
    },
  });

  return {
    client: logger => brokerAt(server.url, logger),
    declare: name => run('docs/brokers.md', name, name).then(() => queueOf(name, name)),
    stop: () => connection.close().finally(() => server.stop()),
  };
}
