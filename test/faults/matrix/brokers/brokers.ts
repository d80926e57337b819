// Workers load this file too, so the test's side of each broker is imported only when it is needed.
import type { OutgoingMessage, PublishAnswer } from '../../../../src/index.ts';
import type { App, Broker, QueueBroker } from '../contracts.ts';

const host = '127.0.0.1';
const timedOut = /did not respond|timeout|timed out|ETIMEDOUT|heartbeat/i;

export const rabbitmqClassic = rabbitmq('classic');
export const rabbitmqQuorum = rabbitmq('quorum');
export const rabbitmqSingleActive = rabbitmq('quorum', { 'x-single-active-consumer': true });

export const nats: QueueBroker = {
  name: 'NATS',
  program: 'nats-server',
  maxBytes: 1024 ** 2,
  causes: {
    down: /ConnectionError|ECONNRESET|EPIPE/,
    silent: timedOut,
    slow: /relay_batch_reduced/,
    'flow control': /maximum messages exceeded/,
    'queue deleted': /No stream matches|consumer deleted|not found/i,
  },
  isInstalled: async () => (await import('../../../brokers/support/nats-server.ts')).NatsServer.find() !== null,
  create: async () => (await import('./nats-stream.ts')).NatsStream.create(),
  connect: async ({ library, logger, receiver: { port, name } }, options) => {
    await Promise.all([import('@nats-io/transport-node'), import('@nats-io/jetstream')]);
    const broker = library.nats({ connection: { servers: `${host}:${port}` }, logger, ...options });

    return {
      ...broker,
      consume: (jobs, handle, own) => broker.consume(jobs, { stream: name, durable: name, ...own }, handle),
    };
  },
};

export const natsOneAtATime: QueueBroker = {
  ...nats,
  create: async () => (await import('./nats-stream.ts')).NatsStream.create({ max_ack_pending: 1 }),
};

export const kafka: QueueBroker = {
  name: 'Kafka',
  program: 'java',
  maxBytes: 1024 ** 2,
  // The suites that run the sample have neither Java nor the client.
  isSampled: false,
  causes: {
    down: /Disconnected|Connection reset|Kafka is unreachable|Could not connect to Kafka/,
    // The relay reports the outage before its client has logged a timeout.
    silent: new RegExp(`${timedOut.source}|Kafka is unreachable`, 'i'),
    // The producer answers before the relay's timeout, and the retry joins the records that are still on their way.
    slow: /Kafka has not confirmed a record/,
    'queue deleted': /doesn\\?'t exist|Unknown topic/i,
  },
  exemptions: {
    'broker applies flow control': "Kafka's flow control is a quota, which delays replies as the slow network does",
  },
  isInstalled: async () => (await import('../../../brokers/support/server-process.ts')).folderOf('java') !== null,
  create: async () => (await import('./kafka-topic.ts')).KafkaTopic.create(),
  connect: async ({ library, logger, receiver: { port, name } }, options) => {
    await (await import('../worker/kafka-calls.ts')).kafkaCalls.install();
    const broker = library.kafka({ connection: { 'bootstrap.servers': `${host}:${port}` }, logger, ...options });

    return {
      ...broker,
      consume: (jobs, handle, own) => broker.consume(jobs, { group: name, topics: [name], ...own }, handle),
    };
  },
};

export const bullmq: Broker = {
  name: 'BullMQ',
  program: 'redis-server',
  maxBytes: null,
  // While Redis is away or slow, its client keeps the commands.
  causes: { down: timedOut, silent: timedOut, slow: timedOut, 'flow control': /OOM/ },
  isInstalled: async () => (await import('../../../brokers/support/redis-server.ts')).RedisServer.find() !== null,
  create: async () => (await import('./bullmq-queue.ts')).BullmqQueue.create(),
  connect: async ({ library, receiver: { port, name } }) => {
    const { Queue } = await import('bullmq');
    const queue = new Queue(name, { connection: { host, port } }).on('error', () => {});

    return library.bullmq({ queue });
  },
};

/** The library has no webhook transport. This one is what an application writes with `sendWebhook()`. */
export const webhook: Broker = {
  name: 'webhooks',
  program: 'node',
  maxBytes: null,
  causes: {
    down: /fetch failed|ECONNRESET|closed/,
    silent: timedOut,
    slow: /relay_batch_reduced/,
    'flow control': /429/,
    'queue deleted': /404/,
  },
  isInstalled: async () => true,
  create: async () => (await import('./webhook-endpoint.ts')).WebhookEndpoint.create(),
  connect: async app => ({
    publish: async (messages, signal) => {
      const answers = [];
      for (const message of messages) answers.push(await post(app, message, signal));
      return answers;
    },
  }),
};

function rabbitmq(type: 'classic' | 'quorum', queueArguments = {}): QueueBroker {
  return {
    name: `RabbitMQ ${type}`,
    program: 'rabbitmq-server',
    maxBytes: 16 * 1024 ** 2,
    causes: {
      down: /ECONNRESET|EPIPE|Unexpected close|Socket closed/,
      silent: timedOut,
      slow: /relay_batch_reduced/,
      'flow control': /low on memory/,
      'queue deleted': /No queue is bound|NOT_FOUND|deleted/,
    },
    isInstalled: async () =>
      (await import('../../../brokers/support/rabbitmq-server.ts')).RabbitmqServer.find() !== null,
    create: async () =>
      (await import('./rabbitmq-queue.ts')).RabbitmqQueue.create({ 'x-queue-type': type, ...queueArguments }),
    connect: async ({ library, logger, receiver: { port, name } }, options) => {
      await import('amqplib');
      const broker = library.rabbitmq({ url: `amqp://guest:guest@${host}:${port}`, logger, ...options });

      return { ...broker, consume: (jobs, handle, own) => broker.consume(jobs, { queue: name, ...own }, handle) };
    },
  };
}

/** An HTTP status is this message's result. Without one, the outcome is unknown. */
async function post({ library, receiver }: App, message: OutgoingMessage, signal: AbortSignal): Promise<PublishAnswer> {
  const url = `http://${host}:${receiver.port}/${message.destination}`;

  try {
    await library.sendWebhook({
      url,
      secret: 'whsec_c2VjcmV0IG9mIHRoZSBtYXRyaXggdGVzdHMh',
      id: message.id,
      body: message.document,
      signal,
      allowPrivate: true,
    });
    return undefined;
  } catch (error) {
    if (!/\b4\d\d\b/.test((error as Error).message)) throw error;
    return error as Error;
  }
}
