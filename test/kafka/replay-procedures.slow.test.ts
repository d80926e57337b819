// Follows the procedures of docs/dead-messages.md on Kafka, with Kafka's own command for the offsets.
import { kafka } from '../../src/transports/kafka/index.ts';
import type { ManualQueue, ManualServer } from '../brokers/support/manual-queues.ts';
import { testReplayProcedures } from '../brokers/support/replay-procedures.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { KafkaCluster } from './support/kafka-server.ts';
import { resetOffsets } from './support/reset-offsets.ts';

describeWithKafka("the manual's replay procedures on Kafka", () => testReplayProcedures(startKafka));

async function startKafka(): Promise<ManualServer> {
  const cluster = await KafkaCluster.start();
  const peer = await KafkaPeer.connect(cluster.brokers);

  const groupOf = (topic: string, group: string): ManualQueue => ({
    name: group,
    options: { group, topics: [topic] },
    send: (value, key) => peer.send(topic, [{ key, value, ...(key === null && { partition: 0 }) }]),
    async redeliver() {
      // A member that stops while it is joining stays in the group until its session times out.
      await until(async () => (await peer.groupState(group)).endsWith(' 0'));
      await resetOffsets(cluster, group, new Date(Date.now() - 3 * 3_600_000));
    },
    isEmpty: async () => (await peer.lag(group, topic)) === 0,
    replace: async successor => groupOf(topic, successor),
  });

  return {
    isKafka: true,
    client: logger => kafka({ connection: cluster.connection, logger }),
    declare: name => peer.createTopic(name, 2).then(() => groupOf(name, name)),
    stop: () => peer.close().finally(() => cluster.stop()),
  };
}
