import type { AttemptRef } from '../core/contracts/attempt.ts';
import type { Clock } from '../core/basics/clock.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import type { IdempotencyStore } from '../core/contracts/idempotency-store.ts';
import type { Store } from '../core/contracts/store.ts';
import type { QueueStore } from '../core/contracts/queue-store.ts';
import type { RecurringStore } from '../core/contracts/recurring-store.ts';
import type { ManualClock } from './manual-clock.ts';

/** Connects the conformance kit to a store. Write one for each custom store. */
export interface Harness {
  /** The store's name in the output of `report()`, for example `'redis 8'`. */
  readonly name: string;
  /**
   * The optional abilities of the stores that it creates. Facts (conformance tests) that need others are skipped, and
   * reported as `left out`.
   */
  readonly abilities: readonly Ability[];
  /** Creates a store on empty storage: no jobs, executors, queue settings or recurring jobs. Called once per fact. */
  create(): Promise<Subject>;
}

/**
 * The optional abilities of a harness.
 *
 * - `severalHandles`: `open()` returns another store on the same storage, with its own connections.
 * - `deleteAttempt`, `deleteJob`: `faults` can delete a row directly, bypassing the store.
 * - `wakeUp`: `capabilities.wakeUp` isn't `none`, and the stores notify listeners accordingly.
 */
export const abilities = ['severalHandles', 'deleteAttempt', 'deleteJob', 'wakeUp'] as const;
/** An entry of `abilities`. */
export type Ability = (typeof abilities)[number];

/** The four interfaces that a store implements. */
export interface Handle {
  readonly store: Store;
  readonly queues: QueueStore;
  readonly recurring: RecurringStore;
  readonly idempotency: IdempotencyStore;
}

/** The store under test. */
export interface Subject extends Handle {
  /** The clock that the store reads. */
  readonly clock: ManualClock;
  /**
   * Opens another store on the same storage, as a second process would. It is closed together with the subject.
   *
   * @param clock the clock of the new store. @default the subject's clock
   */
  open?(clock?: Clock): Promise<Handle>;
  readonly faults?: {
    /** Deletes the record of one attempt and nothing else. */
    deleteAttempt?(attempt: AttemptRef): Promise<void>;
    /** Deletes a job and its attempts. Other jobs may still reference it as their parent. */
    deleteJob?(key: JobKey): Promise<void>;
  };
  /** Closes what `create` and `open` opened. */
  close(): Promise<void>;
}
