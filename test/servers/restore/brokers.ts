import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import * as amqp from 'amqplib';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { installKafkaBroker } from '../../../scripts/install-kafka.ts';
import { OutboxMessage, type Jobs, type Logger, type Transport } from '../../../src/index.ts';
import type { RunningConsumer } from '../../../src/transports/consumer.ts';
import { kafka } from '../../../src/transports/kafka/index.ts';
import { brokerAt, sourceAt } from '../../brokers/support/topic-clients.ts';
import { topicServers } from '../../brokers/support/topics.ts';
import { samplesOf } from '../../docs/support/pages.ts';
import { runSample, sampleWith } from '../../docs/support/run-sample.ts';
import { KafkaPeer } from '../../kafka/support/kafka-peer.ts';
import { KafkaCluster } from '../../kafka/support/kafka-server.ts';
import type { TestOrm } from '../../support/orm.ts';

export const page = 'docs/backups.md';
const sampleTime = '2026-03-14T09:00:00.000Z';
const run = promisify(execFile);

export interface Client extends Transport {
  consume(jobs: Jobs, source: object, handle: unknown): Promise<RunningConsumer>;
}

export interface Broker {
  client(logger: Logger): Client;
  /** Creates a queue, durable consumer or topic for the messages of one name, and returns its consumer's options. */
  subscribe(consumer: string, name: string): Promise<object>;
  /** Runs the manual's sample that makes this broker redeliver. */
  rewind(request: Rewind): Promise<void>;
  /** Only for a broker that can't skip waiting messages with a rewind. */
  purge?(consumer: string): Promise<void>;
  stop(): Promise<void>;
}

interface Rewind {
  readonly consumer: string;
  readonly name: string;
  readonly since: Date;
  readonly sender: TestOrm;
}

export async function startRabbitmq(): Promise<Broker> {
  const broker = await startTopicServer('RabbitMQ', (_, { name, since, sender }) => resend(sender, name, since));

  return {
    ...broker,
    async purge(queue) {
      const client = await amqp.connect(broker.url);
      await (await client.createChannel()).purgeQueue(queue);
      await client.close();
    },
  };
}

export function resend(orm: TestOrm, name: string, since: Date): Promise<void> {
  const sample = sampleWith(page, 'nativeUpdate').replace('order.placed', name);

  return runSample(sample.replace(sampleTime, since.toISOString()), { orm, OutboxMessage });
}

export function startNats(): Promise<Broker> {
  return startTopicServer('NATS', async (url, { consumer, since }) => {
    const sample = sampleWith('docs/dead-messages.md', 'jetstreamManager')
      .replace('nats://host:4222', url)
      .replaceAll('billing', consumer)
      .replace(/opt_start_time: .*/, `opt_start_time: '${since.toISOString()}',`);
    await runSample(sample, { connect, jetstreamManager });
  });
}

async function startTopicServer(title: string, rewind: (url: string, request: Rewind) => Promise<void>) {
  const { find, start } = topicServers.find(each => each.title === title)!;
  const server = await start(find()!);

  return {
    url: server.url,
    client: logger => brokerAt(server.url, logger) as Client,
    subscribe: (consumer, name) => server.bind(consumer, name).then(() => sourceAt(server.url, consumer)),
    rewind: request => rewind(server.url, request),
    stop: () => server.stop(),
  } satisfies Broker & { url: string };
}

export async function startKafka(): Promise<Broker> {
  const [cluster, classPath] = await Promise.all([KafkaCluster.start(), installKafkaTools()]);
  const peer = await KafkaPeer.connect(cluster.brokers);

  return {
    client: logger => kafka({ connection: cluster.connection, logger }) as Client,
    subscribe: (group, topic) => peer.createTopic(topic, 2).then(() => ({ group, topics: [topic] })),
    async rewind({ consumer, since }) {
      const [, ...flags] = samplesOf(page, 'sh')[0]!
        .code.replace(/^#.*\n|\\\n/gm, '')
        .replace('host:9092', cluster.brokers[0]!)
        .replace('billing', consumer)
        .replace(sampleTime, since.toISOString())
        .replace('--dry-run', '--execute')
        .split(/\s+/);
      // The class that kafka-consumer-groups.sh runs.
      const command = 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand';
      await run('java', ['-XX:TieredStopAtLevel=1', '-cp', classPath, command, ...flags]);
    },
    stop: () => peer.close().finally(() => cluster.stop()),
  };
}

/** Downloads the jar of Kafka's command line, and returns a class path that also has the broker's jars. */
async function installKafkaTools(): Promise<string> {
  const brokerJars = installKafkaBroker();
  const brokerFolder = path.dirname(brokerJars);
  const version = path.basename(brokerFolder).replace('kafka-', '');
  const folder = `${brokerFolder}-tools`;
  const jar = path.join(folder, `kafka-tools-${version}.jar`);

  if (!fs.existsSync(jar)) {
    const properties = [`-Dartifact=org.apache.kafka:kafka-tools:${version}`, `-DoutputDirectory=${folder}`];
    await run('mvn', ['--batch-mode', '--quiet', 'dependency:copy', ...properties]);
  }

  return [jar, brokerJars].join(path.delimiter);
}
