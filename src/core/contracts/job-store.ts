import type { Attempt, AttemptRef, Progress, RunningAttempt, Settlement } from './attempt.ts';
import type { DoneBy } from './audit-queries.ts';
import type { BulkChanges, Conditional } from './bulk-changes.ts';
import type { Repair, Repairs } from './repair.ts';
import type { DueLane } from './due-lane.ts';
import type { ExecutorRegistration, RecoverLapsedAnswer } from './executor-leases.ts';
import type { FailureReason } from '../job/failure-reason.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { PruneAnswer, PrunePolicy } from './prune-policy.ts';
import type { JobSnapshot, StageResult } from '../job/snapshot.ts';
import type { FinishedState, JobState } from '../job/states.ts';
import type { SlotOffer } from './slot-offer.ts';
import type { StoreHint } from './store-hint.ts';
import type { Suspicion } from './suspicion.ts';
import type { Submission } from '../job/submission.ts';
import type { Micros } from '../basics/time.ts';

export type { ExecutorRegistration, Recovered, RecoverLapsedAnswer } from './executor-leases.ts';

/**
 * What an executor needs from a database. A store makes no decisions: when to retry, what counts as an error and how
 * long is too long are decided before it is called. Every call is atomic for each job that it touches, unless its
 * docstring promises more. All instants come from the store's `Clock`, never from the database.
 *
 * A lost race is an answer, in the position of the item. A caller's mistake is thrown.
 */
export interface JobStore extends BulkChanges, Repairs {
  readonly capabilities: StoreCapabilities;

  /**
   * Stores new jobs, all or nothing. The same request under a taken identity returns the stored job; a taken unique key
   * returns the active job that has it. A job with parents is answered as it is after looking at them.
   *
   * @throws ParentNotFoundError if a parent is neither stored nor in the batch; nothing of the batch is stored
   * @throws JobIdentityConflictError if a different request has the identity; nothing of the batch is stored
   */
  submit(submissions: readonly Submission[]): Promise<StageResult[]>;

  /** Registers an executor as active. Only active executors can start jobs. @throws if its id is taken */
  register(executor: ExecutorRegistration): Promise<void>;

  /**
   * Replaces the metadata of an active executor and changes nothing else; ignores any other executor. Without this
   * method, other processes don't see an executor's `problems`.
   */
  updateExecutor?(executorId: string, metadata: ExecutorRegistration['metadata']): Promise<void>;

  /**
   * Extends the lease of an active executor, even if it has ended, and answers its running attempts. `lapsed`: it was
   * declared dead or has no lease, and holds nothing any more. With `keepsLater`, a stored end that is later stays, so that
   * a renewal delayed by the network can't shorten the lease; a store may ignore that.
   */
  renew(executorId: string, leaseUntil: Micros, options?: { readonly keepsLater: boolean }): Promise<RenewAnswer>;

  /**
   * Declares executors dead whose lease has ended, each by exactly one caller. Then recovers attempts of executors that
   * are dead, stopped or unknown, at most `limit`, as their jobs declare, with the reason `lease_lapsed`. With `horizon`, a
   * store may also answer `nextLapseAt`.
   */
  recoverLapsed(limit: number, horizon?: Micros): Promise<RecoverLapsedAnswer>;

  /** Marks an executor as stopped. The attempts that it still holds aren't touched. */
  retire(executorId: string): Promise<void>;

  /** Marks active executors without a lease as stopped, except those in `alive`. Killed processes leave them behind. */
  retireUnleased(alive: readonly string[]): Promise<void>;

  /**
   * Starts due jobs of the given definitions, at most `limit`. Each atomically gets a new token, a counted start,
   * progress 0 and a running attempt, and no two callers get the same job. The order is by highest priority, then
   * longest due, then oldest; nothing is promised between concurrent callers. If there are fewer than `limit`, others
   * may still be due, because another caller has locked them. With limit 0 it starts nothing and only reads
   * `nextDueAt`.
   */
  claim(request: ClaimRequest): Promise<ClaimAnswer>;

  /**
   * Starts one job if it is queued, due and has starts left, and its queue is neither paused nor at its cap. Otherwise
   * answers null and changes nothing.
   */
  tryStart(key: JobKey, executorId: string): Promise<Attempt | null>;

  /**
   * Writes progress on job and attempt if the attempt owns its job, no cancel was requested, and the value isn't below
   * the stored one. Answers the attempt's status, and whether the value was written.
   */
  progress(reports: readonly ProgressReport[]): Promise<ProgressAnswer[]>;

  /** Reads whether attempts may go on, without loading payloads. A stale token is `ended`. */
  status(attempts: readonly AttemptRef[]): Promise<AttemptStatus[]>;

  /**
   * Writes the outcomes of attempts. Job and attempt change together, and only if the token is current. If a cancel was
   * committed first, the job is cancelled without a result. Sending the same settlement again is answered `settled`, so
   * a lost answer can be asked for again. Each settlement is judged separately; if an attempt is listed twice, the
   * first counts.
   */
  settle(settlements: readonly Settlement[]): Promise<SettleAnswer[]>;

  /**
   * Undoes claims whose handlers never began: the start doesn't count, the attempt's row is deleted, and the job is
   * queued as before; or cancelled, if that was requested meanwhile.
   */
  release(attempts: readonly AttemptRef[]): Promise<ReleaseAnswer[]>;

  /**
   * Ends attempts whose owner is gone or gives up, as interrupted. In the same atomic step the job is cancelled if that
   * was requested, queued and due now if it may run again and has starts left, and interrupted otherwise.
   */
  recover(attempts: readonly AttemptRef[], how: Recovery): Promise<RecoverAnswer[]>;

  /** Lists running attempts, at most `limit`, in no particular order. */
  running(filter: RunningFilter): Promise<RunningAttempt[]>;

  /**
   * Cancels a job. One that hasn't started is cancelled at once; a running one gets a mark, which its executor sees and
   * its settlement obeys. Cancelling again changes nothing and gets the same answer.
   */
  cancel(key: JobKey, options: { readonly reason?: string } & DoneBy & Conditional): Promise<CancelAnswer>;

  /**
   * Moves awaiting jobs whose parents have finished: to queued if all have succeeded; to cancelled, with everything
   * that awaits them, if one has failed, was cancelled or is gone. An interrupted parent keeps its children waiting. It
   * may be called at any time. Without `keys` it looks at all awaiting jobs and moves at most `limit`, not counting
   * those below them.
   */
  resolve(which: { readonly keys?: readonly JobKey[]; readonly limit: number }): Promise<ResolveAnswer>;

  /**
   * Queues a failed, cancelled or interrupted job again if it has starts left, due at `at` or now. Clears progress,
   * error, mark and result, and keeps the attempts. If it has parents that are still active, it waits for them.
   */
  retry(key: JobKey, options: { readonly at?: Micros } & DoneBy & Conditional): Promise<RetryAnswer>;

  /**
   * Like `retry`, due now and with a fresh budget: as many starts as were submitted, no failures counted, no retry
   * lifetime. If several callers do this at once, it happens once. A repaired payload is run from then on, until the
   * next repair; the job's identity still has the submitted payload and queue.
   *
   * @throws RepairMismatchError if the repair is of another definition than the job; nothing was changed
   */
  resurrect(key: JobKey, how: Resurrection & Conditional): Promise<ResurrectAnswer>;

  /**
   * Makes a failed or interrupted job succeed, because a person knows that its work was done. It finishes now, with the
   * given result or none, and its failure reason is cleared. Its last error and its attempts stay. Jobs that wait for it
   * move on. Answers `marked` to the one call that did this, and `succeeded` if the job had succeeded before.
   */
  markSucceeded(
    key: JobKey,
    how: { readonly resultRef: string | null } & DoneBy & Conditional,
  ): Promise<'marked' | MarkSucceededAnswer>;

  /** Makes a queued job due now, also one that waits for a retry. Uses up nothing. */
  runNow(key: JobKey, options?: DoneBy & Conditional): Promise<RunNowAnswer>;

  /** The job, or null. */
  get(key: JobKey): Promise<JobSnapshot | null>;

  /**
   * Deletes finished jobs that have been kept long enough, at most `limit`, with everything that belongs to them; of each
   * state first those that finished first. Also deletes executors that have been gone long enough, at most `limit`. Never
   * deletes unfinished jobs, parents of awaiting jobs, or jobs that somebody retries or holds at that moment.
   */
  prune(policy: PrunePolicy): Promise<PruneAnswer>;

  /**
   * Deletes those of the given jobs that are in one of the states, however old, by the same rules.
   *
   * @returns how many it has deleted
   */
  purge(keys: readonly JobKey[], states: readonly FinishedState[], by?: DoneBy & Conditional): Promise<number>;

  /**
   * Calls the listener when something was committed that an executor should know at once. Hints may get lost.
   *
   * @returns a function that ends this; it resolves when no connection or timer is left
   */
  subscribe(listener: (hint: StoreHint) => void): () => Promise<void>;

  /**
   * @deprecated Executors don't call it: every job starts with a claim. A store can leave it out.
   * @returns a function that withdraws the offer
   */
  offerSlots?(offer: SlotOffer): () => void;
}

/** What a store can do. Never changes. */
export interface StoreCapabilities {
  /** Whose commits an executor is told of: `local`: those of this process; `everywhere`: those of all. */
  readonly wakeUp: 'none' | 'local' | 'everywhere';
}

export type RenewAnswer =
  | {
      readonly answer: 'renewed';
      readonly attempts: ReadonlyArray<{ readonly token: string; readonly status: AttemptStatus }>;
    }
  | { readonly answer: 'lapsed' };

export interface ClaimRequest {
  readonly executorId: string;
  readonly definitions: ReadonlyArray<{ readonly name: string; readonly version: string }>;
  /** Null: every queue. */
  readonly queues: readonly string[] | null;
  readonly limit: number;
  /**
   * Where the due jobs are, according to a hint. The store may look only there, and `nextDueAt` and `isHeldBack` of the
   * answer aren't used then; or it may ignore this.
   */
  readonly lanes?: readonly DueLane[];
  /** Jobs under a higher suspicion are skipped. They still count for `nextDueAt`. @default no job is skipped */
  readonly maxSuspicion?: Suspicion | undefined;
}

export interface ClaimAnswer {
  readonly attempts: Attempt[];
  /**
   * When to ask again. If nothing was started, it is exactly when the next matching job is due; otherwise it may be
   * earlier. It is in the past if another caller has locked a due job, and null if none is queued.
   */
  readonly nextDueAt: Micros | null;
  /** Whether a cap held back a due job, so that it is worth asking again when a job has ended. */
  readonly isHeldBack: boolean;
}

export interface ProgressReport extends AttemptRef, Progress {}

/** `active`: go on. `cancel_requested`: end soon. `ended`: stop, the token is stale. */
export type AttemptStatus = 'active' | 'cancel_requested' | 'ended';

export interface ProgressAnswer {
  readonly status: AttemptStatus;
  readonly written: boolean;
}

/**
 * Why nothing was written. `lost`: the token is stale. `attempt_missing`: the attempt's row has been deleted. `locked`: an
 * open transaction of somebody else holds the job, for example one that cancels it; ask again. A store that would wait
 * instead makes the other attempts of the call wait as well.
 */
export type NotEnded = 'lost' | 'attempt_missing' | 'locked';

/** `settled`: the attempt has ended, and `state` is the job's. */
export type SettleAnswer = { readonly answer: 'settled'; readonly state: JobState } | { readonly answer: NotEnded };

export type ReleaseAnswer = 'released' | 'cancelled' | NotEnded;

export interface Recovery {
  /** `declared`: as each job's `onInterrupt` says. */
  readonly requeue: 'declared' | 'always' | 'never';
  readonly reason: FailureReason;
}

export type RecoverAnswer = 'queued' | 'interrupted' | 'cancelled' | NotEnded;

export interface RunningFilter {
  readonly executorId?: string;
  /** Only attempts of executors that have no lease or aren't known. */
  readonly unleased?: boolean;
  /** Asks for `startedAt` of each attempt. A store may ignore it. */
  readonly withStartedAt?: boolean;
  readonly limit: number;
}

/** `cancelled`: it won't start, or had been cancelled. `requested`: it runs, and was told. `finished`: too late. */
export type CancelAnswer = 'cancelled' | 'requested' | 'finished' | 'not_found';
/** `awaiting`: it waits for its parents again. `parents_not_succeeded`: one has failed, was cancelled or is gone. */
export type RetryAnswer =
  'queued' | 'awaiting' | 'no_starts_left' | 'not_finished' | 'succeeded' | 'parents_not_succeeded' | 'not_found';
/** The same, but with a fresh budget there are always starts left. */
export type ResurrectAnswer = Exclude<RetryAnswer, 'no_starts_left'>;

/** `succeeded`: it has succeeded, now or before. `cancelled`: it stays so. */
export type MarkSucceededAnswer = 'succeeded' | 'cancelled' | 'not_finished' | 'not_found';

export type Resurrection = Repair;

/** How many jobs were moved. */
export interface ResolveAnswer {
  readonly queued: number;
  readonly cancelled: number;
}
/** `due`: it is queued, and due now. */
export type RunNowAnswer = 'due' | 'not_queued' | 'not_found';
