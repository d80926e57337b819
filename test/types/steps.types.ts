// Steps, signals and batches. Compiled by both type checks, never run.
import type { EntityManager } from '@mikro-orm/core';
import { z } from 'zod';
import {
  defineJob,
  defineWorkflow,
  type AnyDefinition,
  type BatchCounts,
  type JobDefinition,
  type JobHandler,
  type JobOf,
  type JobResult,
  type Payload,
  type RunningJob,
  type SignalAnswer,
  type StepMethods,
  type StepSnapshot,
  type WithSteps,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { HandleJob } from '../../src/nestjs/index.ts';
import { makeJobs, sendInvoice, sendInvoiceV1, type PgEntityManager } from './hosts.ts';
import { expectType } from './same-type.ts';

const fulfil = defineWorkflow({
  name: 'order.fulfil',
  schema: z.object({ orderId: z.string() }),
  result: z.object({ failed: z.number() }),
  steps: ['charge', 'book', 'lines', 'labels'],
  signals: { approved: z.object({ by: z.string(), level: z.number().default(1) }), poked: true },
  limit: { key: payload => payload.orderId, concurrency: 1 },
});
const withSchema = defineWorkflow({ name: 'a', schema: z.null(), steps: ['one'] });
const onlySignals = defineWorkflow<null>()({ name: 'b', signals: { go: true } });
const withResultSchema = defineWorkflow<null>()({ name: 'c', result: z.number(), steps: ['one'] });
const withResultType = defineWorkflow.withDefaults({ queue: 'q' })<null, Date>()({
  name: 'd',
  result: true,
  steps: [],
});
const timeout = { timeout: '1d' } as const;

export function definitions(): void {
  expectType<'order.fulfil'>()(fulfil.name);
  expectType<ReadonlyArray<'one'>>()(withSchema.steps);
  expectType<ReadonlyArray<'one'>>()(withResultSchema.steps);
  expectType<readonly never[]>()(onlySignals.steps);
  expectType<string>()({} as JobResult<typeof withResultType>);
  expectType<{ orderId: string }>()({} as Payload<typeof fulfil>);
  expectType<JobDefinition<number, number, 'e'>>()(defineJob<number>()({ name: 'e' }));
  void ([fulfil, withSchema, onlySignals, withResultType] satisfies Array<AnyDefinition & WithSteps>);
  expectType<JobDefinition<number, number>>()({} as ReturnType<ReturnType<typeof defineJob<number>>>);
  defineJob<null>()({ name: 'f', onFailure: withSchema });
  // @ts-expect-error a list of names
  defineWorkflow<null>()({ name: 'a', steps: 'one' });
  // @ts-expect-error a schema or `true`
  defineWorkflow<null>()({ name: 'a', signals: { go: false } });
  // @ts-expect-error steps belong to one definition
  defineJob.withDefaults({ steps: ['one'] });
}

/** The options are in variables, which TypeScript doesn't check for excess properties. */
export function onlyForWorkflows(): void {
  const withSteps = { name: 'a', schema: z.null(), steps: ['one'] } as const;
  const withSignals = { name: 'a', signals: { go: true } } as const;
  const withRepeats = { name: 'a', repeatedSignals: [] } as const;
  const withOnCancel = { name: 'a', onCancel: onlySignals } as const;
  const withEntities = { name: 'a', queue: 'q', entities: 'legacy' } as const;

  // @ts-expect-error only a workflow has steps
  defineJob(withSteps);
  // @ts-expect-error only a workflow has steps
  defineJob.withDefaults({})<null>()(withSteps);
  // @ts-expect-error only a workflow has signals
  defineJob<null>()(withSignals);
  // @ts-expect-error only a workflow has signals
  defineJob<null>()(withRepeats);
  // @ts-expect-error only a workflow has a cancel job
  defineJob<null>()(withOnCancel);
  // @ts-expect-error there is no such option
  defineJob<null>()(withEntities);
  // @ts-expect-error there is no such option
  defineWorkflow<null>()(withEntities);
  // @ts-expect-error there is no such option
  defineJob.withDefaults(withEntities);
}

export function handlers(id: number): void {
  const { pg } = makeJobs();
  const handler = pg.handler(fulfil, async job => {
    expectType<{ at: string }>()(await job.step('charge', async () => ({ at: new Date() })));
    expectType<number>()(await job.step(`charge:${id}`, () => id));
    expectType<void>()(await job.transactionalStep('book', em => (em satisfies PgEntityManager).flush()));
    await job.sleep('charge:pause', '1h');
    await job.sleep('charge:until', new Date());

    expectType<{ by: string; level: number } | undefined>()((await job.waitForSignal('approved', timeout))?.value);
    expectType<string | undefined>()((await job.waitForSignal(`approved:${id}`, timeout))?.value.by);
    expectType<unknown>()((await job.waitForSignal('poked', timeout))?.value);

    const last = await job.iterate('lines', 0, async (em, after) => {
      expectType<number>()(after);
      expectType<string[]>()(await job.stageBatch(em, 'labels', [sendInvoiceV1.create({ id })]));
      return [after + 1].at(-1);
    });
    expectType<number>()(last);
    expectType<string | null>()(await job.iterate<string | null>('lines:2', null, async (_, after) => after?.slice(1)));
    expectType<BatchCounts>()(await job.waitForBatch('labels', timeout));

    // @ts-expect-error a typo
    await job.step('chrage', () => 1);
    // @ts-expect-error a signal is no step
    await job.step('approved', () => 1);
    // @ts-expect-error a step is no signal
    await job.waitForSignal('charge', timeout);
    // @ts-expect-error every wait has a timeout
    await job.waitForSignal('approved', {});
    // @ts-expect-error the result is null after the timeout
    void (await job.waitForSignal('approved', timeout)).value;
    // @ts-expect-error a cursor keeps its type
    await job.iterate('lines', 0, async () => 'next');

    return job.transactional(async () => ({ failed: 0 }));
  });
  pg.executor({ handlers: [handler] });

  new MemoryJobs().handler(withSchema, job => job.transactionalStep('one', async em => expectType<undefined>()(em)));
  // @ts-expect-error this definition has no steps
  pg.handler(sendInvoice, job => job.step('one', () => 1));
  // @ts-expect-error this one lists none
  pg.handler(onlySignals, job => job.step('one', () => 1));
  // @ts-expect-error this one has no signals
  pg.handler(withSchema, job => job.waitForSignal('go', timeout));
}

export async function senders(em: PgEntityManager, round: number): Promise<void> {
  const { pg } = makeJobs();
  expectType<SignalAnswer>()(await pg.signal(fulfil, 'a', 'approved', { by: 'ann' }));
  await pg.scope('s').signal(fulfil, 'a', `approved:${round}`, { by: 'ann', level: 2 });
  await pg.in(em).signal(fulfil, 'a', 'poked');
  // @ts-expect-error: such a signal throws
  void ((await pg.signal(fulfil, 'a', 'poked')) === 'timed_out');
  await new MemoryJobs().signal(onlySignals, 'a', 'go', [1]);
  expectType<StepSnapshot[]>()(await pg.in(em).steps('a', { payload: true }));
  await pg.resurrect('a', { redo: fulfil.steps });

  // @ts-expect-error a typo
  await pg.signal(fulfil, 'a', 'aproved', { by: 'ann' });
  // @ts-expect-error another value
  await pg.signal(fulfil, 'a', `approved:${round}`, { by: 5 });
  // @ts-expect-error its schema needs a value
  await pg.signal(fulfil, 'a', 'approved');
  // @ts-expect-error this definition has no signals
  await pg.signal(withSchema, 'a', 'one');
  // @ts-expect-error nor has this one
  await pg.signal(sendInvoice, 'a', 'go');
  // @ts-expect-error a retry keeps all steps
  await pg.retry('a', { redo: ['charge'] });
}

declare function plainHelper(job: RunningJob<null, EntityManager>): void;
declare function stepHelper(job: StepMethods<EntityManager, 'charge'>): Promise<void>;
declare function payloadOf<D extends AnyDefinition>(job: JobOf<D>): Payload<D>;
declare function logged<D extends AnyDefinition>(definition: D, inner: JobHandler<D>): JobHandler<D>;

export function helpers(
  plain: JobOf<typeof sendInvoiceV1>,
  job: JobOf<typeof fulfil>,
  other: JobOf<typeof withSchema>,
): void {
  plainHelper(other);
  void ([plain, job, other] satisfies Array<JobOf<AnyDefinition>>);
  // @ts-expect-error its definition has no steps
  void stepHelper(plain);
  void stepHelper(job);
  // @ts-expect-error its definition doesn't list that step
  void stepHelper(other);
  expectType<{ id: number }>()(payloadOf(plain));
  expectType<{ orderId: string }>()(payloadOf(job));
  makeJobs().core.handler(
    withSchema,
    logged(withSchema, job => job.sleep('one', '1s')),
  );
}

export interface Traced extends JobOf<any> {
  readonly spanId: string;
}

export function pause<D extends AnyDefinition & WithSteps<'pause'>>(job: JobOf<D>): Promise<void> {
  return job.sleep('pause', '1s');
}

class Orders {
  async right(job: JobOf<typeof withSchema, PgEntityManager>): Promise<void> {
    await job.transactionalStep('one', async em => void (await em.execute('select 1')));
  }
}

export function decorators(): void {
  const { right } = Object.getOwnPropertyDescriptors(Orders.prototype);
  HandleJob(withSchema)(Orders.prototype, 'right', right);
  // @ts-expect-error the jobs of this definition have no step methods
  HandleJob(defineJob<null>()({ name: 'plain' }))(Orders.prototype, 'right', right);
}
