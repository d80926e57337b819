import { InvalidOptionError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { CopyRefusal, CopyRequest, RunAgainResult } from '../contracts/copies.ts';
import { fromStoredKey, limitKeysOf, type LimitKeys } from '../job/limit.ts';
import type { JobDetails } from '../job/snapshot.ts';
import { isFinished } from '../job/states.ts';
import { storedOptionsOf } from '../job/stored-options.ts';
import type { Submission } from '../job/submission.ts';
import { noteOf, type AuditNote } from '../rules/audit-note.ts';
import type { TransitionContext } from './transition.ts';

/** The job that `runAgain()` copies, with the stored fields that `JobDetails` omits. */
export type Original = JobDetails & LimitKeys & Pick<Submission, 'retryPolicy'> & Pick<TransitionContext, 'parents'>;

/** Returns the submission of the copy, or the reason why there must be none. */
export function copyFor(original: Original, { copyId, force }: CopyRequest): Submission | RunAgainResult {
  const answer = refusalFor(original, force);
  return answer === null ? submissionOf(original, copyId) : { answer };
}

function refusalFor({ state, recurringId, parents }: Original, force: boolean): CopyRefusal | null {
  if (!isFinished(state)) {
    return 'not_finished';
  }
  // Its handler may still be running, and it holds its ordered key, behind which the copy would wait indefinitely.
  if (state === 'interrupted') {
    return 'interrupted';
  }
  // A copy would have another `scheduledFor`, and so might process another period. It would also evade `overlap`.
  if (recurringId !== null) {
    return 'recurring';
  }
  if (state === 'succeeded') {
    return null;
  }
  // A copy has no parents, so nothing else would keep it from sending the receipt of a failed charge.
  if (parents !== 'ready') {
    return 'parents_not_succeeded';
  }

  // The original can still be retried, and then both would run.
  return force ? null : 'not_succeeded';
}

/** Only the copy's row makes a repeated request idempotent, so neither its success nor a merge may delete it. */
function submissionOf(original: Original, id: string): Submission {
  const { scope, name, version, timeoutMs, retryPolicy, uniqueKey, dedupe, metadata, subject, trace, keep } = original;

  return {
    scope, id, name, version, timeoutMs, retryPolicy, uniqueKey, trace,
    payload: original.repairedPayload ?? original.payload,
    ...storedOptionsOf(original),
    ...limitKeysOf(original),
    ...fromStoredKey(original.limitKey),
    ...(subject !== undefined && { subject }),
    ...(dedupe !== undefined && { dedupe: Object.freeze({ ...dedupe, while: 'active', replace: false, maxDelayMs: null }) }),
    keep: keep === 'nothing' ? 'job' : keep,
    metadata: Object.keys(metadata).length === 0 ? null : metadata,
    lifetimeMs: lifetimeMsOf(original),
    notBefore: null,
    after: [],
  }; // prettier-ignore
}

/** A definition's `retry.lifetime` is stored only as a deadline, so it is measured from the job's first due time. */
function lifetimeMsOf({ retryPolicy, retryUntil, createdAt, notBefore, nextRunAt }: Original): number | null {
  if (retryPolicy !== null) {
    return retryPolicy === false ? null : retryPolicy.lifetimeMs;
  }

  // `reschedule()` can move both the due time and the deadline to before `notBefore`.
  const firstDue = Math.max(createdAt.getTime(), Math.min(notBefore?.getTime() ?? 0, nextRunAt.getTime()));
  return retryUntil === null ? null : Math.max(retryUntil.getTime() - firstDue, 0);
}

/** The entry's target is the original. The copy has `copyOf` and `changedBy` instead. */
export function copyNote(original: JobKey, { copyId, force }: CopyRequest): AuditNote {
  return noteOf('run_again', original, 'queued', { copyId, ...(force && { force }) });
}

export function copyIdTaken({ id }: JobKey, { copyId }: CopyRequest): InvalidOptionError {
  return new InvalidOptionError('copyId', 'be unused, or the id of a copy of this job', copyId, {
    message: `The id "${copyId}" belongs to a job that isn't a copy of "${id}". Choose another id for the copy.`,
  });
}
