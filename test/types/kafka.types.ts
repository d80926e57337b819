import type { EntityManager } from '@mikro-orm/postgresql';
import {
  defineMessage,
  messageBatchHandler,
  messageHandler,
  routeMessages,
  type Jobs,
  type Unit,
} from '../../src/index.ts';
import type { JobsModuleOptions } from '../../src/nestjs/index.ts';
import { kafka, type KafkaRecord } from '../../src/transports/kafka/index.ts';

declare const jobs: Jobs<EntityManager>;
const broker = kafka({ connection: { 'bootstrap.servers': 'kafka:9092' } });
const source = { group: 'billing', topics: ['orders'] };
const placed = defineMessage<{ id: number }>()({ name: 'placed', key: ({ id }) => String(id) });
const onPlaced = messageHandler(
  placed,
  ({ em }: Unit<EntityManager>, { payload }) => void em.execute('', [payload.id]),
);

jobs.relay({ transport: broker });
export const moduleBroker: JobsModuleOptions['broker'] = broker;

await broker.consume(jobs, source, onPlaced);
await broker.consume(jobs, source, routeMessages([onPlaced]));
await broker.consume(
  jobs,
  source,
  messageBatchHandler(placed, { size: 50 }, (_, batch) => void batch[0]?.payload.id),
);
await broker.consume(jobs, source, async ({ em }) => void (await em.execute(''))); // the EntityManager is inferred
await broker.consume(
  jobs,
  {
    ...source,
    filter: ({ headers }) => headers.type?.toString() === 'placed',
    key: ({ key }) => key?.toString('hex') ?? null,
    read: ({ topic, partition, offset }) => ({ id: `${partition}:${offset}`, name: topic, version: '1', content: '' }),
  },
  onPlaced,
);

// A test double of a record, for users' tests of `read`. It must keep compiling.
export const record: KafkaRecord = {
  topic: 't',
  partition: 0,
  offset: 0,
  timestamp: 0,
  key: null,
  value: null,
  headers: {},
};

// @ts-expect-error the group is missing
await broker.consume(jobs, { topics: ['orders'] }, onPlaced);
// @ts-expect-error KafkaJS's spelling
kafka({ brokers: ['kafka:9092'] });
// @ts-expect-error a tombstone has no value
record.value.toString();
// @ts-expect-error `filter` is synchronous
await broker.consume(jobs, { ...source, filter: async () => true }, onPlaced);
