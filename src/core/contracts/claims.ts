import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';

/** The new due jobs of one lane, which is a combination of queue, definition (name and version) and priority. */
export interface DueLane {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly priority: number;
  /** The number of jobs. */
  readonly count: number;
}

/** A `DueLane` with what a notification can add to it. */
export interface NotifiedLane extends DueLane {
  /** None of the jobs was due earlier, so a claim can skip the index entries before this time. */
  readonly since?: Micros;
  /**
   * All of the jobs are due by this time. It lies ahead if one is delayed, if their due times are unknown, or if the
   * sender's clock is ahead.
   */
  readonly until?: Micros;
}

/** The lanes that have due jobs, or `'anywhere'` if a poll query must find them. */
export type DueLanes = 'anywhere' | readonly NotifiedLane[];

/**
 * A notification from a store to executors. `due`: jobs may be due; `lanes`, if present, counts the new jobs by queue,
 * definition and priority. It also says that nothing else became due, so executors that serve none of them aren't
 * woken. `recurring`: recurring jobs were changed. `cancel`: a running job was cancelled. `room`: a job of a queue with
 * a concurrency limit has ended, so another may start. `missed`: notifications may have been lost.
 */
export type StoreHint =
  | { readonly kind: 'due'; readonly lanes?: readonly DueLane[] }
  | { readonly kind: 'recurring' }
  | { readonly kind: 'cancel'; readonly key: JobKey }
  | { readonly kind: 'room' }
  | { readonly kind: 'missed' };

/**
 * A `due` notification of a built-in store whose jobs may not be due yet. Its lanes aren't in `lanes`, which promises
 * due jobs, so a listener that doesn't know `laterLanes` polls.
 */
export interface DueLaterHint {
  readonly kind: 'due';
  readonly laterLanes?: readonly NotifiedLane[];
}

/**
 * A wake-up notification. `message`: outgoing messages were committed, or can be sent again. If `since` is present, none
 * of them was due earlier.
 */
export type Hint = StoreHint | { readonly kind: 'message'; readonly since?: Micros };

export type HintListener = (hint: Hint) => void;

/**
 * How likely a job is to crash its process, and how little it can afford another crash, in ascending order.
 * - `none`: its previous attempt didn't end in a crash.
 * - `crashed_once`: it did, for the first time, and the job has an attempt to spare after the next one.
 * - `crashed_again`: it did, and an earlier attempt was interrupted too. The job has an attempt to spare.
 * - `last_start`: it did, and the next attempt is the job's last.
 */
export const suspicions = ['none', 'crashed_once', 'crashed_again', 'last_start'] as const;

/** Ranks a job by the process crashes during its earlier attempts. */
export type Suspicion = (typeof suspicions)[number];
