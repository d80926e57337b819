import { brokerOf, type Broker } from '../broker.ts';
import type { RunningConsumer } from '../consumer.ts';
import type { HandleMessage, HandlesMessages } from '../message-handler.ts';
import { natsConsumer, type NatsConsumerOptions } from './consumer.ts';
import { resolveNatsOptions, type NatsOptions } from './options.ts';
import { natsPublisher } from './publisher.ts';

export { MissingPackageError } from '../missing-package-error.ts';
export type { HandleMessage, HandlesMessages, NatsConsumerOptions, NatsOptions, RunningConsumer };

/** What `nats()` returns: a transport for the relay that also consumes messages. */
export type Nats = Broker<NatsConsumerOptions>;

/**
 * Creates a NATS JetStream transport for `jobs.relay({ transport })`, using the official client. Connects on first use.
 *
 * @throws InvalidOptionError
 */
export function nats(options: NatsOptions): Nats {
  const resolved = resolveNatsOptions(options);

  return brokerOf<NatsConsumerOptions>(resolved, natsPublisher(resolved), async (jobs, ofConsumer, handle) =>
    natsConsumer(resolved, jobs, ofConsumer, handle).start(),
  );
}
