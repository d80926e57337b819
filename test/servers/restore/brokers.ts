import { AckPolicy, jetstreamManager, RetentionPolicy } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import type { Jobs, Logger, Transport } from '../../../src/index.ts';
import type { RunningConsumer } from '../../../src/transports/consumer.ts';
import { kafka } from '../../../src/transports/kafka/index.ts';
import { NatsServer } from '../../brokers/support/nats-server.ts';
import { brokerAt, sourceAt } from '../../brokers/support/topic-clients.ts';
import { topicServers } from '../../brokers/support/topics.ts';
import { commandWith, runCommand, type Target } from '../../project/docs/support/procedures.ts';
import { runSample, sampleWith } from '../../project/docs/support/run-sample.ts';
import { KafkaPeer } from '../../kafka/support/kafka-peer.ts';
import { KafkaCluster } from '../../kafka/support/kafka-server.ts';
import { resetOffsets } from '../../kafka/support/reset-offsets.ts';
import { until } from '../../support/until.ts';

export const page = 'docs/backups.md';

export interface Client extends Transport {
  consume(jobs: Jobs, source: object, handle: unknown): Promise<RunningConsumer>;
}

export interface Broker {
  client(logger: Logger): Client;
  /** Creates a queue, durable consumer or topic for the messages of one name, and returns its consumer's options. */
  subscribe(consumer: string, name: string): Promise<object>;
  /** Runs the manual's sample that makes this broker redeliver. */
  rewind(request: Rewind): Promise<void>;
  stop(): Promise<void>;
}

interface Rewind {
  readonly consumer: string;
  readonly name: string;
  readonly since: Date;
  readonly sender: Target;
}

export function startRabbitmq(): Promise<Broker> {
  return startTopicServer('RabbitMQ', (_, request) => resend(request));
}

async function resend({ name, since, sender }: Rewind): Promise<void> {
  const command = commandWith(page, 'messages resend').replace('order.placed', name);

  await runCommand(sender, command.replace('2026-03-14T09:00:00Z', since.toISOString()));
}

export function startNats(): Promise<Broker> {
  return startTopicServer('NATS', async (url, { consumer, since }) => {
    const sample = sampleWith(page, 'jetstreamManager')
      .replace('nats://host:4222', url)
      .replaceAll('billing', consumer)
      .replace(/opt_start_time: .*/, `opt_start_time: '${since.toISOString()}',`);
    await runSample(sample, { connect, jetstreamManager });
  });
}

/** Its stream deletes acknowledged messages. */
export async function startNatsWorkQueue(): Promise<Broker> {
  const server = await NatsServer.start(NatsServer.find()!);
  const connection = await connect({ servers: server.url });
  const { streams, consumers } = await jetstreamManager(connection);
  const windowMs = 500;
  const limits = { retention: RetentionPolicy.Workqueue, duplicate_window: windowMs * 1e6 };
  await streams.add({ name: 'events', subjects: ['order.>'], ...limits });

  return {
    client: logger => brokerAt(server.url, logger) as Client,
    async subscribe(consumer, name) {
      await consumers.add('events', { durable_name: consumer, filter_subject: name, ack_policy: AckPolicy.Explicit });
      return sourceAt(server.url, consumer);
    },
    async rewind(request) {
      // The server forgets ids on a timer, which can be late.
      const forgottenAt = Date.parse((await streams.info('events')).state.last_ts) + 3 * windowMs;
      await until(async () => Date.now() > forgottenAt);
      await resend(request);
    },
    stop: () => connection.close().finally(() => server.stop()),
  };
}

async function startTopicServer(title: string, rewind: (url: string, request: Rewind) => Promise<void>) {
  const { find, start } = topicServers.find(each => each.title === title)!;
  const server = await start(find()!);

  return {
    client: logger => brokerAt(server.url, logger) as Client,
    subscribe: (consumer, name) => server.bind(consumer, name).then(() => sourceAt(server.url, consumer)),
    rewind: request => rewind(server.url, request),
    stop: () => server.stop(),
  } satisfies Broker;
}

export async function startKafka(): Promise<Broker> {
  const cluster = await KafkaCluster.start();
  const peer = await KafkaPeer.connect(cluster.brokers);

  return {
    client: logger => kafka({ connection: cluster.connection, logger }) as Client,
    subscribe: (group, topic) => peer.createTopic(topic, 2).then(() => ({ group, topics: [topic] })),
    rewind: ({ consumer, since }) => resetOffsets(cluster, consumer, since),
    stop: () => peer.close().finally(() => cluster.stop()),
  };
}
