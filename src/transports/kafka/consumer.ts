import type { EntityManager } from '@mikro-orm/core';
import { Consumer, resolveConsumerOptions } from '../consumer.ts';
import type { HandleMessage, HandlesMessages } from '../message-handler.ts';
import { traceIn, type Source } from '../source.ts';
import { GroupMember } from './group-member.ts';
import { checkConsumerOptions, consumerConfigOf, type KafkaConsumerOptions, type KafkaOptions } from './options.ts';
import { keyOf, logFormat, placeOf, readRecord, type KafkaRecord } from './record.ts';

/** @throws InvalidOptionError */
export function kafkaConsumer<Em extends EntityManager>(
  connecting: KafkaOptions,
  jobs: HandlesMessages<Em>,
  options: KafkaConsumerOptions,
  handle: HandleMessage<Em>,
): Consumer<Em, KafkaRecord> {
  checkConsumerOptions(options);
  const { group, topics, filter, read, keepDeadLetters = true } = options;
  const subscription = {
    config: consumerConfigOf(connecting, options),
    topics: [...new Set(topics)],
    firstTopicIds: new Map<string, string>(),
  };
  const source: Source<KafkaRecord> = {
    broker: 'Kafka',
    queue: group,
    address: group,
    logger: connecting.logger,
    log: logFormat,
    // To an application with its own `read`, a tombstone may mean a deletion.
    accepts: filter ?? (({ value }) => value !== null || read !== undefined),
    idOf: placeOf,
    keyOf,
    bodyOf: ({ value }) => value ?? Buffer.alloc(0),
    traceOf: ({ headers }) => traceIn(name => headers[name]?.toString()),
    open: intake => GroupMember.join(subscription, intake),
  };
  const resolved = resolveConsumerOptions({ ...options, keepDeadLetters }, group, { read: readRecord, key: keyOf });

  return new Consumer(source, jobs, resolved, handle);
}
