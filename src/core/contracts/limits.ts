import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';
import type { Limit, LimitOverride } from '../job/limit.ts';
import type { JobState } from '../job/states.ts';
import type { Lane } from './job-queries.ts';

/** An entry of `ClaimRequest.definitions`, as the built-in stores read it. Without `limit`, a claim ignores keys. */
export interface LimitedDefinition {
  readonly name: string;
  readonly version: string;
  readonly limit?: Limit;
}

/** What the built-in stores accept in a claim, from a caller that uses a new store for each claim. */
export interface TurnsRequest {
  /** Holds the order in which keys take turns (see `Turns`). The claim updates this map instead of the store's own. */
  readonly turns?: TurnOrders;
}

export type TurnOrders = Map<string, { readonly waiting: readonly string[]; readonly served: readonly string[] }>;

/** A limit key with its settings and its load. */
export interface LimitKeyStatus {
  readonly key: string;
  /** Its queued and awaiting jobs, counted up to 1,000. Present only if asked for with `list({ backlog: true })`. */
  readonly backlog?: { readonly count: number; readonly isMore: boolean };
  /** Whether starting its jobs is suspended. Running jobs continue. */
  readonly isPaused: boolean;
  /**
   * The limits that apply: the override, otherwise those of the definitions that active executors handle. If several
   * share the key, it is the definition of the key's oldest unfinished job, or else of its newest attempt.
   */
  readonly limit: Limit;
  /** What `limits.set` has set; null if nothing. */
  readonly override: Pick<Limit, 'concurrency' | 'rate'> | null;
  readonly running: number;
  /** The limit that lets no further job start now; null if there is room. */
  readonly full: 'concurrency' | 'rate' | null;
  /** When the rate limit allows the next start; null unless the rate is used up. */
  readonly nextStartAt: Date | null;
  /** The `actor` of the last change to the settings; null if none was given. */
  readonly changedBy: string | null;
  /** Null if the settings were never changed, or if the key was pruned because it had neither settings nor jobs. */
  readonly updatedAt: Date | null;
}

/** An ordered key whose jobs wait for an operator. `scope` and `id` name the interrupted job to resurrect or cancel. */
export interface HeldKey {
  readonly key: string;
  readonly scope: string;
  readonly id: string;
  /** The key's waiting jobs, counted up to 1,000. */
  readonly waiting: { readonly count: number; readonly isMore: boolean };
  readonly since: Date;
}

/** What the admin API reads and changes of limit keys. No method reads more rows with more keys or waiting jobs. */
export interface LimitKeyStore {
  /** Changes a key's settings, writes the audit entry in the same transaction, and notifies executors. */
  change(key: string, change: KeyChange, actor: string | null): Promise<void>;
  /** The definitions with a `limit` that active executors handle. */
  definitions(): Promise<DefinedLimit[]>;
  /** Returns the selected keys, each once, in the store's order of texts. */
  findKeys(search: KeySearch): Promise<string[]>;
  /** Returns one state for each key, in the same order. */
  states(keys: readonly string[]): Promise<KeyState[]>;

  /** Counts each key's queued and awaiting jobs, and reads at most about `limit` jobs of each. */
  backlogs(keys: readonly string[], limit: number): Promise<KeyBacklog[]>;
  /** For each question, by key: the time of the `n`-th newest start in the range, if there is one. */
  nthNewestStarts(questions: readonly StartQuestion[]): Promise<Array<Map<string, Micros>>>;
  /** The keys with due jobs in the lanes of these definitions. A sample if there are hundreds, oldest jobs first. */
  dueKeys(isAsked: (lane: LaneName) => boolean): Promise<DueKey[]>;
  /** Counts the due jobs that are claimed before a queued job and have its key, lane and priority. */
  countBeforeInKey(job: JobKey, upTo: number): Promise<number>;
  /** The keys of recently interrupted jobs of these definitions, with the time of the first, earliest first. */
  interruptedKeys(names: readonly string[], limit: number): Promise<Array<{ key: string; since: Micros }>>;
}

/** A store whose executors create a row for each key that they meet. */
export interface PrunesLimitKeys {
  /**
   * Examines up to `limit` rows, and deletes those of keys without settings and without unfinished jobs.
   *
   * @param after `''`, or the result of the previous call
   * @returns the last key examined; null after the last page
   */
  pruneLimitKeys(after: string, limit: number): Promise<string | null>;
}

export type DefinedLimit = Required<LimitedDefinition>;
/** The queue and definition that identify a lane. */
export type LaneName = Pick<Lane, 'queue' | 'name' | 'version'>;
export type KeyChange = Pick<LimitOverride, 'isPaused'> | Pick<LimitOverride, 'concurrency' | 'rate'>;

/** The union of several sets of keys, without those up to `after`. */
export interface KeySearch {
  readonly after: string;
  readonly keys: readonly string[];
  /** Adds this many of the first keys that are paused or overridden. */
  readonly configured?: number;
  /** Adds the keys with at least this many running jobs. */
  readonly minRunning?: number;
  /** Adds the keys that have most of the newest starts after this time. */
  readonly startedAfter?: Micros;
}

export interface KeyState {
  readonly key: string;
  readonly settings: KeySettings;
  readonly running: number;
  /** The job that holds the key if that is ordered: a suspended workflow, or else its oldest unfinished or interrupted job. */
  readonly first: (JobKey & LaneName & { readonly state: JobState; readonly nextRunAt: Micros }) | null;
  /**
   * The definition of its newest attempt, and when that ended or, if it is running, started. Starts more than
   * `maxSkewMs` in the future are ignored: they would hide the key's lag until then.
   */
  readonly last: { readonly name: string; readonly version: string; readonly at: Micros } | null;
}

export interface KeySettings extends LimitOverride {
  readonly changedBy: string | null;
  readonly updatedAt: Micros | null;
}

export interface StartQuestion {
  readonly keys: readonly string[];
  readonly n: number;
  readonly after: Micros;
  readonly until: Micros;
}

/** A limit key that has due jobs in a lane. */
export interface DueKey extends LaneName {
  /** Null for jobs to which no limit applies. */
  readonly key: string | null;
  readonly firstDueAt: Micros;
}

export type KeyBacklog = NonNullable<LimitKeyStatus['backlog']>;
