import { byteLength } from '../../basics/text.ts';
import type { JobState } from '../states.ts';
import { StepError } from './step-error.ts';
import { maxStepValueBytes, maxUnreadSignals, type BatchCounts, type Checkpoint, type SignalAnswer } from './step.ts';

/**
 * Why a signal can't be stored, or null if it can. A failed job accepts signals, for its retry.
 *
 * @param job undefined if it doesn't exist
 * @param step the job's step with the signal's name, if it has one
 * @param definition the name of the definition that the sender has given
 * @throws StepError if the step is of another kind, as it can be in a job of another version
 */
export function signalRefusal(
  job: { readonly name: string; readonly state: JobState } | undefined,
  step: Pick<Checkpoint, 'name' | 'kind' | 'state' | 'value'> | undefined,
  definition: string,
): Exclude<SignalAnswer, 'sent'> | null {
  if (job?.name !== definition) {
    return 'not_found';
  }
  if (step !== undefined && step.kind !== 'signal') {
    const { name, kind } = step;
    throw new StepError(name, `The job has a ${kind} named ${JSON.stringify(name)}. Give the signal another name.`);
  }
  if (step !== undefined && step.state !== 'open') {
    return step.value === null ? 'timed_out' : 'already_sent';
  }

  return job.state === 'succeeded' || job.state === 'cancelled' ? 'finished' : null;
}

/** What a job stores in its steps. */
export interface StepUsage {
  readonly unreadSignals: number;
  readonly unreadBytes: number;
  /** The size of all values, including those of the unread signals. */
  readonly bytes: number;
}

/** `too_many`: `maxUnreadSignals`. `too_large`: `maxStepValueBytes`. */
export type SignalLimit = 'too_many' | 'too_large';

/**
 * The limit that a signal would exceed, or null. Unread signals don't count against one that the job waits for, or
 * signals that it never reads could keep it waiting.
 */
export function exceededLimit(usage: StepUsage, value: string, isAwaited: boolean): SignalLimit | null {
  if (!isAwaited && usage.unreadSignals >= maxUnreadSignals) {
    return 'too_many';
  }

  const stored = isAwaited ? usage.bytes - usage.unreadBytes : usage.bytes;
  return stored + byteLength(value) > maxStepValueBytes ? 'too_large' : null;
}

/** The states in which a member doesn't keep its batch waiting. An interrupted one may still be retried. */
export const endedMemberStates: readonly JobState[] = ['succeeded', 'failed', 'cancelled'];

/**
 * Derives `succeeded` from the total, because deleting a succeeded member also deletes its membership.
 *
 * @param members how many members are in each state; one that was deleted without succeeding is `cancelled`
 */
export function batchCountsOf(total: number, members: Iterable<readonly [JobState, number]>): BatchCounts {
  const counts = { failed: 0, cancelled: 0, pending: 0 };
  for (const [state, count] of members) {
    if (state !== 'succeeded') {
      counts[state === 'failed' || state === 'cancelled' ? state : 'pending'] += count;
    }
  }

  return { total, succeeded: total - counts.failed - counts.cancelled - counts.pending, ...counts };
}
