import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { installKafkaBroker, installKafkaClient } from '../../scripts/install-kafka.ts';
import { folderOf } from '../../test/brokers/support/server-process.ts';
import { range, sum } from '../measure/numbers.mjs';

const client = path.join(import.meta.dirname, '../../node_modules/@confluentinc/kafka-javascript');
let cluster;
let openTopics = 0;

/** Filled when a broker starts. */
export const kafkaVersions = {};

/** Installing the client can take minutes, so the other commands skip Kafka until `npm run bench -- kafka` has done it. */
export function hasKafka() {
  return fs.existsSync(client) && folderOf('java') !== null;
}

/**
 * Creates an empty topic, whose name is also that of its consumer group. The open topics share one broker.
 *
 * @param rttMs if set, the consumer connects through a proxy that delays each fetch by this time, and counts its bytes
 */
export async function openTopic(partitions, rttMs) {
  const { KafkaCluster } = await import('../../test/kafka/support/kafka-server.ts');
  if (openTopics === 0) {
    // The tests may have compiled the client without optimization.
    installKafkaClient({ optimized: true });
    cluster = await KafkaCluster.start();
  }
  const topic = `bench-${++openTopics}`;
  const proxy = rttMs === undefined ? undefined : await startProxy(rttMs);
  const close = async () => {
    await proxy?.stop();
    if (--openTopics === 0) await cluster.stop();
  };
  await withPeer(peer => peer.createTopic(topic, partitions)).catch(async error => {
    await close();
    throw error;
  });
  Object.assign(kafkaVersions, versions());

  return {
    address: { brokers: proxy ? Object.values(proxy.connection) : cluster.brokers, topic },

    fetchedBytes: () => proxy.fetchedBytes,

    /** By default, it fills the partitions evenly. Each message has its own key. */
    publish: (count, messageAt, { partitionAt = n => n % partitions, perRequest = 1000, ...options } = {}) =>
      withPeer(async peer => {
        for (let first = 0; first < count; first += perRequest) {
          const numbers = range(Math.min(perRequest, count - first)).map(n => first + n);
          const records = numbers.map(n => recordOf(messageAt(n), partitionAt(n)));
          await peer.send(topic, records, options);
        }
      }),

    /** Creates a second topic with one partition, and returns its name. */
    addTopic: () => withPeer(peer => peer.createTopic(`${topic}-second`).then(() => `${topic}-second`)),

    size: () => withPeer(async peer => sum(await peer.admin.fetchTopicOffsets(topic), ({ high }) => high)),

    async checkLag(expected) {
      const lag = await withPeer(peer => peer.lag(topic, topic));
      if (lag !== expected) throw new Error(`Expected a lag of ${expected} records, got ${lag}.`);
    },

    close,
  };
}

async function startProxy(rttMs) {
  const { apiKeys, KafkaProxy } = await import('../../test/kafka/support/kafka-proxy.ts');
  const proxy = await KafkaProxy.start(cluster.nodes[0].port);
  proxy.delaysMs.set(apiKeys.fetch, rttMs);

  return proxy;
}

/** An open KafkaJS connection runs a timer every millisecond, so none stays open during a measurement. */
async function withPeer(work) {
  const { KafkaPeer } = await import('../../test/kafka/support/kafka-peer.ts');
  const peer = await KafkaPeer.connect(cluster.brokers);

  return work(peer).finally(() => peer.close());
}

function recordOf(message, partition) {
  return { partition, key: message.id, value: JSON.stringify(message) };
}

function versions() {
  const versionOf = name => [name, createRequire(import.meta.url)(`${name}/package.json`).version];

  return Object.fromEntries([
    ['Kafka', /kafka-([\d.]+)\W+$/.exec(installKafkaBroker())?.[1]],
    ...['@confluentinc/kafka-javascript', 'kafkajs'].map(versionOf),
  ]);
}
