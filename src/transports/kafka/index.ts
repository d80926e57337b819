import { checkedAtStart } from '../../core/messages/transport.ts';
import { brokerOf, type Broker } from '../broker.ts';
import type { RunningConsumer } from '../consumer.ts';
import { consumesInGroups, type HandleMessage, type HandlesMessages } from '../message-handler.ts';
import { createClient, loadClients } from './client.ts';
import { kafkaConsumer } from './consumer.ts';
import {
  consumerConfigOf,
  producerConfigOf,
  resolveKafkaOptions,
  type KafkaConsumerOptions,
  type KafkaOptions,
} from './options.ts';
import { kafkaPublisher } from './publisher.ts';
import type { KafkaRecord } from './record.ts';

export { MissingPackageError } from '../missing-package-error.ts';
export type { WriteResult } from '../write-message.ts';
export type { HandleMessage, HandlesMessages, KafkaConsumerOptions, KafkaOptions, KafkaRecord, RunningConsumer };

/** What `kafka()` returns: a transport for the relay that also consumes records. */
export type Kafka = Broker<KafkaConsumerOptions>;

/**
 * Creates a Kafka transport for `jobs.relay({ transport })`, using `@confluentinc/kafka-javascript`. Connects on first
 * use.
 *
 * @throws InvalidOptionError
 */
export function kafka(options: KafkaOptions): Kafka {
  const resolved = resolveKafkaOptions(options);

  const broker = brokerOf<KafkaConsumerOptions>(
    resolved,
    kafkaPublisher(resolved),
    async (jobs, ofConsumer, handle) => {
      return kafkaConsumer(resolved, jobs, ofConsumer, handle).start(async () => {
        // Only librdkafka knows all its properties. A client that never connects holds no thread or socket.
        createClient((await loadClients()).KafkaConsumer, consumerConfigOf(resolved, ofConsumer));
      });
    },
  );

  return Object.freeze({
    ...broker,
    [consumesInGroups]: true,
    ...checkedAtStart(async () => void createClient((await loadClients()).Producer, producerConfigOf(resolved))),
  });
}
