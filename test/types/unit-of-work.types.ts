// The arguments and results of a unit of work. Compiled by both type checks, never run.
import {
  defineMessage,
  messageBatchHandler,
  routeMessages,
  type BatchConsumed,
  type Consumed,
  type Message,
  type StageResult,
  type Unit,
} from '../../src/index.ts';
import { makeJobs, sendInvoice, type PgEntityManager } from './hosts.ts';
import { expectType } from './same-type.ts';

interface Delivery {
  ack(): void;
  requeue(): void;
  reject(): void;
}

const submission = sendInvoice.create({ invoiceId: 'x', due: new Date() });
const message: Message = { id: 'm-1', name: 'order.paid', version: '1', content: '{}' };

export async function executing(signal: AbortSignal): Promise<void> {
  const { pg } = makeJobs();
  const count = await pg.unitOfWork.execute(
    async unit => {
      unit satisfies Unit<PgEntityManager>;
      await unit.em.execute('select 1');
      unit.outbox.add(message, { destination: 'billing', sendBefore: new Date() });
      expectType<StageResult>()(await unit.stage(submission));
      expectType<StageResult[]>()(await unit.stage([submission]));
      return 5;
    },
    { signal },
  );
  expectType<number>()(count);
}

export async function consuming(delivery: Delivery, signal: AbortSignal): Promise<void> {
  const { pg } = makeJobs();
  const consumed = await pg.unitOfWork.consume(message, 'billing', async unit => unit.em.flush(), { signal });
  delivery[consumed.reply]();
  if (consumed.outcome === 'failed') {
    expectType<Date>()(consumed.retryAt);
    expectType<'requeue'>()(consumed.reply);
    expectType<unknown>()(consumed.error);
  }
  if (consumed.outcome === 'processed') {
    // @ts-expect-error nothing to come back to
    void consumed.retryAt;
  }
}

export async function consumingBatches(records: ReadonlyArray<Message & Delivery & { tenant: number }>): Promise<void> {
  const { unitOfWork } = makeJobs().pg;
  const results = await unitOfWork.consumeBatch(
    records,
    'billing',
    async (unit, messages) => {
      await unit.em.execute('select 1');
      expectType<number>()(messages[0]!.tenant);
    },
    { groupBy: ({ tenant }) => tenant, key: ({ tenant }) => String(tenant) },
  );
  expectType<BatchConsumed[]>()(results);
  results.forEach(({ reply }, index) => records[index]![reply]());

  // @ts-expect-error the callback gets an array
  await unitOfWork.consumeBatch(records, 'billing', async (_unit: unknown, _message: Message) => {});
  // @ts-expect-error `groupBy` is synchronous
  await unitOfWork.consumeBatch(records, 'billing', () => {}, { groupBy: async () => '' });
}

export async function batchHandlers(): Promise<void> {
  const { unitOfWork } = makeJobs().pg;
  const paid = defineMessage<{ cents: number }>()({ name: 'paid', key: null });
  const onPaid = messageBatchHandler(paid, { groupBy: ({ payload }) => payload.cents }, (_unit, messages) => {
    expectType<number>()(messages[0]!.payload.cents);
  });
  const otherwise = messageBatchHandler({}, (_unit, messages) => void expectType<Message[]>()(messages));

  await unitOfWork.consume(message, 'billing', onPaid);
  await unitOfWork.consumeBatch([message], 'billing', routeMessages([onPaid], { otherwise }), { key: ({ id }) => id });
  await unitOfWork.consumeBatch(
    [message],
    'billing',
    messageBatchHandler(paid, {}, async unit => void (await unit.em.execute('select 1'))),
  );

  // @ts-expect-error a handler has its own size
  await unitOfWork.consumeBatch([message], 'billing', onPaid, { size: 10 });
  // @ts-expect-error a router selects by definition
  routeMessages([otherwise]);
}

/** A switch over the outcomes is closed. */
export function replyFor(consumed: Consumed): 'ack' | 'requeue' | 'reject' {
  switch (consumed.outcome) {
    case 'processed':
    case 'already_processed':
      return consumed.reply satisfies 'ack';
    case 'busy':
    case 'snoozed':
    case 'lost':
    case 'aborted':
    case 'failed':
      return consumed.reply satisfies 'requeue';
    case 'dead_lettered':
      return consumed.reply satisfies 'reject';
  }
}

export async function wrongUses(): Promise<void> {
  const { pg } = makeJobs();
  // @ts-expect-error which consumer?
  await pg.unitOfWork.consume(message, async () => {});
  // @ts-expect-error content is a string
  await pg.unitOfWork.consume({ ...message, content: {} }, 'billing', async () => {});
  // @ts-expect-error a consumer's callback returns nothing; consume() returns the outcome
  await pg.unitOfWork.consume(message, 'billing', async () => 5);
  // @ts-expect-error work is asynchronous
  await pg.unitOfWork.execute(() => 5);
  await pg.unitOfWork.execute(async unit => {
    // @ts-expect-error a unit stages in its own transaction
    await unit.stage(unit.em, submission);
    // @ts-expect-error a message has a version
    unit.outbox.add({ id: 'm-2', name: 'a', content: '' });
  });
}
