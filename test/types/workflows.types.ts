// `defineWorkflow()` and `job.parallel()`. Compiled by both type checks, never run.
import type { EntityManager } from '@mikro-orm/core';
import { z } from 'zod';
import {
  defineJob,
  defineWorkflow,
  type AnyDefinition,
  type JobHandler,
  type JobOf,
  type JobResult,
  type Payload,
  type StepMethods,
  type WithSteps,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { HandleJob, JobsModule } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { makeJobs, sendInvoice, type PgEntityManager } from './hosts.ts';
import { expectType } from './same-type.ts';

const fulfil = defineWorkflow({
  name: 'order.fulfil',
  schema: z.object({ orderId: z.string() }),
  result: z.number(),
  steps: ['charge', 'book', 'refunds'],
  signals: { approved: z.object({ by: z.string() }) },
  limit: { key: payload => payload.orderId, concurrency: 1 },
});
const refund = defineWorkflow<{ orderId: string }>()({ name: 'order.refund', steps: ['pay'] });
const dated = defineWorkflow.withDefaults({ queue: 'q' })<null, Date>()({ name: 'a', result: true, steps: ['one'] });
const order = { orderId: '1' };

export function definitions(): void {
  expectType<'order.fulfil'>()(fulfil.name);
  expectType<ReadonlyArray<'pay'>>()(refund.steps);
  expectType<{ orderId: string }>()({} as Payload<typeof fulfil>);
  expectType<string>()({} as JobResult<typeof dated>);
  void ([fulfil, refund, dated] satisfies Array<AnyDefinition & WithSteps>);

  const plain = defineJob<typeof order>()({ name: 'b', onFailure: refund });
  defineWorkflow<typeof order>()({ name: 'c', steps: ['one'], onFailure: plain });
  // @ts-expect-error the failure job has another payload
  defineWorkflow<number>()({ name: 'd', steps: ['one'], onFailure: refund });
  // @ts-expect-error steps belong to one definition
  defineWorkflow.withDefaults({ steps: ['one'] });
  // @ts-expect-error another payload
  refund.create({ orderId: 1 });
}

declare function charge(job: StepMethods<EntityManager, 'charge'>): Promise<string>;

export const handle: JobHandler<typeof fulfil, PgEntityManager> = async job => {
  const values = await job.parallel([
    () => charge(job),
    () => job.transactionalStep('book', async em => ({ at: new Date(), id: (em satisfies PgEntityManager).id })),
  ]);
  expectType<[string, { at: string; id: number }]>()(values);
  expectType<number[]>()(await job.parallel([1, 2].map(id => () => job.step(`charge:${id}`, () => id))));
  expectType<string | undefined>()((await job.waitForSignal('approved', { timeout: '1d' }))?.value.by);
  await job.transactionalStep('book:2', em => job.stageBatch(em, 'refunds', [refund.create(job.payload)]));

  // @ts-expect-error a branch is a function
  await job.parallel([job.step('charge', () => 1)]);
  // @ts-expect-error a typo
  await job.step('chrage', () => 1);

  return job.transactional(async () => 1);
};

export async function callers(em: PgEntityManager): Promise<void> {
  const { pg } = makeJobs();
  await pg.stage(em, fulfil.create(order));
  await pg.submit([fulfil.create(order), refund.create(order)]);
  await pg.signal(fulfil, 'a', 'approved', { by: 'ann' });
  await pg.recurring.upsert('nightly', { cron: '0 3 * * *', job: refund.create(order) });
  expectType<typeof order>()((await testJobs(pg).staged(em, refund))[0]!.payload);
  pg.executor({ handlers: [pg.handler(fulfil, handle)] });
  new MemoryJobs().handler(refund, job => job.transactionalStep('pay', async em => expectType<undefined>()(em)));

  // @ts-expect-error another value
  await pg.signal(fulfil, 'a', 'approved', { by: 1 });
  // @ts-expect-error another result
  pg.handler(fulfil, () => 'one');
  // @ts-expect-error this definition has no steps
  pg.handler(sendInvoice, job => void job.parallel([]));
}

class Refunds {
  async pay(job: JobOf<typeof refund>): Promise<void> {
    await job.parallel([() => job.step('pay', () => job.payload.orderId)]);
  }
}

export function decorators(): void {
  const { pay } = Object.getOwnPropertyDescriptors(Refunds.prototype);
  HandleJob(refund, { every: '1h', payload: order })(Refunds.prototype, 'pay', pay);
  JobsModule.forRoot({ definitions: [fulfil, refund] });
  // @ts-expect-error another workflow
  HandleJob(dated)(Refunds.prototype, 'pay', pay);
}

const undoOrder = defineJob<{ id: string }>()({ name: 'undo' });
const defineOrder = defineWorkflow<{ id: string }>();

export const cart = defineOrder({
  name: 'cart',
  signals: { item: true, paid: true },
  repeatedSignals: ['item'],
  onCancel: undoOrder,
});
export async function waitUntilIdle(job: JobOf<typeof cart>, isLast?: boolean): Promise<void> {
  await job.waitForSignal('item', { timeout: '1d', isLast });
  await job.waitForSignal('item', { timeout: new Date(), isLast: true });
  // @ts-expect-error the timeout is missing
  await job.waitForSignal('item', { isLast: true });
  // @ts-expect-error it isn't a boolean
  await job.waitForSignal('item', { timeout: '1d', isLast: 'yes' });
}
export const singleSignal: keyof typeof cart.signals = 'paid';
defineWorkflow({
  name: 'a',
  schema: z.object({ id: z.string() }),
  signals: { item: z.string() },
  repeatedSignals: ['item'],
  onCancel: undoOrder,
});
// @ts-expect-error the signal isn't declared
defineOrder({ name: 'a', signals: { item: true }, repeatedSignals: ['itme'] });
// @ts-expect-error the signal isn't declared
defineWorkflow({ name: 'a', schema: z.null(), signals: { item: z.string() }, repeatedSignals: ['itme'] });
// @ts-expect-error there are no signals
defineOrder({ name: 'a', steps: ['item'], repeatedSignals: ['item'] });
// @ts-expect-error the payloads differ
defineOrder({ name: 'a', steps: ['charge'], onCancel: defineJob<{ cents: number }>()({ name: 'other' }) });
