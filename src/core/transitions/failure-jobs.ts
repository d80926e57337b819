import { firstLineOf } from '../basics/text.ts';
import type { Micros } from '../basics/time.ts';
import { timedId } from '../basics/timed-id.ts';
import type { FailureJobOptions, JobFailure } from '../job/failure-job.ts';
import { fromStoredKey } from '../job/limit-key.ts';
import type { Submission } from '../job/submission.ts';
import type { JobRecord, Transition } from './transition.ts';

/**
 * What a failure job (`onFailure`) is told about this transition; null unless it makes the job `failed` or
 * `interrupted`. The message is the attempt's, because the job's `lastError` may stem from an earlier attempt.
 */
export function failureOf(
  { id, name }: Pick<JobRecord, 'id' | 'name'>,
  { job, attempt }: Transition<unknown>,
): JobFailure | null {
  if (job?.state !== 'failed' && job?.state !== 'interrupted') {
    return null;
  }

  const message = firstLineOf((typeof attempt === 'object' && attempt.error) || null);
  return Object.freeze({ id, name, state: job.state, reason: job.failureReason!, message });
}

/** A failure job with a new id. The store takes its payload, metadata and trace context from the original. */
export function failureSubmission(
  options: FailureJobOptions,
  { scope, failureLimitKey }: { readonly scope: string; readonly failureLimitKey?: string | null },
  now: Micros,
): Submission {
  return {
    ...options,
    ...fromStoredKey(failureLimitKey),
    scope,
    id: timedId(now),
    payload: 'null',
    metadata: null,
    trace: null,
    notBefore: null,
    timeoutMs: null,
    retryPolicy: null,
    uniqueKey: null,
    after: [],
  };
}
