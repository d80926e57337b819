import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { Jobs, PermanentError } from '../../src/index.ts';
import { nats } from '../../src/transports/nats/index.ts';
import { NatsServer } from '../brokers/support/nats-server.ts';
import { until } from '../support/until.ts';
import { openEmptySite } from './empty-site.ts';

const logger = { info() {}, warn() {}, error() {} };

/** The dead letters of each cause. */
const causes = {
  tariff: { consumer: 'billing', name: 'order.paid', count: 112, error: n => `No tariff for order ${4000 + n}` },
  carrier: { consumer: 'shipping', name: 'order.packed', count: 48, error: () => 'The carrier responded with 422' },
  test: { consumer: 'billing', name: 'order.paid', count: 14, error: n => `Customer ${n} is a test account` },
};

/**
 * A dashboard after a bad deployment, with running consumers on NATS. A message fails while `errors` has a function for
 * its cause that returns an error.
 *
 * @param test has `after()`, for the cleanup
 */
export async function openIncident(test) {
  const cleanups = [];
  test.after(async () => {
    for (const cleanup of cleanups.reverse()) await cleanup();
  });
  const { address, orm } = await openEmptySite({ after: cleanup => cleanups.push(cleanup) }, { mayReadMessages: true });
  const jobs = new Jobs({ orm, logger });
  const server = await NatsServer.start(NatsServer.find());
  const client = await connect({ servers: server.url });
  const broker = nats({ connection: { servers: server.url }, logger });
  cleanups.push(() => Promise.all([broker.close(), client.close()]).then(() => server.stop()));

  const handled = [];
  const errors = new Map(
    Object.entries(causes).map(([cause, { error }]) => [cause, n => new PermanentError(error(n))]),
  );
  const manager = await jetstreamManager(client);
  await manager.streams.add({ name: 'events', subjects: ['order.*'] });
  for (const { consumer: durable, name } of [causes.tariff, causes.carrier]) {
    await manager.consumers.add('events', { durable_name: durable, ack_policy: 'explicit', filter_subject: name });
    const source = { stream: 'events', durable, consumer: durable };
    const consumer = await broker.consume(jobs, source, async (_, { content }) => {
      const { cause, n } = JSON.parse(content);
      const error = errors.get(cause)?.(n);
      if (error) throw error;
      handled.push(cause);
    });
    cleanups.push(() => consumer.stop());
  }

  const messages = Object.entries(causes).flatMap(([cause, { name, count }]) => {
    return Array.from({ length: count }, (_, n) => {
      return outgoing(crypto.randomUUID(), name, `order:${(cause === 'test' ? 9000 : 4000) + n}`, { cause, n });
    });
  });
  await broker.publish(messages, new AbortController().signal);
  // The rows without a consumer are leases.
  const count = `select count(*) as n from durable_inbox_content where consumer <> ''`;
  const stored = async () => (await orm.em.fork().execute(count))[0].n;
  await until(async () => (await stored()) === messages.length);

  return { address, jobs, orm, errors, handled, stored };
}

export function outgoing(id, name, key, content) {
  const message = { id, name, version: '1', content: JSON.stringify(content), key };
  const unset = { destination: null, correlationId: null, traceParent: null, traceState: null };

  return { ...message, ...unset, document: JSON.stringify(message) };
}
