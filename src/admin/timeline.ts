import { dateOf } from '../core/basics/clock.ts';
import type { AttemptSnapshot, JobSnapshot } from '../core/job/snapshot.ts';
import { isFinished } from '../core/job/states.ts';
import { failedStepsOf, failureIn } from '../core/job/step-failures.ts';
import type { StepKind, StepSnapshot, StoredStep } from '../core/job/steps.ts';

/** One step of a job with its outcome, as `jobs.timeline()` returns it. */
export interface TimelineEntry extends StepSnapshot {
  /**
   * `open`, `sent` and `done` are those of a `StepSnapshot`. `retrying`: the step has failed, and will run again.
   * `failed`: it has ended its job or used its own `maxAttempts`, or the handler has gone on without it.
   */
  readonly status: 'open' | 'sent' | 'done' | 'retrying' | 'failed';
  /** When it first began. */
  readonly startedAt: Date;
  /** When it was completed, or last failed; null if it is `open` or `sent`. */
  readonly endedAt: Date | null;
  /** How often it ran. Runs that a crash or a shutdown ended aren't counted. */
  readonly attempts: number;
  /**
   * The last error with its stack trace, if it is `retrying` or `failed`. If several parallel steps fail in one attempt,
   * only the first has its whole error. The others have the first line of theirs, and are listed up to 4 KB in total.
   */
  readonly error: string | null;
  /** False for a step that only a failed attempt names. `steps()` doesn't list it, and a retry runs it without `redo`. */
  readonly isStored: boolean;
}

const kinds = new Map<string, StepKind>([
  ['iterate', 'cursor'],
  ['sleep', 'sleep'],
  ['waitForSignal', 'signal'],
  ['waitForBatch', 'batch'],
]);

/** Joins a job's stored steps with those that its failed attempts name, in the order of their starts. */
export function timelineOf(
  job: JobSnapshot,
  steps: ReadonlyArray<readonly [StoredStep, StepSnapshot]>,
  attempts: readonly AttemptSnapshot[],
): TimelineEntry[] {
  const failing = isFinished(job.state) ? 'failed' : 'retrying';
  const stored = new Map(steps.map(([step]) => [step.name, step]));
  const entries = new Map(steps.map(([step, snapshot]) => [step.name, entryOf(step, snapshot, failing)]));
  const lastEnded = attempts.findLast(({ endedAt }) => endedAt !== null);
  const failures = attempts.flatMap(attempt => failedStepsOf(attempt.error ?? '').map(failed => ({ attempt, failed })));

  for (const { attempt, failed } of failures) {
    const { name, method, error } = failed;
    const step = stored.get(name);
    // The call was refused, for example because the handler used the name twice.
    if (step?.state === 'done' && step.updatedAt < failed.startedAt) continue;

    const entry = entries.get(name) ?? unstoredEntry(name, kinds.get(method) ?? 'step', dateOf(failed.startedAt));
    const hasMovedOn =
      step !== undefined &&
      (step.state === 'done' || attempt !== lastEnded || dateOf(step.updatedAt) > attempt.endedAt!);
    entries.set(name, {
      ...entry,
      startedAt: dateOf(Math.min(failed.startedAt, entry.startedAt.getTime() * 1000)),
      // An open step counts its current run, which is this one.
      attempts: entry.attempts + (hasMovedOn || entry.status !== 'open' ? 1 : 0),
      ...(!hasMovedOn && { status: failing, error, endedAt: attempt.endedAt }),
    });
  }

  const sorted = [...entries.values()].sort((a, b) => a.startedAt.getTime() - b.startedAt.getTime());
  // An unread signal was stored by its sender, and not by the handler.
  const newest = sorted.findLast(({ status }) => status !== 'sent');

  return sorted.map(entry =>
    Object.freeze(isSkipped(entry, newest!, lastEnded) ? { ...entry, status: 'failed', deadline: null } : entry),
  );
}

/** Whether, since a step failed, the handler has begun a new step, and a whole attempt has ended without a retry. */
function isSkipped({ status, endedAt }: TimelineEntry, newest: TimelineEntry, lastEnded?: AttemptSnapshot): boolean {
  return (
    status === 'retrying' && lastEnded !== undefined && lastEnded.startedAt > endedAt! && newest.startedAt > endedAt!
  );
}

function entryOf(step: StoredStep, snapshot: StepSnapshot, failing: 'failed' | 'retrying'): TimelineEntry {
  const { state, createdAt, updatedAt } = snapshot;
  const failure = failureIn(step);
  const isFailure = failure !== undefined && !failure.isInterrupted;

  return {
    ...snapshot,
    status: isFailure && state === 'open' ? failing : state,
    startedAt: createdAt,
    endedAt: isFailure || state === 'done' ? updatedAt : null,
    attempts: (step.kind === 'step' ? step.total : 0) + (isFailure || state === 'sent' ? 0 : 1),
    error: isFailure ? failure.text : null,
    isStored: true,
  };
}

function unstoredEntry(name: string, kind: StepKind, startedAt: Date): TimelineEntry {
  const empty = { counts: null, deadline: null, total: 0, endedAt: null, attempts: 0, error: null, isStored: false };
  return {
    name,
    kind,
    state: 'open',
    status: 'failed',
    createdAt: startedAt,
    updatedAt: startedAt,
    startedAt,
    ...empty,
  };
}
