// Typed results. Compiled by both type checks, never run.
import type { EntityManager } from '@mikro-orm/core';
import { z } from 'zod';
import {
  defineJob,
  type AnyDefinition,
  type HandlerResult,
  type JobDefinition,
  type JobHandler,
  type JobOf,
  type JobResult,
  type JobSnapshot,
  type Payload,
  type RunningJob,
  type TypedJob,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { HandleJob } from '../../src/nestjs/index.ts';
import { makeJobs, sendInvoice, type PgEntityManager } from './hosts.ts';
import { expectType } from './same-type.ts';

const price = defineJob({
  name: 'price',
  schema: z.object({ sku: z.string() }),
  result: z.object({ cents: z.number().default(0), kind: z.enum(['net', 'gross']) }),
});
const render = defineJob<{ id: number }, { at: Date }>()({ name: 'render', result: true });
const count = defineJob<null>()({ name: 'count', result: z.number() });
const anything = defineJob({ name: 'anything', schema: z.null(), result: true });

type Price = { cents: number; kind: 'net' | 'gross' };
const timeout = { timeout: '1m' } as const;

export function definitions(): void {
  expectType<'price'>()(price.name);
  void ([price, render, count, anything, sendInvoice] satisfies AnyDefinition[]);
  void (render satisfies JobDefinition<{ id: number }, { id: number }>);
  expectType<Price>()({} as JobResult<typeof price>);
  // @ts-expect-error a result type needs the option, or nothing would be stored
  defineJob<null, number>()({ name: 'a' });
  // @ts-expect-error omit it instead
  defineJob<null>()({ name: 'a', result: false });
  // @ts-expect-error an unknown option
  defineJob<null>()({ name: 'a', result: true, results: true });
}

export async function readers(): Promise<void> {
  const { pg } = makeJobs();
  expectType<Price>()(await pg.wait(price, 'a', timeout));
  expectType<{ at: string }>()(await pg.scope('s').wait(render, 'a', timeout));
  expectType<number>()(await new MemoryJobs().wait(count, 'a', timeout));
  expectType<unknown>()(await pg.wait(anything, 'a', timeout));
  expectType<JobSnapshot>()(await pg.wait('a', timeout));
  expectType<TypedJob<typeof price> | null>()(await pg.get(price, 'a'));
  expectType<{ sku: string }>()((await pg.get(price, 'a'))!.payload);
  expectType<Price | undefined>()((await pg.get(price, 'a'))!.result);
  expectType<undefined>()((await pg.get(sendInvoice, 'a'))!.result);
  expectType<string | undefined>()((await pg.get('a', { payload: true }))!.result);
  // @ts-expect-error this definition has no result
  await pg.wait(sendInvoice, 'a', timeout);

  pg.handler(sendInvoice, async job => {
    expectType<Price>()(await job.resultOf(price, 'a'));
    expectType<number[]>()(await job.resultOf(count, ['a', 'b']));
    // @ts-expect-error this definition has no result
    await job.resultOf(sendInvoice, 'a');
  });
}

declare function helper(job: RunningJob<{ sku: string }, PgEntityManager>): void;
export const inAFile: JobHandler<typeof price> = () => ({ kind: 'net' });

export function handlers(): void {
  const { pg } = makeJobs();
  const withResults = [
    pg.handler(price, inAFile),
    pg.handler(price, async () => ({ kind: 'net' })),
    pg.handler(price, job => job.transactional(async () => ({ kind: 'gross', cents: 1 }))),
    pg.handler(price, job => (helper(job), { kind: 'net' })),
    pg.handler(render, () => ({ at: new Date() })),
  ];
  const dropped = [
    pg.handler(sendInvoice, async () => ({ ok: true })),
    pg.handler(sendInvoice, job => job.transactional(async () => 5)),
  ];
  pg.executor({ handlers: [...withResults, ...dropped] });

  // @ts-expect-error another type
  pg.handler(count, () => 'five');
  // @ts-expect-error no result
  pg.handler(count, async () => {});
  // @ts-expect-error no result from the transaction
  pg.handler(count, job => job.transactional(async () => {}));
  // @ts-expect-error the transaction stores the result, so it must return it
  pg.handler(count, job => job.transactional(async () => {}).then(() => 5));
}

/** Code that is generic in the definition needs no casts. */
export function generic<D extends AnyDefinition>(definition: D, inner: JobHandler<D>): JobHandler<D> {
  const { core } = makeJobs();
  const method = (job: JobOf<D>) => job.transactional(async () => {});
  const withPayload = (job: RunningJob<Payload<D>, EntityManager>) => inner(job);
  core.handler(definition, inner);
  core.handler(definition, method);
  core.handler(definition, withPayload);
  core.handler(definition, async job => void (job.payload satisfies Payload<D>));
  core.handler(definition, job => job.transactional(async () => 'reference'));

  return async job => {
    const reference: HandlerResult = await inner(job);
    return reference ?? 'none';
  };
}

class Pricing {
  async right(job: JobOf<typeof price>): Promise<Price> {
    return job.transactional(async () => ({ cents: job.payload.sku.length, kind: 'net' }));
  }

  async wrong(_job: JobOf<typeof price>): Promise<string> {
    return '';
  }

  async loose(_job: JobOf<typeof sendInvoice>): Promise<any> {
    return {};
  }
}

export function decorators(): void {
  const methods = Object.getOwnPropertyDescriptors(Pricing.prototype);
  HandleJob(price)(Pricing.prototype, 'right', methods.right);
  HandleJob(sendInvoice)(Pricing.prototype, 'loose', methods.loose);
  // @ts-expect-error another result
  HandleJob(price)(Pricing.prototype, 'wrong', methods.wrong);
}
