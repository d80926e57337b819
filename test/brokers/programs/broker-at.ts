import type { EntityManager } from '@mikro-orm/core';
import type { Jobs, Logger, Transport } from '../../../src/index.ts';
import { nats } from '../../../src/transports/nats/index.ts';
import { rabbitmq, type HandleMessage, type RunningConsumer } from '../../../src/transports/rabbitmq/index.ts';

/** The broker that an address names, with `warehouse` made ready by the test. NATS takes a comma-separated list. */
export function brokerAt(
  url: string,
  { logger }: { readonly logger?: Logger } = {},
): {
  readonly transport: Transport;
  readonly consume: (jobs: Jobs, handle: HandleMessage<EntityManager>) => Promise<RunningConsumer>;
} {
  if (url.startsWith('nats:')) {
    const broker = nats({ connection: { servers: url.split(',') }, logger });
    return {
      transport: broker,
      consume: (jobs, handle) => broker.consume(jobs, { stream: 'warehouse', durable: 'warehouse' }, handle),
    };
  }

  const broker = rabbitmq({ url, logger });
  return {
    transport: broker,
    consume: (jobs, handle) => broker.consume(jobs, { queue: 'warehouse' }, handle),
  };
}
