import type { RegisteredHandler } from '../../../src/core/attempts/handler.ts';
import { defineJob, defineWorkflow, type JobOf, type SubmissionOptions } from '../../../src/index.ts';
import type { Em, StepWorld } from './support.ts';

export const flow = defineWorkflow<null>()({
  name: 'flow',
  steps: ['a', 'b', 'c', 'pages', 'nap', 'batch'],
  signals: { go: true },
  retry: { base: '1s', jitter: 0 },
});
export const member = defineJob<number>()({ name: 'member' });

export type Flow = JobOf<typeof flow, Em>;

export const hour = 3_600_000;
export const aDay = { timeout: '1d' } as const;

/** Submits the job `j`, and returns its handler. */
export async function given(
  { jobs }: StepWorld,
  handler: (job: Flow) => unknown,
  options: SubmissionOptions = {},
): Promise<RegisteredHandler<Em>> {
  await jobs.submit(flow.create(null, { id: 'j', ...options }));
  return jobs.handler(flow, async job => void (await handler(job)));
}

/** Runs the first attempt of `j`, and returns the error with which it failed. */
export async function errorOf(world: StepWorld, handler: (job: Flow) => unknown): Promise<unknown> {
  const { errors } = await world.drain(await given(world, handler));
  return errors[0]?.error;
}

export function fail(error = new Error('boom')): never {
  throw error;
}

export function ignore(): void {}

/** Sits between the executor and one method of a real object. */
export function tap<T extends object, Method extends keyof T>(
  target: T,
  method: Method,
  around: (call: () => Promise<unknown>) => Promise<unknown>,
): void {
  const real = (target[method] as (...args: unknown[]) => Promise<unknown>).bind(target);
  Object.assign(target, { [method]: (...args: unknown[]) => around(() => real(...args)) });
}
