import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnownRedacted } from '../../core/basics/known-options.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { checkedText } from '../../core/job/option-checks.ts';
import type { OutgoingMessage } from '../../core/messages/transport.ts';
import type { ConsumerOptions } from '../consumer.ts';
import type { WriteResult } from '../write-message.ts';
import type { KafkaRecord } from './record.ts';

/** Configuration properties of librdkafka, such as `bootstrap.servers`. */
export type KafkaConfig = Readonly<Record<string, unknown>>;

/** The options of `kafka()`. */
export interface KafkaOptions {
  /** librdkafka's properties for all clients, such as `bootstrap.servers`, `security.protocol` and `sasl.*`. */
  readonly connection: KafkaConfig;
  /** librdkafka's properties for the relay's producer, such as `compression.type`. */
  readonly producer?: KafkaConfig;
  /**
   * Returns the value and headers of an outgoing record, for consumers that expect another format.
   * It must be synchronous, and return the same result on every try. If it throws or its result is invalid, only that
   * message fails, and is retried.
   */
  readonly write?: (message: OutgoingMessage) => WriteResult;
  /** Receives the consumers' log entries. @default the logger of `JobsModule`, or else the console */
  readonly logger?: Logger;
}

/** The options of `consume()`. */
export interface KafkaConsumerOptions extends ConsumerOptions<KafkaRecord> {
  /** The consumer group, and the default of `consumer`. A new group reads its topics from the beginning. */
  readonly group: string;
  /** The topics, which must exist. A name that begins with `^` is a regular expression. */
  readonly topics: readonly string[];
  /**
   * Returns whether to handle a record. The others are skipped without a receipt. If it throws, the record is unreadable.
   * @default all records, but without `read` no tombstones
   */
  readonly filter?: (record: KafkaRecord) => boolean;
  /**
   * Returns the ordering key of a record, or null for none. A partition's records with the same key are handled one at
   * a time, in order. If it throws, the record is unreadable.
   * @default the record's key
   */
  readonly key?: (record: KafkaRecord) => string | null;
  /**
   * Stores each dead letter in the table `durable_inbox_content` before its offset is committed, so that `jobs.inbox`
   * can show and replay it. Kafka has no dead letters of its own, so with `false` nothing can replay them.
   * @default true
   */
  readonly keepDeadLetters?: boolean;
  /** librdkafka's properties for this consumer, such as `group.protocol`. */
  readonly config?: KafkaConfig;
}

/** @throws InvalidOptionError */
export function resolveKafkaOptions(options: KafkaOptions): KafkaOptions {
  return { ...checkKnownRedacted(options, ['connection', 'producer', 'write', 'logger']) };
}

/** @throws InvalidOptionError */
export function checkConsumerOptions(options: KafkaConsumerOptions): void {
  const known = ['group', 'topics', 'filter', 'config', 'consumer', 'concurrency', 'read', 'key', 'keepDeadLetters'];
  const { group, topics } = checkKnownRedacted(options, known);
  checkedText('group', group);
  if (!Array.isArray(topics) || topics.length === 0) {
    throw new InvalidOptionError('topics', 'be an array with at least one topic', topics);
  }
}

export function producerConfigOf({ connection, producer }: KafkaOptions): KafkaConfig {
  return {
    // As in Java and KafkaJS. librdkafka's default would move every key to another partition.
    partitioner: 'murmur2_random',
    'linger.ms': 1,
    'enable.idempotence': true,
    'allow.auto.create.topics': false,
    // Both defaults exceed the relay's timeout.
    'message.timeout.ms': 8000,
    'topic.metadata.propagation.max.ms': 1000,
    ...connection,
    ...producer,
    acks: -1,
    dr_cb: true,
  };
}

export function consumerConfigOf({ connection }: KafkaOptions, { group, config }: KafkaConsumerOptions): KafkaConfig {
  const given = { 'group.protocol': 'classic', ...connection, ...config };

  return {
    'auto.offset.reset': 'earliest',
    'queued.max.messages.kbytes': 8192,
    // It counts compressed bytes, and a whole response is decompressed at once.
    'fetch.max.bytes': 2 ** 20,
    'fetch.queue.backoff.ms': 50,
    // A resumed or new partition waits for the running fetch.
    'fetch.wait.max.ms': 100,
    // An added partition is found only by a refresh.
    'topic.metadata.refresh.interval.ms': 20_000,
    ...(given['group.protocol'] === 'classic' && {
      'partition.assignment.strategy': 'cooperative-sticky',
      // In an outage, closing the client takes this long, and delays the end of the process.
      'session.timeout.ms': 20_000,
    }),
    ...given,
    'group.id': group,
    'enable.auto.commit': false,
    'enable.auto.offset.store': false,
    'enable.partition.eof': true,
    'statistics.interval.ms': 5000,
  };
}
