import { brokerOf, type Broker } from '../broker.ts';
import type { RunningConsumer } from '../consumer.ts';
import type { HandleMessage, HandlesMessages } from '../message-handler.ts';
import { rabbitmqConsumer, type RabbitmqConsumerOptions } from './consumer.ts';
import { resolveRabbitmqOptions, type RabbitmqOptions } from './options.ts';
import { rabbitmqPublisher } from './publisher.ts';

export { MissingPackageError } from '../missing-package-error.ts';
export type { HandleMessage, HandlesMessages, RabbitmqConsumerOptions, RabbitmqOptions, RunningConsumer };

/** What `rabbitmq()` returns: a transport for the relay that also consumes messages. */
export type Rabbitmq = Broker<RabbitmqConsumerOptions>;

/**
 * Creates a RabbitMQ transport for `jobs.relay({ transport })`, using `amqplib`. Connects on first use.
 *
 * @throws InvalidOptionError
 */
export function rabbitmq(options: RabbitmqOptions): Rabbitmq {
  const resolved = resolveRabbitmqOptions(options);

  return brokerOf<RabbitmqConsumerOptions>(resolved, rabbitmqPublisher(resolved), async (jobs, ofConsumer, handle) =>
    rabbitmqConsumer(resolved, jobs, ofConsumer, handle).start(),
  );
}
