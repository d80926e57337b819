import type { EntityManager } from '@mikro-orm/core';
import type { Channel, ConsumeMessage } from 'amqplib';
import { checkKnown } from '../../core/basics/known-options.ts';
import { checkedText } from '../../core/job/option-checks.ts';
import { sleep } from '../../core/loops/sleep.ts';
import type { Message } from '../../core/messages/message.ts';
import {
  Consumer,
  resolveConsumerOptions,
  type Answer,
  type ConsumerOptions,
  type Deliveries,
  type Take,
  traceIn,
} from '../consumer.ts';
import { readDocument } from '../read-document.ts';
import type { HandleMessage, HandlesMessages } from '../reply-of.ts';
import { openConsuming } from './connection.ts';
import type { ResolvedRabbitmqOptions } from './options.ts';

export interface RabbitmqConsumerOptions extends ConsumerOptions<ConsumeMessage> {
  /** The name of an existing queue. */
  readonly queue: string;
}

/** RabbitMQ closes a channel whose delivery isn't answered within half an hour. */
const longestHoldMs = 600_000;
/** Deliveries that wait must not block others. */
const prefetchPerCallback = 10;
/** One consumer for each connection. */
const tag = 'mikro-orm-jobs';

/** @throws InvalidOptionError */
export function rabbitmqConsumer<Em extends EntityManager>(
  connecting: ResolvedRabbitmqOptions,
  jobs: HandlesMessages<Em>,
  options: RabbitmqConsumerOptions,
  handle: HandleMessage<Em>,
): Consumer<Em, ConsumeMessage> {
  const queue = checkedText('queue', checkKnown(options, ['queue', 'consumer', 'concurrency', 'read']).queue);
  const source = {
    broker: 'RabbitMQ',
    queue,
    logger: connecting.logger,
    idOf: ({ properties }: ConsumeMessage) => properties.messageId as unknown,
    traceOf: ({ properties }: ConsumeMessage) => traceIn(name => properties.headers?.[name]),
    open: (take: Take<ConsumeMessage>, concurrency: number, stopping: AbortSignal) =>
      openQueue(connecting, queue, take, concurrency, stopping),
  };

  return new Consumer(source, jobs, resolveConsumerOptions(options, queue, readDelivery), handle);
}

async function openQueue(
  connecting: ResolvedRabbitmqOptions,
  queue: string,
  take: Take<ConsumeMessage>,
  concurrency: number,
  stopping: AbortSignal,
): Promise<Deliveries> {
  const open = await openConsuming(connecting);
  const { channel } = open;

  try {
    await channel.prefetch(prefetchPerCallback * concurrency);
    const onDelivery = (delivery: ConsumeMessage | null) => {
      // Null: the queue was deleted.
      return void (delivery === null
        ? open.close()
        : take(delivery, answer => tell(channel, delivery, answer, stopping)));
    };
    await channel.consume(queue, onDelivery, { consumerTag: tag });
  } catch (error) {
    await open.close();
    throw error;
  }

  return { ...open, end: async () => void (await channel.cancel(tag).catch(() => {})) };
}

/** What is requeued comes again at once, so it is kept back here. */
async function tell(channel: Channel, delivery: ConsumeMessage, answer: Answer, stopping: AbortSignal): Promise<void> {
  if (answer.kind === 'ack') {
    channel.ack(delivery);
    return;
  }
  if (answer.kind === 'requeue') {
    await sleep(Math.min(answer.afterMs, longestHoldMs), stopping);
  }
  channel.nack(delivery, false, answer.kind === 'requeue');
}

function readDelivery({ content }: ConsumeMessage): Message {
  return readDocument(content.toString('utf8'));
}
