import type { EntityManager } from '@mikro-orm/postgresql';
import { z } from 'zod';
import {
  defineJob,
  defineMessage,
  type BatchedJob,
  type JobOf,
  type Message,
  type MessageOf,
  type Unit,
} from '../../src/index.ts';
import {
  ConsumeMessage,
  HandleJob,
  type ConsumeMessageOptions,
  type HandleJobOptions,
} from '../../src/nestjs/index.ts';
import type { CoreEntityManager } from './hosts.ts';

/** The arguments of a decorator on a method with these parameters. */
declare function on<Given extends unknown[], R = Promise<void>>(): [
  object,
  string,
  TypedPropertyDescriptor<(...given: Given) => R>,
];

const schema = z.object({ tenant: z.string() });
const paid = defineMessage({ name: 'paid', schema, key: null });
const book = defineJob<{ tenant: string }>()({ name: 'book' });
const price = defineJob({ name: 'price', schema, result: z.number() });
const single = { queue: 'billing' };
const batched = { ...single, batch: { size: 10 } };
const misspelt = { ...single, batch: { sise: 10 } };

type Paid = MessageOf<typeof paid>;
type SqlUnit = Unit<EntityManager>;
type Batch = ReadonlyArray<BatchedJob<{ tenant: string }>>;

ConsumeMessage(paid, { ...single, batch: { groupBy: ({ payload }) => payload.tenant } })(...on<[SqlUnit, Paid[]]>());
ConsumeMessage(paid, batched)(...on<[SqlUnit, readonly Paid[]]>());
ConsumeMessage({ ...single, batch: { groupBy: ({ name }) => name } })(...on<[SqlUnit, Message[]]>());
// @ts-expect-error one message with `batch`
ConsumeMessage(paid, batched)(...on<[SqlUnit, Paid]>());
// @ts-expect-error the same without a definition
ConsumeMessage(batched)(...on<[SqlUnit, Message]>());
// @ts-expect-error an array without `batch`
ConsumeMessage(paid, single)(...on<[SqlUnit, Paid[]]>());
// @ts-expect-error the same without a definition
ConsumeMessage(single)(...on<[SqlUnit, Message[]]>());
// @ts-expect-error plain messages have no payload
ConsumeMessage(batched)(...on<[SqlUnit, Paid[]]>());
// @ts-expect-error a wrong `batch` doesn't select the single form
ConsumeMessage(paid, misspelt);

HandleJob(book, { batch: { groupBy: ({ payload }) => payload.tenant } })(...on<[EntityManager, Batch]>());
HandleJob(book, { batch: {}, every: '1h', payload: { tenant: 'a' } })(...on<[CoreEntityManager, Batch], number>());
HandleJob(price, { batch: {} })(...on<[unknown, Batch], Promise<number[]>>());
// @ts-expect-error one job with `batch`
HandleJob(book, { batch: {} })(...on<[JobOf<typeof book>]>());
// @ts-expect-error the EntityManager comes first
HandleJob(book, { batch: {} })(...on<[Batch]>());
// @ts-expect-error a batch without `batch`
HandleJob(book)(...on<[EntityManager, Batch]>());
// @ts-expect-error another payload
HandleJob(book, { batch: {} })(...on<[EntityManager, ReadonlyArray<BatchedJob<{ tenant: string; id: 1 }>>]>());
// @ts-expect-error the results are missing
HandleJob(price, { batch: {} })(...on<[EntityManager, Batch]>());
// @ts-expect-error the results have another type
HandleJob(price, { batch: {} })(...on<[EntityManager, Batch], string[]>());

// Options of the exported types, and those of an application's own decorators, select the single form.
export function wrap<Options extends ConsumeMessageOptions>(options: Options, jobOptions: HandleJobOptions): Options {
  ConsumeMessage(options)(...on<[SqlUnit, Message]>());
  HandleJob(book, jobOptions)(...on<[JobOf<typeof book>]>());
  return options;
}
export const forwardJob = (...given: Parameters<typeof HandleJob>) => void HandleJob(...given);
export const forwardMessage = (...given: Parameters<typeof ConsumeMessage>) => void ConsumeMessage(...given);
