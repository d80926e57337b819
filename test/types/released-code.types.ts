// Code that compiles with 0.2.0, in forms that test/released can't compare. Compiled by both type checks, never run.
import type { EntityManager } from '@mikro-orm/core';
import {
  defineJob,
  type AnyDefinition,
  type UnitOfWorkOptions,
  type DefinitionOptions,
  type HandlerResult,
  type JobDefinition,
  type JobHandler,
  type JobOf,
  Jobs,
  type JobSnapshot,
  type Payload,
  type RunningJob,
  type StandardSchema,
} from '../../src/index.ts';
import { HandleJob } from '../../src/nestjs/index.ts';
import { expectType } from './same-type.ts';

export const charge = defineJob<{ cents: number }>()({ name: 'charge' });

export interface Traced<D extends AnyDefinition> extends JobOf<D> {
  readonly spanId: string;
}

/** Its own members have the names of step methods. */
export interface Paced<D extends AnyDefinition> extends JobOf<D> {
  readonly step: number;
  sleep(ms: number): Promise<void>;
}

export function literals<D extends AnyDefinition>(payload: Payload<D>, job: JobOf<D>, overrides: Partial<JobOf<D>>) {
  const partial: Partial<JobOf<D>> = { id: 'a', payload };
  const picked: Pick<JobOf<D>, 'id' | 'payload'> = { id: 'a', payload };
  const { em: _, ...rest } = job;
  const omitted: Omit<JobOf<D>, 'em'> = rest;
  const frozen: Readonly<JobOf<D>> = job;
  const changed: JobOf<D> = { ...job, ...overrides, attempt: 2 };
  const traced: Traced<D> = { ...job, spanId: 'b' };
  const paced: Paced<D> = { ...job, step: 1, sleep: async () => {} };

  void [partial, picked, omitted.id, frozen, changed, traced, paced, { payload } as JobOf<D>];
}

export function conversions<D extends AnyDefinition>(
  generic: JobOf<D>,
  concrete: JobOf<typeof charge>,
  running: RunningJob<Payload<D>, EntityManager>,
  traced: Traced<D>,
  paced: Paced<typeof charge>,
  handler: JobHandler<D>,
): void {
  void ([generic, concrete, running, traced, paced] satisfies Array<JobOf<AnyDefinition>>);
  void ([generic, concrete, running, traced, paced] satisfies Array<JobOf<any>>);
  void ([generic, concrete, traced] satisfies Array<RunningJob<unknown, EntityManager>>);
  void ([running, traced] satisfies Array<JobOf<D>>);
  void [handler(generic), handler(running), handler(traced)];
  void (paced satisfies JobOf<typeof charge>);
  void (handler satisfies (job: typeof running) => HandlerResult | Promise<HandlerResult>);
}

export abstract class Processor<D extends AnyDefinition> {
  abstract readonly definition: D;
  abstract process(job: Traced<D>): Promise<string | void>;

  run(job: JobOf<D>): Promise<string | void> {
    return job.transactional(() => this.process({ ...job, spanId: 'a' }));
  }

  register(jobs: Jobs, run: TypedPropertyDescriptor<(job: JobOf<D>) => Promise<void>>): void {
    jobs.handler(this.definition, job => this.run(job));
    jobs.handler(this.definition, job => this.process({ ...job, spanId: 'a' }));
    HandleJob(this.definition)(this, 'run', run);
    HandleJob(this.definition, { transactional: true })(this, 'run', run);
  }
}

export function byPayload<P>(jobs: Jobs, definition: JobDefinition<P, P>, run: (payload: P) => Promise<void>): void {
  const method = (job: JobOf<JobDefinition<P, P>>) => job.transactional(() => run(job.payload));
  const handler: JobHandler<JobDefinition<P, P>> = job => run(job.payload);

  jobs.handler(definition, method);
  jobs.handler(definition, handler);
  jobs.handler(definition, job => run(job.payload));
}

export function factories<P, Name extends string, S extends StandardSchema>(
  options: DefinitionOptions<Name>,
  schema: S,
): void {
  void (defineJob<P>()({ queue: 'mail', ...options }) satisfies JobDefinition<P, P, Name>);
  void (defineJob<P>()<Name>(options) satisfies JobDefinition<P, P, Name>);
  void (defineJob({ ...options, schema }).name satisfies Name);
  void (defineJob<Name, S>({ ...options, schema }).name satisfies Name);
}

/** `Parameters`, `ReturnType` and mocking libraries see only the last overload. */
export function overloads(): void {
  void defineJob()({ name: 'untyped' });
  expectType<Promise<JobSnapshot>>()({} as ReturnType<Jobs['wait']>);
  expectType<Promise<JobSnapshot | null>>()({} as ReturnType<Jobs['get']>);
  void ({ name: 'a' } satisfies Parameters<ReturnType<typeof defineJob>>[0]);
}

export function withUnitOptions<Em extends EntityManager>(orm: { em: Em }, unitOfWork: UnitOfWorkOptions): Jobs<Em> {
  return new Jobs({ orm, unitOfWork });
}
