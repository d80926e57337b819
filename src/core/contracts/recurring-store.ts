import type { JobKey } from '../basics/job-key.ts';
import type { DoneBy } from './audit-queries.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import type { JobState } from '../job/states.ts';
import type { Submission } from '../job/submission.ts';
import type { Micros } from '../basics/clock.ts';
import type { DefinedOption, StoredOptions } from '../job/stored-options.ts';

/**
 * Whether an occurrence (a time that the cron expression matches) enqueues its job (`queue`) or is skipped (`skip`)
 * while an earlier job of the same recurring job is unfinished.
 */
export type Overlap = 'queue' | 'skip';

/** The job that each occurrence creates: a submission without per-job fields such as `id` and `notBefore`. */
export type JobTemplate = Pick<
  Submission,
  | 'scope'
  | 'name'
  | 'version'
  | 'payload'
  | keyof StoredOptions
  | 'timeoutMs'
  | 'retryPolicy'
  | 'lifetimeMs'
  | 'metadata'
  | 'subject'
  | 'limitKey'
  | 'failureLimitKey'
  | 'keep'
> & {
  /**
   * The options that the caller passed to `create()`, or that depend on its async context. The others follow the deployed
   * definition. Absent for a declared schedule, and for one that a release before 2.0 has upserted.
   */
  readonly passed?: readonly DefinedOption[];
  /** Present if the deployed definition can't create a job with this payload. */
  readonly isRefused?: true;
};

/** The unpaused recurring jobs that create jobs of one definition in one queue. */
export interface RecurringLane extends Pick<JobTemplate, 'queue' | 'name' | 'version'> {
  /** The id of a declared schedule, which has a lane of its own; otherwise null. */
  readonly declaredId: string | null;
  readonly isRefused: boolean;
  readonly count: number;
  /** The earliest of their next occurrences. */
  readonly nextFireAt: Micros;
}

/** Selects the recurring jobs with one of these job names that were upserted or revised at or after `since`. */
export interface RecurringChanges {
  readonly names: readonly string[];
  readonly since: Micros;
}

/** A recurring job as it is stored. */
export interface RecurringJob extends JobKey {
  readonly cron: string;
  readonly timeZone: string;
  readonly template: JobTemplate;
  readonly missed: Missed;
  readonly overlap: Overlap;
  /** The next occurrence, in microseconds; null if there is none, or the expression can no longer be parsed. */
  readonly nextFireAt: Micros | null;
  readonly lastFireAt: Micros | null;
  readonly isPaused: boolean;
  /** The state of the last job that it created; null if there is none, or that job was deleted. */
  readonly lastState: JobState | null;
  /** The id of that job. A store may omit it. */
  readonly lastJobId?: string | null;
  /** The name of a template field that a manual edit made unreadable. The recurring job then creates no jobs. */
  readonly unreadable?: string;
}

/** The values of an upsert. `nextFireAt` is used only if `cron` or `timeZone` changed, or none is stored. */
export type RecurringUpsert = Omit<
  RecurringJob,
  'lastFireAt' | 'isPaused' | 'lastState' | 'lastJobId' | 'unreadable'
> & {
  /**
   * The schedule's latest occurrence up to now. If an unpaused recurring job has been due since then or
   * longer, that occurrence hasn't fired, so the stored `nextFireAt` stays even though the schedule changed.
   */
  readonly previousFireAt?: Micros | null;
};

/** The argument of `fire()`, which advances a recurring job to its next occurrence and creates its jobs. */
export interface Firing {
  readonly key: JobKey;
  /** The stored next occurrence, compared on write so that only one concurrent caller wins. */
  readonly expected: Micros;
  readonly next: Micros | null;
  /** The occurrences that get a job, earliest first; empty to skip them. */
  readonly occurrences: readonly Micros[];
  /** The schedule from which `next` was computed. It is compared too, because an edit can keep `expected`. */
  readonly schedule?: Pick<RecurringJob, 'cron' | 'timeZone'>;
  /** The template for its jobs. Call it with the locked recurring job, which an upsert may have changed. */
  readonly templateOf?: ((job: RecurringJob) => JobTemplate) | undefined;
}

/** The result of one `Firing`. */
export interface FireAnswer {
  /** Whether this call advanced the recurring job. A store may skip one that another transaction has locked. */
  readonly won: boolean;
  /** How many jobs it created. */
  readonly created: number;
}

/** The occurrence with which a paused recurring job resumes, and the schedule from which it was computed. */
export interface Resumption extends Pick<RecurringJob, 'cron' | 'timeZone'> {
  /** Null to keep the stored occurrence. */
  readonly next: Micros | null;
}

/** A schedule whose recurring jobs were advanced too far by a clock that was ahead. */
export interface PutBack extends Pick<RecurringJob, 'cron' | 'timeZone'> {
  /** Selects the recurring jobs whose next occurrence is later than this. */
  readonly after: Micros;
  /** Their corrected next occurrence. */
  readonly next: Micros;
}

/** The part of a store that holds recurring jobs. It never computes occurrences; the caller passes them in. */
export interface RecurringStore {
  /** Atomically inserts a recurring job, or updates its configuration and keeps its firing history and paused state. */
  upsertRecurring(job: RecurringUpsert): Promise<void>;
  /** Atomically upserts these recurring jobs and removes all others of the scope. Returns the removed ids. */
  replaceRecurring(scope: string, jobs: readonly RecurringUpsert[]): Promise<string[]>;
  getRecurring(key: JobKey): Promise<RecurringJob | null>;
  /** Returns those of the recurring jobs that exist, in no particular order. It may omit their last job. */
  recurringWithIds(scope: string, ids: readonly string[]): Promise<RecurringJob[]>;

  /** Ordered by next occurrence, then id; those without a next occurrence come last. */
  listRecurring(scope: string): Promise<RecurringJob[]>;
  /** Lists the recurring jobs of all scopes in a stable order, starting after `after`. */
  pageOfRecurring(after: JobKey | null, limit: number): Promise<RecurringJob[]>;
  /** Like `pageOfRecurring`, for the selected ones. It may omit their last job. */
  changedRecurring(changes: RecurringChanges, after: JobKey | null, limit: number): Promise<RecurringJob[]>;
  /**
   * Locks these recurring jobs, and gives each the template that `revised` returns for it, unless that is null. It may
   * skip those that another transaction has locked. Returns how many it has passed to `revised`.
   */
  reviseRecurring(keys: readonly JobKey[], revised: (job: RecurringJob) => JobTemplate | null): Promise<number>;
  recurringLanes(): Promise<RecurringLane[]>;
  /** Leaves the jobs that it already created. Returns false if the key is unknown. */
  removeRecurring(key: JobKey, by?: DoneBy): Promise<boolean>;
  /** A paused recurring job doesn't fire. Returns false if the key is unknown. */
  pauseRecurring(key: JobKey, by?: DoneBy): Promise<boolean>;
  /**
   * Ends a pause; a recurring job that isn't paused keeps its next occurrence. Returns false and changes nothing if the
   * key is unknown, or the stored `cron` or `timeZone` differs from those of `resumption`.
   */
  resumeRecurring(key: JobKey, resumption: Resumption, by?: DoneBy): Promise<boolean>;
  /**
   * Returns the due recurring jobs, most overdue first, and when the next one is due.
   *
   * It covers all scopes. A recurring job is due if it isn't paused and `nextFireAt <= now`. The result's `nextFireAt`
   * is that of the first one that isn't listed.
   */
  dueRecurring(limit: number): Promise<{ readonly due: RecurringJob[]; readonly nextFireAt: Micros | null }>;
  /**
   * Atomically compares the stored next occurrence with `expected`, advances it and inserts the jobs, so only one
   * concurrent caller wins. With overlap `skip`, no job is inserted while an earlier one is active.
   *
   * A paused recurring job doesn't fire. Otherwise set `nextFireAt` to `next`, and `lastFireAt` to the last of
   * `occurrences`, unless there are none or the stored one is later. Insert `occurrencesOf(job, occurrences, isActive)`
   * with the `recurringId`. `isActive` says whether a job with this `recurringId` is queued, running or awaiting in the
   * scope. Lock the recurring job before you check that, or two concurrent callers each create a job.
   */
  fire(firing: Firing): Promise<FireAnswer>;
  /**
   * Like `fire`, for several recurring jobs in one transaction, with results in the same order. Each `expected` is
   * compared independently; if the call rejects, nothing was stored. Lock the
   * recurring jobs in a fixed order, because several executors fire them concurrently.
   */
  fireAll(firings: readonly Firing[]): Promise<FireAnswer[]>;
  /**
   * Returns each cron expression and time zone of the unpaused recurring jobs, with its latest `nextFireAt`. With
   * `putBack`, it corrects occurrences that a fast clock advanced too far.
   */
  farthest(): Promise<Array<Pick<RecurringJob, 'cron' | 'timeZone'> & { readonly nextFireAt: Micros }>>;
  /**
   * Rewinds the next occurrence of the schedule's unpaused recurring jobs. Skips those whose creation time is in the
   * future, because then it is the caller's clock that is behind. Returns how many it changed.
   */
  putBack(schedule: PutBack): Promise<number>;
  /**
   * Creates one job now, or with overlap `skip` returns the active one. Keeps the schedule. Null if the key is unknown.
   *
   * Insert `occurrencesOf(job, [null], isActive)` under the same lock as in `fire`. If that is empty, return the active
   * job.
   */
  runRecurringNow(key: JobKey, by?: DoneBy): Promise<JobSnapshot | null>;
}

/**
 * What to do about missed occurrences: one job for the latest, none, or a job for each of the latest ones up to a
 * limit.
 */
export type Missed = 'one' | 'none' | { readonly upTo: number };
