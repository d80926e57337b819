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

/** An operator's changes to a waiting or resurrected job. */
export interface Repair extends DoneBy {
  /** The payload to run instead of the submitted one, created by the job's own definition. */
  readonly repair?: Pick<Submission, 'name' | 'version' | 'payload'>;
  readonly priority?: number;
  readonly queue?: string;
}

/** `not_waiting`: it is running or has finished, and nothing was changed. */
export type RepairAnswer = 'repaired' | 'not_waiting' | 'not_found';

export type Resurrection = Repair;
