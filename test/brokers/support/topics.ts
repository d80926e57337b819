import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect as connectToNats, nanos } from '@nats-io/transport-node';
import { connect } from 'amqplib';
import { NatsServer } from './nats-server.ts';
import { RabbitmqServer } from './rabbitmq-server.ts';

/** A broker that is set up and observed with only its own client. */
export interface TopicServer {
  readonly url: string;
  /**
   * Creates a quorum queue on the exchange `events`, or a durable consumer of the stream `events`.
   *
   * @param pattern routing keys or subjects, such as `order.*`
   * @param ackWaitMs how soon NATS redelivers a dead consumer's messages
   * @param maxAckPending how many unacknowledged messages NATS allows
   */
  bind(name: string, pattern: string, ackWaitMs?: number, maxAckPending?: number): Promise<Binding>;
  stop(): Promise<void>;
}

interface Binding {
  /** The bodies of the messages that a consumer has rejected so far. */
  readonly deadLetters: readonly string[];
  /** Consumes the messages, and returns a list that grows as they arrive. */
  collect(): Promise<ReadonlyArray<Collected>>;
  unacknowledged(): Promise<number>;
}

interface Collected {
  readonly topic: string;
  readonly body: string;
}

export const topicServers = [
  { title: 'RabbitMQ', program: 'rabbitmq-server', find: () => RabbitmqServer.find(), start: startRabbitmq },
  { title: 'NATS', program: 'nats-server', find: () => NatsServer.find(), start: startNats },
];

async function startRabbitmq(programs: string): Promise<TopicServer> {
  const server = await RabbitmqServer.start(programs);
  const connection = await connect(server.url);
  const channel = await connection.createChannel();
  await channel.assertExchange('events', 'topic');
  const consume = (queue: string, take: (message: Collected) => void) =>
    channel.consume(queue, got => take({ topic: got!.fields.routingKey, body: String(got!.content) }), { noAck: true });

  return {
    url: server.url,
    async bind(name, pattern) {
      const deadLetters: string[] = [];
      const { queue: dead } = await channel.assertQueue(`${name}.dead`);
      await consume(dead, ({ body }) => deadLetters.push(body));
      await channel.assertQueue(name, {
        deadLetterExchange: '',
        deadLetterRoutingKey: dead,
        arguments: { 'x-queue-type': 'quorum' },
      });
      await channel.bindQueue(name, 'events', pattern);

      return {
        deadLetters,
        async collect() {
          const collected: Collected[] = [];
          await consume(name, message => collected.push(message));
          return collected;
        },
        // `checkQueue()` omits the messages that a consumer holds.
        async unacknowledged() {
          const listed = await server.control('list_queues', 'name', 'messages', '--formatter', 'json');
          return (JSON.parse(listed) as { name: string; messages: number }[]).find(row => row.name === name)!.messages;
        },
      };
    },
    stop: () => connection.close().finally(() => server.stop()),
  };
}

async function startNats(programs: string): Promise<TopicServer> {
  const server = await NatsServer.start(programs);
  const connection = await connectToNats({ servers: server.url });
  const { streams, consumers } = await jetstreamManager(connection);
  await streams.add({ name: 'events', subjects: ['order.>'] });

  return {
    url: server.url,
    async bind(name, pattern, ackWaitMs, maxAckPending) {
      const deadLetters: string[] = [];
      const keep = async (seq: number) => deadLetters.push((await streams.getMessage('events', { seq }))!.string());
      connection.subscribe(`$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.events.${name}`, {
        callback: (_, advisory) => void keep(advisory.json<{ stream_seq: number }>().stream_seq),
      });
      await consumers.add('events', {
        durable_name: name,
        ack_policy: 'explicit',
        filter_subject: pattern,
        max_ack_pending: maxAckPending,
        ...(ackWaitMs !== undefined && { ack_wait: nanos(ackWaitMs) }),
      });

      return {
        deadLetters,
        async collect() {
          const collected: Collected[] = [];
          const consumer = await jetstream(connection).consumers.get('events', name);
          await consumer.consume({
            callback(got) {
              collected.push({ topic: got.subject, body: got.string() });
              got.ack();
            },
          });
          return collected;
        },
        unacknowledged: () => consumers.info('events', name).then(info => info.num_pending + info.num_ack_pending),
      };
    },
    stop: () => connection.close().finally(() => server.stop()),
  };
}
