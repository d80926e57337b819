import kafkajs, { type Admin, type Kafka, type Message, type Producer, type ProducerRecord } from 'kafkajs';
import { eventually } from '../../faults/processes/support/wait.ts';
import { until } from '../../support/until.ts';

/** KafkaJS, as a client that shares no code with ours: it creates topics, sends records and reads a group's offsets. */
export class KafkaPeer {
  readonly client: Kafka;
  readonly admin: Admin;
  readonly producer: Producer;

  private constructor(brokers: string[]) {
    this.client = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING, retry: { retries: 8 } });
    this.admin = this.client.admin();
    this.producer = this.client.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  }

  static async connect(brokers: string[]): Promise<KafkaPeer> {
    const peer = new KafkaPeer(brokers);
    await Promise.all([peer.admin.connect(), peer.producer.connect()]);

    return peer;
  }

  /** Resolves when every partition has a leader. */
  async createTopic(topic: string, numPartitions = 1, config: Readonly<Record<string, unknown>> = {}): Promise<void> {
    const configEntries = Object.entries(config).map(([name, value]) => ({ name, value: String(value) }));
    await this.admin.createTopics({ topics: [{ topic, numPartitions, configEntries }], waitForLeaders: false });
    await until(() => this.admin.fetchTopicOffsets(topic).then(Boolean, () => false));
  }

  async send(topic: string, messages: readonly Message[], options?: Partial<ProducerRecord>): Promise<void> {
    for (let start = 0; start < messages.length; start += 1000) {
      await this.producer.send({ topic, messages: messages.slice(start, start + 1000), ...options });
    }
  }

  /** The group's commits, by partition. The offset is -1 where it has none. */
  async commits(groupId: string, topic: string): Promise<Array<{ offset: number; metadata: string | null }>> {
    // KafkaJS doesn't retry while a new broker loads the group's partition of `__consumer_offsets`.
    const [ofTopic] = await eventually(() =>
      this.admin.fetchOffsets({ groupId, topics: [topic] }).catch((error: Error) => {
        if (!/coordinator/i.test(error.message)) throw error;
        return null;
      }),
    );

    return ofTopic!.partitions
      .toSorted((a, b) => a.partition - b.partition)
      .map(({ offset, metadata }) => ({ offset: Number(offset), metadata }));
  }

  /** Sets the offsets of a group without members to 0. `admin.setOffsets()` would take five seconds. */
  async rewind(groupId: string, topic: string): Promise<void> {
    const offsets = (await this.commits(groupId, topic)).map((_, partition) => ({ topic, partition, offset: '0' }));
    const member = this.client.consumer({ groupId, maxWaitTimeInMs: 50 });
    await member.subscribe({ topic });
    await member.run({ autoCommit: false, eachMessage: async () => {} });
    await member.commitOffsets(offsets).finally(() => member.disconnect());
  }

  async lag(groupId: string, topic: string): Promise<number> {
    const [ends, commits] = await Promise.all([this.admin.fetchTopicOffsets(topic), this.commits(groupId, topic)]);

    return ends.reduce((sum, { partition, high }) => sum + Number(high) - Math.max(commits[partition]!.offset, 0), 0);
  }

  /** Such as `Stable 2`: the group's state, and its number of members. */
  async groupState(groupId: string): Promise<string> {
    const [group] = (await this.admin.describeGroups([groupId])).groups;

    return `${group!.state} ${group!.members.length}`;
  }

  async close(): Promise<void> {
    await Promise.all([this.admin.disconnect(), this.producer.disconnect()]);
  }
}

/** A record in the relay's format. */
export function documentRecord(id: string, key: string | null, content: unknown = {}, name = 'event'): Message {
  return { key, value: JSON.stringify({ id, name, version: '1', content: JSON.stringify(content) }) };
}
