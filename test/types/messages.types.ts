import type { EntityManager } from '@mikro-orm/postgresql';
import { z } from 'zod';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  messageHandler,
  routeMessages,
  type Jobs,
  type Message,
  type MessageOf,
  type Unit,
} from '../../src/index.ts';
import { ConsumeMessage, HandleJob } from '../../src/nestjs/index.ts';
import type { Nats } from '../../src/transports/nats/index.ts';

declare const jobs: Jobs<EntityManager>, em: EntityManager, broker: Nats;
type Tx = Unit<EntityManager>;
const name = 'n';
const queue = { stream: 's', durable: 'd' };
const schema = z.object({ id: z.number(), at: z.coerce.date() });
const full = defineJob({ name, schema });
const part = defineWorkflow<{ id: number }>()({ name, steps: ['a'] });
const more = defineJob<{ id: number; email: string }>()({ name });
export const placed = defineMessage({
  name,
  schema,
  key: ({ id, at }) => `${id}:${at.getFullYear()}`,
  subscribers: [full, part],
});
export const joined = defineMessage<{ email: string }>()({ name, local: true });
export const message = placed.create({ id: 1, at: new Date() });

export const plain = messageHandler(placed, (_, m) => void m.payload.at);
const sql = messageHandler(joined, (unit: Tx) => void unit.em.execute(''));
export const both = routeMessages([plain, sql], { otherwise() {} });
await broker.consume(jobs, queue, both);
await broker.consume(jobs, queue, plain);
await jobs.unitOfWork.consume(message, 'c', both);
await jobs.unitOfWork.consume(
  message,
  'c',
  messageHandler(placed, unit => void unit.em.execute('')), // inferred
);
await jobs.outbox.add(em, message, { correlationId: 'c' });
await jobs.outbox.addAndFlush(em, () => [message, joined.create({ email: '' })]);

class Left {
  readonly id: number;

  constructor(id: number) {
    this.id = id;
  }

  describe() {}
}
const revived = z.object({ id: z.number() }).transform(p => new Left(p.id));
const left = defineMessage({ name, schema: revived, key: null });
left.create(new Left(1)).payload.describe();

// @ts-expect-error the key is missing
defineMessage({ name, schema });
// @ts-expect-error a local message has no key
defineMessage({ name, schema, local: true, key: () => 'k' });
// @ts-expect-error a key is a string
defineMessage({ name, schema, key: p => p.id });
// @ts-expect-error the subscriber needs another field
defineMessage({ name, schema, key: null, subscribers: [more] });
// @ts-expect-error the same without a schema
defineMessage<{ id: number }>()({ name, key: null, subscribers: [more] });
// @ts-expect-error a subscriber is a job
defineMessage({ name, schema, key: null, subscribers: [placed] });
// @ts-expect-error the id is a number
placed.create({ id: '1', at: 0 });
// @ts-expect-error no such field
messageHandler(placed, (_, m) => void m.payload.email);
// @ts-expect-error the handler of another message
messageHandler(placed, (_, m: MessageOf<typeof joined>) => void m);
// @ts-expect-error a returned message would not be published
messageHandler(placed, async () => message);
// @ts-expect-error a job is not a message
messageHandler(full, () => {});
// @ts-expect-error a message is not a job
HandleJob(placed);
// @ts-expect-error use outbox.add()
await jobs.stage(em, message);
// @ts-expect-error an executor runs jobs
jobs.executor({ handlers: [plain] });

declare const typedMethod: TypedPropertyDescriptor<(unit: Tx, message: MessageOf<typeof placed>) => void>;
declare const plainMethod: TypedPropertyDescriptor<(unit: Tx, message: Message) => void>;

ConsumeMessage(placed, queue)({}, name, typedMethod);
ConsumeMessage(queue)({}, name, plainMethod);
// @ts-expect-error the method of another message
ConsumeMessage(joined, queue)({}, name, typedMethod);
// @ts-expect-error no payload without a definition
ConsumeMessage(queue)({}, name, typedMethod);
await jobs.unitOfWork.execute(async unit => typedMethod.value!(unit, message));
