import { randomUUID } from 'node:crypto';
import { KafkaPeer } from '../../../kafka/support/kafka-peer.ts';
import { KafkaCluster } from '../../../kafka/support/kafka-server.ts';
import { until } from '../../../support/until.ts';
import type { Incoming, Queue, Restore } from '../contracts.ts';
import { KafkaPace, partitionCount } from './kafka-pace.ts';
import { BrokerProxy } from './proxy.ts';
import { sharedServer } from './shared-servers.ts';
import { framer, type Link, type Wire } from './wire.ts';

const server = sharedServer(() => KafkaCluster.start());

/** A topic of one cell on the shared Kafka. Its consumer group has the same name. */
export class KafkaTopic implements Queue {
  readonly name = `t-${randomUUID().slice(0, 8)}`;
  readonly proxy: BrokerProxy;
  readonly pace = new KafkaPace(() => this.#wasDeleted || this.proxy.hasHadOutage);
  readonly #peer: KafkaPeer;
  /** The ids that the topic had when it was deleted. */
  #deletedIds: string[] = [];
  #isDeleted = false;
  #wasDeleted = false;

  static async create(): Promise<KafkaTopic> {
    const cluster = await server();
    const topic = new KafkaTopic(await KafkaPeer.connect(cluster.brokers), cluster.nodes[0]!.port);
    await topic.#create();
    await topic.proxy.listen();

    return topic;
  }

  private constructor(peer: KafkaPeer, port: number) {
    this.proxy = kafkaProxyTo(port);
    this.#peer = peer;
  }

  async publish(messages: readonly Incoming[]): Promise<void> {
    if (this.#isDeleted) return;

    await this.#peer.send(
      this.name,
      messages.map(({ key, document, partition, sentAt }) => ({
        key,
        value: document,
        partition,
        timestamp: sentAt?.toString(),
      })),
    );
  }

  async backlog(): Promise<number> {
    if (this.#isDeleted) return 0;

    // A commit beyond the end of one partition must not hide the lag of another.
    const [ends, commits] = await Promise.all([this.#ends(), this.#peer.commits(this.name, this.name)]);
    return ends.reduce((sum, end, partition) => sum + Math.abs(end - Math.max(commits[partition]!.offset, 0)), 0);
  }

  async received(): Promise<string[]> {
    return [...this.#deletedIds, ...(this.#isDeleted ? [] : await this.#read())];
  }

  async delete(): Promise<Restore> {
    this.#deletedIds = await this.received();
    this.#isDeleted = this.#wasDeleted = true;
    await this.#peer.admin.deleteTopics({ topics: [this.name] });
    await until(async () => !(await this.#peer.admin.listTopics()).includes(this.name));

    return () => this.#create();
  }

  async drop(): Promise<void> {
    await this.proxy.stop();
    if (!this.#isDeleted) await this.#peer.admin.deleteTopics({ topics: [this.name] });
    await this.#peer.close();
  }

  async #create(): Promise<void> {
    // Virtual time is years ahead of the broker's clock.
    await this.#peer.createTopic(this.name, partitionCount, {
      'message.timestamp.after.max.ms': Number.MAX_SAFE_INTEGER,
    });
    this.#isDeleted = false;
  }

  async #ends(): Promise<number[]> {
    const offsets = await this.#peer.admin.fetchTopicOffsets(this.name);

    return offsets.toSorted((a, b) => a.partition - b.partition).map(({ high }) => Number(high));
  }

  async #read(): Promise<string[]> {
    const total = (await this.#ends()).reduce((sum, end) => sum + end);
    const ids: string[] = [];
    if (total === 0) return ids;

    const consumer = this.#peer.client.consumer({ groupId: randomUUID(), maxWaitTimeInMs: 50 });
    await consumer.subscribe({ topics: [this.name], fromBeginning: true });
    await consumer.run({
      autoCommit: false,
      eachMessage: async ({ message }) => void ids.push((JSON.parse(String(message.value)) as { id: string }).id),
    });
    await until(() => ids.length >= total).finally(() => consumer.disconnect());

    return ids;
  }
}

export function kafkaProxyTo(port: number): BrokerProxy {
  const proxy: BrokerProxy = new BrokerProxy(port, link => redirectingWire(link, port, proxy.port));
  return proxy;
}

/** A broker tells its clients where to connect, so its address is replaced in every reply. Time never waits for one. */
function redirectingWire(link: Link, brokerPort: number, proxyPort: number): Wire {
  const [ofBroker, ofProxy] = [addressOf(brokerPort), addressOf(proxyPort)];

  return {
    isWaiting: false,
    fromClient: data => link.toServer(data),
    fromServer: framer(
      data => (data.length < 4 ? Infinity : 4 + data.readInt32BE()),
      reply => {
        for (let at; (at = reply.indexOf(ofBroker)) >= 0;) ofProxy.copy(reply, at);
        link.toClient(reply);
      },
    ),
  };
}

function addressOf(port: number): Buffer {
  return Buffer.concat([Buffer.from('127.0.0.1'), Buffer.from([0, 0, port >> 8, port & 0xff])]);
}
