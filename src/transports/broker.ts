import type { EntityManager } from '@mikro-orm/core';
import type { Logger } from '../core/basics/logger.ts';
import { outageOnly, setConfiguration, type OutgoingMessage, type Transport } from '../core/messages/transport.ts';
import type { RunningConsumer } from './consumer.ts';
import type { HandleMessage, HandlesMessages } from './message-handler.ts';
import type { WriteResult } from './write-message.ts';

/** The options that every broker takes. */
export interface BrokerOptions<Result extends WriteResult = WriteResult> {
  /**
   * Returns the body and headers of an outgoing message, and for RabbitMQ its routing, for consumers that expect another
   * format. It must be synchronous, and return the same result on every try. If it throws or its result is invalid, only
   * that message fails, and is retried.
   */
  readonly write?: (message: OutgoingMessage) => Result;
  /** Receives the consumers' log entries. @default the logger of `JobsModule`, or else the console */
  readonly logger?: Logger;
}

/** A message broker: a transport for the outbox relay (`jobs.relay()`), and a source of incoming messages. */
export interface Broker<ConsumerOptions> extends Required<Transport> {
  /**
   * Handles each message of a queue once. Its inbox receipt (the row that marks it as processed) is committed in one
   * transaction with everything that `handle` writes: business rows, jobs and outbox messages. Resolves when the
   * consumer is subscribed.
   *
   * @throws InvalidOptionError, also if a running consumer of `jobs` with another handler has this queue or name
   * @throws the client's error if the broker is unreachable or the queue doesn't exist
   */
  consume<Em extends EntityManager>(
    jobs: HandlesMessages<Em>,
    options: ConsumerOptions,
    handle: HandleMessage<Em>,
  ): Promise<RunningConsumer>;
}

export function brokerOf<ConsumerOptions>(
  options: object,
  publisher: Required<Transport>,
  consume: Broker<ConsumerOptions>['consume'],
): Broker<ConsumerOptions> {
  setConfiguration(publisher, options);
  return Object.freeze({ ...outageOnly, ...publisher, consume });
}
