// What roles use of the library. It is also bundled from releases, so it names only files that they have too.
export * from '../../../../src/index.ts';
export { bullmq } from '../../../../src/transports/bullmq/index.ts';
export { kafka } from '../../../../src/transports/kafka/index.ts';
export { nats } from '../../../../src/transports/nats/index.ts';
export { rabbitmq } from '../../../../src/transports/rabbitmq/index.ts';
export { sendWebhook } from '../../../../src/transports/webhook/index.ts';
