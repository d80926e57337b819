import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';
import type { StoredRounds } from '../job/signal-rounds.ts';
import type { BatchCounts, Checkpoint, SignalOutcome, StepState, StoredStep } from '../job/steps.ts';
import type { AttemptRef, Settlement } from './attempt.ts';

/** The steps of jobs, in the built-in stores. A job never inherits the steps of a deleted job with the same id. */
export interface StepStore {
  /** Returns the job's steps, oldest first, or only the one with this name. None if the job doesn't exist. */
  history(key: JobKey, name?: string): Promise<StoredStep[]>;

  /** Like `history`, but returns none if the table, or a privilege on any of its columns, is missing. */
  historyIfReadable(key: JobKey, name?: string): Promise<StoredStep[]>;

  /**
   * Inserts a step, or updates it if its stored state is `from`. The job stays locked until the write commits, so that
   * no recovery comes in between, unless the write opens a wait for a signal.
   * In a handler's transaction, a cancel request refuses the write too.
   * Outside one it can be repeated after an error: a stored step with the same kind, state and value counts as written.
   *
   * @param from defaults to `open`
   * @param after earlier checkpoints, with distinct names, that must still be stored (see `isStillStored`)
   * @returns false if nothing was written: the attempt doesn't own the job, the step has another state, or one of
   *   `after` is lost.
   *   `cancel_requested` if the step was written although the job has a cancel request
   */
  checkpoint(
    attempt: AttemptRef,
    step: Checkpoint,
    from?: StepState,
    after?: readonly Checkpoint[],
  ): Promise<CheckpointAnswer>;

  /** A time for a step's `startedAt`, which is later than those of all steps before it. */
  nextTime(): Micros;

  /** Makes this attempt the first of the job's `maxAttempts`, and resets its backoff. Fenced by the token. */
  renew(attempt: AttemptRef, retryUntil: Micros | null): Promise<void>;

  /** Sets the due time of the running job, which a signal or the end of a batch may advance. Fenced by the token. */
  arm(attempt: AttemptRef, deadline: Micros): Promise<void>;

  /**
   * Stores a signal, and makes the job due if it waits for it. Concurrent senders may together exceed a limit.
   * `not_found` also if the job has none of the signal's names.
   */
  signal(key: JobKey, signal: Signal): Promise<SignalOutcome>;

  /** Reads the rounds of a signal without locks, so the result may be outdated. Its cost doesn't depend on their number. */
  rounds(key: JobKey, name: string): Promise<StoredRounds>;

  readonly batches: BatchStore;
}

/** Whether a checkpoint was stored, or that a cancel request has refused it. */
export type CheckpointAnswer = boolean | 'cancel_requested';

/** Whether a completed step or page is still in the database, given the row with its name. */
export function isStillStored(committed: Checkpoint, row: Checkpoint | undefined): boolean {
  return row !== undefined && (row.state === 'done' || (committed.state !== 'done' && row.total >= committed.total));
}

/** A signal to store for a workflow. */
export interface Signal {
  /** The name of the job's definition. */
  readonly definition: string;
  /** The names in that definition's `from`, which the job may have instead. */
  readonly formerNames?: readonly string[];
  readonly name: string;
  /** A JSON string. */
  readonly value: string;
  /** The version of the definition whose schema has validated the value. A job of any other version validates it again. */
  readonly checkedBy?: string;
  /** Whether that definition lists it in `repeatedSignals`. */
  readonly isRepeated?: boolean;
  /** Who to record in the audit trail. */
  readonly actor?: string;
}

/** The members of batches. When the last one ends, the store makes the owner due, if it waits for the batch. */
export interface BatchStore {
  /**
   * Call in the transaction that stages the jobs and writes the batch's checkpoint.
   *
   * @returns how many of them weren't members yet
   */
  addMembers(scope: string, batchId: string, ids: readonly string[]): Promise<number>;

  /** The id of one of these jobs that has `keep: 'nothing'` or is deleted already, if there is one. */
  findUnkept(scope: string, ids: readonly string[]): Promise<string | undefined>;
  /** Members that retention has deleted count as succeeded. */
  count(scope: string, batch: Pick<Checkpoint, 'batchId' | 'total'>): Promise<BatchCounts>;
  /** Those of the jobs that have a batch. */
  ownersAmong(scope: string, ids: readonly string[]): Promise<string[]>;
  /**
   * Yields the members of a job's batches in pages, except those that an active owner without a cancel request has, and
   * those that are older than their first batch.
   */
  releasedMembers(owner: JobKey): AsyncIterable<readonly Member[]>;
  /** Some of the jobs that have the mark of their cancel's commit (see `cancellingMark`). */
  markedOwners(limit: number): Promise<JobKey[]>;
  /** Call when all members of the job are cancelled, or need no longer be. */
  unmarkOwner(owner: JobKey): Promise<void>;
  /** Writes the row `cancelRows.cancelled` for an owner that isn't cancelled with its members. */
  recordCancel(owner: JobKey): Promise<void>;
  hasPendingMember(scope: string, batchId: string): Promise<boolean>;
  /** The ids of the jobs that have this one in an open batch. */
  ownersOf(scope: string, id: string): Promise<string[]>;
  /** Null if the job has ended or doesn't exist. */
  pendingJob(scope: string, id: string): Promise<PendingJob | null>;
}

/** A member of a batch. `stopping`: it is running, and has a cancel request. */
export interface Member {
  readonly id: string;
  readonly status: 'uncancelled' | 'stopping' | 'ended';
}

/** What the built-in stores accept in `cancelAll()`. */
export interface BriefWait {
  /** Answers `not_found` for a job that stays locked, so that an application's transaction can't hold up the caller. */
  readonly waitsBriefly?: boolean;
}

/** What can keep a job from starting. */
export interface PendingJob {
  readonly limitKey: string | null;
  /** The ids of its parents, while it awaits them. */
  readonly parents: readonly string[];
}

/** What the built-in stores accept when they resurrect one job. */
export interface Redo {
  /** The steps to forget (see `isRedone`), in the transaction that requeues the job. A batch keeps its members. */
  readonly redo?: readonly string[] | undefined;
}

/**
 * A manual `DELETE`, or a role without privileges on the steps, deletes a job without its steps. No other job inherits
 * such steps, and executors that have a workflow delete them periodically.
 */
export interface PrunesOrphanedSteps {
  /**
   * Examines up to `limit` steps, and deletes the steps and batches of those of their jobs that no longer exist.
   *
   * @param after `''`, or the result of the previous call
   * @returns where to continue; null after the last page
   */
  pruneOrphanedSteps(after: string, limit: number): Promise<string | null>;
}

/** A store that holds workflows' checkpoints, signals and batches. */
export interface StoresSteps {
  readonly steps: StepStore;
}

/** The snooze of a job that waits for a signal or a batch. It keeps the due time that is stored (see `StepStore.arm`). */
export type ArmedSnooze = Extract<Settlement, { outcome: 'snoozed' }> & { readonly keepsDueTime: true };

export function keepsDueTime(settlement: Settlement): boolean {
  return (settlement as Partial<ArmedSnooze>).keepsDueTime === true;
}
