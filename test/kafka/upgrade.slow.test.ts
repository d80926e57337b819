import { afterAll, beforeAll, describe } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { testUpgrade, type Queue } from '../released/consumer-upgrade.ts';
import { drivers } from '../support/orm.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { KafkaCluster } from './support/kafka-server.ts';

describeWithKafka('the consumers of 1.6 on Kafka', () => {
  let cluster: KafkaCluster;
  let peer: KafkaPeer;
  beforeAll(async () => {
    cluster = await KafkaCluster.start();
    peer = await KafkaPeer.connect(cluster.brokers);
  }, 180_000);
  afterAll(() => peer.close().finally(() => cluster.stop()));

  describe.each(drivers)('on %s', driver => testUpgrade(driver, { declare }));

  /** Each key has a partition of its own, so that the versions share them during the deployment. */
  async function declare(): Promise<Queue> {
    const topic = `billing-${randomUUID()}`;
    await peer.createTopic(topic, 3);

    return {
      transport: 'kafka',
      connecting: { connection: cluster.connection },
      source: { group: topic, topics: [topic] },
      send: (key, value) => peer.send(topic, [{ key, value, partition: key.charCodeAt(0) % 3 }]),
    };
  }
});
