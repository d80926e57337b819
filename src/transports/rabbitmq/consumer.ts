import type { EntityManager } from '@mikro-orm/core';
import type { ConsumeMessage } from 'amqplib';
import { checkKnown } from '../../core/basics/known-options.ts';
import { checkedInteger, checkedText } from '../../core/job/option-checks.ts';
import { settlesWithin } from '../../core/loops/waiting.ts';
import type { Message } from '../../core/messages/message.ts';
import { Consumer, resolveConsumerOptions, type ConsumerOptions } from '../consumer.ts';
import { keyHeader, readDocument } from '../read-document.ts';
import type { HandleMessage, HandlesMessages } from '../message-handler.ts';
import { traceIn, type Deliveries, type Intake } from '../source.ts';
import { openConsuming } from './connection.ts';
import type { ResolvedRabbitmqOptions } from './options.ts';
import { Subscriptions, type SubscriptionsParts } from './subscriptions.ts';

/** The options of a RabbitMQ consumer. */
export interface RabbitmqConsumerOptions extends ConsumerOptions<ConsumeMessage> {
  /** The name of an existing queue. */
  readonly queue: string;
  /**
   * How many deliveries are fetched ahead, 1 to 65,535. On a queue with a single active consumer it also limits the
   * messages that can wait for a retry or for their key, so set 1,000 there.
   * @default 2 × `concurrency`, raised when waiting messages stall a single active consumer
   */
  readonly prefetch?: number;
}

/**
 * How long a delivery is held before it is requeued. RabbitMQ closes a channel whose delivery is unanswered for
 * `consumer_timeout`, 30 minutes by default.
 */
const defaultHoldLimitMs = 600_000;
const closeTimeoutMs = 3000;

/** @throws InvalidOptionError */
export function rabbitmqConsumer<Em extends EntityManager>(
  connecting: ResolvedRabbitmqOptions,
  jobs: HandlesMessages<Em>,
  options: RabbitmqConsumerOptions,
  handle: HandleMessage<Em>,
  holdLimitMs = defaultHoldLimitMs,
): Consumer<Em, ConsumeMessage> {
  const known = ['queue', 'consumer', 'concurrency', 'read', 'key', 'prefetch'];
  const queue = checkedText('queue', checkKnown(options, known).queue);
  const resolved = resolveConsumerOptions(options, queue, { read, key });
  const isExplicit = options.prefetch !== undefined;
  let prefetch = isExplicit ? checkedInteger('prefetch', options.prefetch, 1, 65_535) : 2 * resolved.concurrency;
  const largestPrefetch = isExplicit ? prefetch : Math.max(1000, 10 * resolved.concurrency);

  const open = (intake: Intake<ConsumeMessage>) => {
    const isLargest = prefetch === largestPrefetch;
    const onStall = () => {
      if (isLargest) {
        return intake.setFull('waiting messages fill the `prefetch` of a single active consumer');
      }
      // Reconnect to raise the prefetch: it is fixed per consumer tag, and on a queue with a single active consumer a
      // second tag receives nothing.
      prefetch = largestPrefetch;
      intake.reconnect();
    };
    return openQueue(connecting, { queue, prefetch, holdLimitMs, intake, onStall });
  };
  const source = {
    broker: 'RabbitMQ',
    queue,
    logger: connecting.logger,
    idOf: ({ properties }: ConsumeMessage) => properties.messageId as unknown,
    traceOf: ({ properties }: ConsumeMessage) => traceIn(name => properties.headers?.[name]),
    open,
  };

  return new Consumer(source, jobs, resolved, handle);
}

async function openQueue(
  connecting: ResolvedRabbitmqOptions,
  parts: Omit<SubscriptionsParts, 'channel' | 'fail'>,
): Promise<Deliveries> {
  const open = await openConsuming(connecting, parts.intake.stopping);
  const { channel } = open;
  let reason: Error | undefined;
  const fail = (error: Error) => {
    reason ??= error;
    void open.close();
  };
  const subscriptions = new Subscriptions({ ...parts, channel, fail });
  const closed = open.closed.then(error => reason ?? error).finally(() => subscriptions.abandon());
  const close = async () => {
    subscriptions.abandon();
    await open.close();
  };

  try {
    await channel.prefetch(parts.prefetch);
    await subscriptions.start();
  } catch (error) {
    await close();
    throw error;
  }

  return {
    closed,
    close,
    end: async () => void (await settlesWithin(subscriptions.end(), closeTimeoutMs)),
    async requeueAndClose() {
      // Closing the channel sends the last acknowledgements first, and requeues all other deliveries.
      await settlesWithin((async () => channel.close())(), closeTimeoutMs);
      await close();
    },
  };
}

function read({ content }: ConsumeMessage): Message {
  return readDocument(content.toString('utf8'));
}

function key({ properties }: ConsumeMessage): string | null {
  const header: unknown = properties.headers?.[keyHeader];
  return typeof header === 'string' ? header : null;
}
