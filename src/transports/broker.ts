import type { EntityManager } from '@mikro-orm/core';
import { outageOnly, type Transport } from '../core/messages/transport.ts';
import type { RunningConsumer } from './consumer.ts';
import type { HandleMessage, HandlesMessages } from './message-handler.ts';

/** A message broker: a transport for the outbox relay (`jobs.relay()`), and a source of incoming messages. */
export interface Broker<ConsumerOptions> extends Required<Transport> {
  /**
   * Handles each message of a queue once. Its inbox receipt (the row that marks it as processed) is committed in one
   * transaction with everything that `handle` writes: business rows, jobs and outbox messages. Resolves when the
   * consumer is subscribed.
   *
   * @throws InvalidOptionError, or the client's error if the broker is unreachable or the queue doesn't exist
   */
  consume<Em extends EntityManager>(
    jobs: HandlesMessages<Em>,
    options: ConsumerOptions,
    handle: HandleMessage<Em>,
  ): Promise<RunningConsumer>;
}

export function brokerOf<ConsumerOptions>(
  publisher: Required<Transport>,
  consume: Broker<ConsumerOptions>['consume'],
): Broker<ConsumerOptions> {
  return Object.freeze({
    ...outageOnly,
    publish: publisher.publish.bind(publisher),
    close: publisher.close.bind(publisher),
    consume,
  });
}
