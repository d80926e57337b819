import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';
import type { FailureReason, FinishedState, JobState } from '../job/states.ts';
import type { JobSnapshot, StageResult } from '../job/snapshot.ts';
import type { Submission } from '../job/submission.ts';
import type { Attempt, AttemptRef, Progress, RunningAttempt, Settlement } from './attempt.ts';
import type { DoneBy } from './audit-queries.ts';
import type {
  BulkChanges,
  CancelAnswer,
  Conditional,
  MarkSucceededAnswer,
  PruneAnswer,
  PrunePolicy,
  Repairs,
  ResurrectAnswer,
  Resurrection,
  RetryAnswer,
  RunNowAnswer,
} from './operator-actions.ts';
import type { DueLane, StoreHint, Suspicion } from './claims.ts';

/**
 * The storage contract of an executor. A store makes no decisions: retries, error classification and timeouts are
 * decided before it is called. Every call is atomic for each job that it touches, unless its documentation promises
 * more. All timestamps come from the store's `Clock`, never from the database.
 *
 * A lost race is reported in the return value, at the item's position. Invalid input throws.
 *
 * The public store contract is frozen: this interface, `JobQueries`, `QueueStore`, `RecurringStore` and
 * `IdempotencyStore` get no new members. Features that need more from a store are available on the built-in stores only.
 */
export interface JobStore extends BulkChanges, Repairs {
  readonly capabilities: StoreCapabilities;

  /**
   * Stores new jobs atomically. The same request under an existing scope and id returns the stored job; a unique key in
   * use returns the active job that holds it. A job with parents is returned in the state that its parents determine.
   *
   * @throws ParentNotFoundError if a parent is neither stored nor in the batch; nothing of the batch is stored
   * @throws JobIdentityConflictError if a different request has this scope and id; nothing of the batch is stored
   */
  submit(submissions: readonly Submission[]): Promise<StageResult[]>;

  /** Registers an executor as active. Only active executors can start jobs. @throws if its id is already in use */
  register(executor: ExecutorRegistration): Promise<void>;

  /**
   * Replaces the metadata of an active executor and changes nothing else; ignores any other executor. Without this
   * method, other processes don't see an executor's `problems`.
   */
  updateExecutor?(executorId: string, metadata: ExecutorRegistration['metadata']): Promise<void>;

  /**
   * Extends the lease of an active executor, even if it has expired, and returns its running attempts. `lapsed`: it was
   * declared dead or has no lease, and no longer owns any job. With `keepsLater`, a later stored expiry is kept, so
   * that a renewal delayed by the network can't shorten the lease; a store may ignore that.
   */
  renew(executorId: string, leaseUntil: Micros, options?: { readonly keepsLater: boolean }): Promise<RenewAnswer>;

  /**
   * Declares executors with an expired lease dead, each by exactly one caller. Then recovers at most `limit` attempts
   * of dead, stopped or unknown executors, according to each job's `onInterrupt`, with the reason `lease_lapsed`. A
   * store may also return `nextLapseAt`, the next lease expiry, if that is no later than `horizon`.
   */
  recoverLapsed(limit: number, horizon?: Micros): Promise<RecoverLapsedAnswer>;

  /** Marks an executor as stopped. The attempts that it still holds aren't touched. */
  retire(executorId: string): Promise<void>;

  /** Marks active executors without a lease as stopped, except those in `alive`. Killed processes leave them behind. */
  retireUnleased(alive: readonly string[]): Promise<void>;

  /**
   * Starts at most `limit` due jobs of the given definitions. Each atomically gets a new fencing token, an incremented
   * attempt count, progress 0 and a running attempt, and no two callers get the same job. The order is highest
   * priority, then longest due, then oldest, with no guarantee between concurrent callers. Fewer than `limit` results
   * don't mean that nothing else is due: another caller may hold locks. With limit 0 it only reads `nextDueAt`.
   */
  claim(request: ClaimRequest): Promise<ClaimAnswer>;

  /**
   * Starts one job if it is queued, due and has attempts left, and its queue is neither paused nor at its concurrency
   * limit. Otherwise returns null and changes nothing.
   */
  tryStart(key: JobKey, executorId: string): Promise<Attempt | null>;

  /**
   * Writes progress to the job and the attempt if the attempt's fencing token is current, no cancellation was
   * requested, and the value isn't below the stored one. A null message keeps the stored one. Returns the attempt's
   * status, and whether the value was written.
   */
  progress(reports: readonly ProgressReport[]): Promise<ProgressAnswer[]>;

  /** Returns whether attempts may continue, without loading payloads. A stale token yields `ended`. */
  status(attempts: readonly AttemptRef[]): Promise<AttemptStatus[]>;

  /**
   * Writes the outcomes of attempts. Job and attempt change together, and only if the token is current. If a
   * cancellation was committed first, the job is cancelled without a result. Repeating a settlement (one attempt's
   * outcome) returns `settled`, so the call can be retried after a lost response. Settlements are independent; if an
   * attempt is listed twice, the first counts.
   */
  settle(settlements: readonly Settlement[]): Promise<SettleAnswer[]>;

  /**
   * Undoes claims whose handlers never started: the attempt doesn't count, its row is deleted, and the job is queued as
   * before, or cancelled if that was requested meanwhile.
   */
  release(attempts: readonly AttemptRef[]): Promise<ReleaseAnswer[]>;

  /**
   * Ends, as interrupted, attempts whose executor is gone or gives them up. In the same atomic step the job is
   * cancelled if that was requested, queued and due now if it may run again and has attempts left, and interrupted
   * otherwise.
   */
  recover(attempts: readonly AttemptRef[], how: Recovery): Promise<RecoverAnswer[]>;

  /** Lists running attempts, at most `limit`, in no particular order. */
  running(filter: RunningFilter): Promise<RunningAttempt[]>;

  /**
   * Cancels a job: immediately if it isn't running, otherwise by storing a cancel request that its executor sees and
   * that `settle` respects. Cancelling again changes nothing and returns the same result.
   */
  cancel(key: JobKey, options: { readonly reason?: string } & DoneBy & Conditional): Promise<CancelAnswer>;

  /**
   * Resolves awaiting jobs whose parents have finished: to queued if all succeeded; to cancelled, with their awaiting
   * descendants, if one failed, was cancelled or was deleted. An interrupted parent keeps its children waiting. It is
   * safe to call at any time. Without `keys` it examines all awaiting jobs and changes at most `limit`, not counting
   * descendants.
   */
  resolve(which: { readonly keys?: readonly JobKey[]; readonly limit: number }): Promise<ResolveAnswer>;

  /**
   * Requeues a failed, cancelled or interrupted job if it has attempts left, due at `at` or now. Clears progress,
   * error, cancel request and result, and keeps the attempts. If it has active parents, it waits for them.
   */
  retry(key: JobKey, options: { readonly at?: Micros } & DoneBy & Conditional): Promise<RetryAnswer>;

  /**
   * Like `retry`, due now, but grants `maxAttempts` new attempts, resets the failure count and removes the retry
   * lifetime. Of several concurrent calls, one takes effect. A replacement payload (`how.repair`) is used until the
   * next one; a resubmission of the id is still compared with the original payload and queue.
   *
   * @throws RepairMismatchError if the repair belongs to another definition; nothing was changed
   */
  resurrect(key: JobKey, how: Resurrection & Conditional): Promise<ResurrectAnswer>;

  /**
   * Marks a failed or interrupted job as succeeded. It finishes now, with the given result or none, and its failure
   * reason is cleared. Its last error and attempts are kept, and its awaiting children are resolved. Returns `marked`
   * to the one call that made the change, and `succeeded` if the job had already succeeded.
   */
  markSucceeded(
    key: JobKey,
    how: { readonly resultRef: string | null } & DoneBy & Conditional,
  ): Promise<'marked' | MarkSucceededAnswer>;

  /** Makes a queued job due now, including one that waits for a retry. Uses up no attempt. */
  runNow(key: JobKey, options?: DoneBy & Conditional): Promise<RunNowAnswer>;

  /** Returns the job, or null if there is none. */
  get(key: JobKey): Promise<JobSnapshot | null>;

  /**
   * Deletes at most `limit` finished jobs past their retention, with all their rows, oldest first within each state,
   * and at most `limit` executors past theirs. Never deletes unfinished jobs, parents of awaiting jobs, or jobs that
   * are being retried or are locked.
   */
  prune(policy: PrunePolicy): Promise<PruneAnswer>;

  /**
   * Deletes those of the given jobs that are in one of the states, regardless of age, by the rules of `prune`.
   *
   * @returns how many it deleted
   */
  purge(keys: readonly JobKey[], states: readonly FinishedState[], by?: DoneBy & Conditional): Promise<number>;

  /**
   * Calls the listener after a commit that executors should react to immediately. Notifications may be lost.
   *
   * @returns a function that unsubscribes; it resolves when no connection or timer is left
   */
  subscribe(listener: (hint: StoreHint) => void): () => Promise<void>;

  /**
   * @deprecated Executors don't call it: every job starts with a claim. A store can leave it out.
   * @returns a function that withdraws the offer
   */
  offerSlots?(offer: SlotOffer): () => void;
}

/** The features that a store supports. They never change. */
export interface StoreCapabilities {
  /** Which commits notify an executor. `local`: those of this process. `everywhere`: those of all processes. */
  readonly wakeUp: 'none' | 'local' | 'everywhere';
}

/** The result of `JobStore.renew()`: the executor's running attempts, or `lapsed` if it has lost its lease. */
export type RenewAnswer =
  | {
      readonly answer: 'renewed';
      readonly attempts: ReadonlyArray<{ readonly token: string; readonly status: AttemptStatus }>;
    }
  | { readonly answer: 'lapsed' };

/** Which jobs `JobStore.claim()` may start, and for which executor. */
export interface ClaimRequest {
  readonly executorId: string;
  readonly definitions: ReadonlyArray<{ readonly name: string; readonly version: string }>;
  /** Null: every queue. */
  readonly queues: readonly string[] | null;
  readonly limit: number;
  /**
   * The lanes (queue, name, version and priority) with due jobs, according to a notification. The store may ignore
   * this, or claim only from these lanes, in which case `nextDueAt` and `isHeldBack` of the result aren't used. Pauses
   * and limits still apply.
   */
  readonly lanes?: readonly DueLane[];
  /**
   * Skips jobs above this `Suspicion` level, which ranks a job by the process crashes during its earlier attempts. They
   * still count for `nextDueAt`.
   * @default no job is skipped
   */
  readonly maxSuspicion?: Suspicion | undefined;
}

/** The result of `JobStore.claim()`: the attempts that it started, and when to claim again. */
export interface ClaimAnswer {
  readonly attempts: Attempt[];
  /**
   * When to claim again. If nothing was started, it is exactly when the next matching job is due; otherwise it may be
   * earlier. It is in the past if another caller has locked a due job, and null if none is queued.
   */
  readonly nextDueAt: Micros | null;
  /** Whether a concurrency limit blocked a due job, so that the executor should claim again when a job ends. */
  readonly isHeldBack: boolean;
}

/** The progress to store for an attempt. */
export interface ProgressReport extends AttemptRef, Progress {}

/** `active`: continue. `cancel_requested`: stop soon. `ended`: stop, because the token is stale. */
export type AttemptStatus = 'active' | 'cancel_requested' | 'ended';

/** Whether a `ProgressReport` was stored, and whether its attempt should continue. */
export interface ProgressAnswer {
  readonly status: AttemptStatus;
  readonly written: boolean;
}

/**
 * Why nothing was written. `lost`: the token is stale. `attempt_missing`: the attempt's row was deleted. `locked`:
 * another open transaction has locked the job, for example to cancel it; retry the call. A store that waits for the
 * lock instead also delays the other attempts of the call.
 */
export type NotEnded = 'lost' | 'attempt_missing' | 'locked';

/** `settled`: the attempt has ended, and `state` is the job's. */
export type SettleAnswer = { readonly answer: 'settled'; readonly state: JobState } | { readonly answer: NotEnded };

/** The result of `JobStore.release()` for one attempt. */
export type ReleaseAnswer = 'released' | 'cancelled' | NotEnded;

/** How `JobStore.recover()` treats the jobs of the attempts that it interrupts. */
export interface Recovery {
  /** `declared`: according to each job's `onInterrupt`. */
  readonly requeue: 'declared' | 'always' | 'never';
  readonly reason: FailureReason;
}

/** The result of `JobStore.recover()` for one attempt: its job's new state, or why nothing changed. */
export type RecoverAnswer = 'queued' | 'interrupted' | 'cancelled' | NotEnded;

/** Selects the running attempts that a store lists. */
export interface RunningFilter {
  readonly executorId?: string;
  /** Only attempts of executors that have no lease or aren't known. */
  readonly unleased?: boolean;
  /** Asks for `startedAt` of each attempt. A store may ignore it. */
  readonly withStartedAt?: boolean;
  readonly limit: number;
}

/** How many awaiting jobs were queued, and how many were cancelled. */
export interface ResolveAnswer {
  readonly queued: number;
  readonly cancelled: number;
}

/** What `JobStore.register()` stores about a starting executor. */
export interface ExecutorRegistration {
  /** The executor's id. It is never reused. */
  readonly id: string;
  readonly name: string;
  readonly host: string;
  /** When other executors may declare this one dead, unless it renews its lease; null for never. */
  readonly leaseUntil: Micros | null;
  /** The executor's job definitions, queues and concurrency, shown to operators. */
  readonly metadata: Readonly<Record<string, unknown>>;
}

/** The result of `JobStore.recoverLapsed()`. */
export interface RecoverLapsedAnswer {
  /** The ids of the executors that this `JobStore.recoverLapsed()` call declared dead because their lease expired. */
  readonly lapsed: readonly string[];
  /** The attempts that the call ended because their executor is gone, each with its job's new state. */
  readonly recovered: readonly Recovered[];
  /**
   * When the next lease expires, if that is no later than the `horizon` passed to `JobStore.recoverLapsed()`. The
   * executor calls that method again at this time.
   */
  readonly nextLapseAt?: Micros;
}

/** An attempt that was recovered from a dead executor, with its job's new state. */
export interface Recovered {
  readonly attempt: RunningAttempt;
  readonly state: 'queued' | 'interrupted' | 'cancelled';
}

/**
 * Returns a free handler slot for a job that is being inserted, if there is one.
 * @deprecated Unused: executors offer a store no free handler slots, and start jobs with `JobStore.claim()`.
 */
export type SlotOffer = (job: Pick<DueLane, 'queue' | 'name' | 'version'>) => OfferedSlot | null;

/**
 * A handler slot that a `SlotOffer` has reserved.
 * @deprecated Unused: executors offer a store no free handler slots, and start jobs with `JobStore.claim()`.
 */
export interface OfferedSlot {
  readonly executorId: string;
  /** The attempt's fencing token, known to the executor even if the store's response is lost. */
  readonly token: string;
  /** The job was stored, and runs under this token. */
  begin(attempt: Attempt): void;
  /** The job wasn't started. */
  free(): void;
  /** The response was lost, so the job may have been started. */
  doubt(): void;
}
