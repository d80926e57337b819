// What roles use of the library. It is bundled for each release, so it names only files that every release has.
// The bundle of a release leaves out Kafka.
export * from '../../../../src/index.ts';
export { bullmq } from '../../../../src/transports/bullmq/index.ts';
export { kafka } from '../../../../src/transports/kafka/index.ts';
export { nats } from '../../../../src/transports/nats/index.ts';
export { rabbitmq } from '../../../../src/transports/rabbitmq/index.ts';
export { sendWebhook } from '../../../../src/transports/webhook/index.ts';
