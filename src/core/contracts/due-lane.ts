import type { Micros } from '../basics/time.ts';

/** The new due jobs of one lane, which is a combination of queue, definition (name and version) and priority. */
export interface DueLane {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly priority: number;
  /** The number of jobs. */
  readonly count: number;
}

/** A `DueLane` with what the built-in stores add to it. The public type, which custom stores use, is frozen. */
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
