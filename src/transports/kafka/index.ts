import { brokerOf, type Broker } from '../broker.ts';
import type { RunningConsumer } from '../consumer.ts';
import type { HandleMessage, HandlesMessages } from '../message-handler.ts';
import { kafkaConsumer } from './consumer.ts';
import { resolveKafkaOptions, type KafkaConsumerOptions, type KafkaOptions } from './options.ts';
import { KafkaPublisher } from './publisher.ts';
import type { KafkaRecord } from './record.ts';

export { MissingPackageError } from '../missing-package-error.ts';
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

  return brokerOf<KafkaConsumerOptions>(new KafkaPublisher(resolved), async (jobs, ofConsumer, handle) =>
    kafkaConsumer(resolved, jobs, ofConsumer, handle).start(),
  );
}
