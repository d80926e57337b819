import type { Attempt } from './attempt.ts';
import type { DueLane } from './due-lane.ts';

/** @deprecated Executors offer no slots: every job starts with a claim. */
export type SlotOffer = (job: Pick<DueLane, 'queue' | 'name' | 'version'>) => OfferedSlot | null;

/** @deprecated Executors offer no slots: every job starts with a claim. */
export interface OfferedSlot {
  readonly executorId: string;
  /** For the attempt, so that the executor knows it whatever becomes of the store's answer. */
  readonly token: string;
  /** The job was stored, and runs under this token. */
  begin(attempt: Attempt): void;
  /** It doesn't run. */
  free(): void;
  /** The answer was lost, so it may run. */
  doubt(): void;
}
