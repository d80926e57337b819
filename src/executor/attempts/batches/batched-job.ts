import type { RunningJob } from '../../../core/attempts/handler.ts';
import { ResultInvalidError } from '../../../core/basics/handler-errors.ts';
import { hasResult, type AnyDefinition } from '../../../core/job/definition.ts';
import type { RunningAttempt } from '../running-attempt.ts';
import { fieldsOf } from '../running-job.ts';

/** A job as the callback of `transactionalBatch()` receives it. */
export interface BatchedJob<P> extends Omit<RunningJob<P, unknown>, 'em' | 'transactional' | 'once'> {
  /**
   * Aborted when the callback should stop. In a shared transaction, that is when it will be rolled back because of any
   * of its jobs or `splitAfter`. A job that runs alone has its ordinary signal.
   */
  readonly signal: AbortSignal;
}

export function batchedJob(
  { job, run }: { readonly job: BatchedJob<unknown>; readonly run: RunningAttempt },
  payload: unknown,
  signal: AbortSignal,
): BatchedJob<unknown> {
  const { progress, resultOf } = job;
  const log = (message: unknown) => job.log(message);

  return Object.freeze(Object.assign(fieldsOf({ run, payload }), { signal, progress, resultOf, log }));
}

/** The results of `count` jobs, by position. Empty if the definition stores none. @throws ResultInvalidError */
export function resultsOf(returned: unknown, count: number, definition: AnyDefinition): readonly unknown[] {
  if (!hasResult(definition)) {
    return [];
  }
  if (Array.isArray(returned) && returned.length === count) {
    return returned;
  }

  throw new ResultInvalidError(
    `The definition "${definition.name}" has \`result\`, so the callback of \`transactionalBatch()\` must return an array ` +
      `with one result per job (${count}), but it returned ${Array.isArray(returned) ? returned.length : 'no array'}.`,
  );
}
