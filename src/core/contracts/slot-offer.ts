import type { Attempt } from './attempt.ts';
import type { DueLane } from './due-lane.ts';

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
