import type { Logger } from '../../../src/index.ts';
import { nats } from '../../../src/transports/nats/index.ts';
import { rabbitmq } from '../../../src/transports/rabbitmq/index.ts';

export function brokerAt(url: string, logger?: Logger) {
  return url.startsWith('nats:')
    ? nats({ connection: { servers: url }, logger })
    : rabbitmq({ url, exchange: 'events', logger });
}

export function sourceAt(url: string, queue: string) {
  return url.startsWith('nats:') ? { stream: 'events', durable: queue } : { queue };
}
