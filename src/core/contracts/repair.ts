import type { JobKey } from '../basics/job-key.ts';
import type { Submission } from '../job/submission.ts';
import type { DoneBy } from './audit-queries.ts';

export interface Repairs {
  /**
   * Changes a queued or awaiting job in place, keeping its state, due time, attempts and unique key. Optional:
   * executors never call it.
   *
   * @throws RepairMismatchError if the payload belongs to another definition or version
   */
  repair?(key: JobKey, how: Repair): Promise<RepairAnswer>;
}

/** The changes that an operator makes with `repair()` to a waiting job, or with `resurrect()` to a finished one. */
export interface Repair extends DoneBy {
  /** The payload to run instead of the submitted one, created by the job's own definition, with its keys. */
  readonly repair?: Pick<Submission, 'name' | 'version' | 'payload' | 'limitKey' | 'failureLimitKey'>;
  readonly priority?: number;
  readonly queue?: string;
}

/** The result of `repair()`. `not_waiting`: the job is running or has finished, and nothing was changed. */
export type RepairAnswer = 'repaired' | 'not_waiting' | 'not_found';

/** The options of `JobStore.resurrect()`. */
export type Resurrection = Repair;
