import type { Micros } from '../../basics/time.ts';

/** `cursor` is a `job.iterate()`; `step` is a `job.step()` or a `job.transactionalStep()`. */
export type StepKind = 'step' | 'cursor' | 'sleep' | 'signal' | 'batch';

/** `open`: a wait or an iteration that has begun. `sent`: a signal that the job hasn't read yet. */
export type StepState = 'open' | 'sent' | 'done';

/** The progress of a batch. Interrupted members count as pending. */
export interface BatchCounts {
  readonly total: number;
  readonly succeeded: number;
  readonly failed: number;
  readonly cancelled: number;
  readonly pending: number;
}

/** One step of a job, as `jobs.steps()` returns it. */
export interface StepSnapshot {
  readonly name: string;
  readonly kind: StepKind;
  readonly state: StepState;
  /** The progress of a batch; null for other kinds. */
  readonly counts: BatchCounts | null;
  /** When a wait ends at the latest; null for other kinds, and before the wait has begun. */
  readonly deadline: Date | null;
  /** The pages of an iteration or the members of a batch so far; 0 for other kinds. */
  readonly total: number;
  readonly createdAt: Date;
  readonly updatedAt: Date;
  /** The stored JSON string, or null if there is none. Present only if asked for with `{ payload: true }`. */
  readonly valueText?: string | null;
}

/**
 * The result of `jobs.signal()`. Only `sent` changes anything. `timed_out`: the job has stopped waiting for this signal.
 * `finished`: the job has succeeded or was cancelled.
 */
export type SignalAnswer = 'sent' | 'already_sent' | 'timed_out' | 'finished' | 'not_found';

/** What an attempt writes of a step. */
export interface Checkpoint {
  readonly name: string;
  readonly kind: StepKind;
  readonly state: StepState;
  /**
   * A JSON string. Null if a step returned undefined, or a signal timed out. In an open batch the store owns this field,
   * and a checkpoint resets it.
   */
  readonly value: string | null;
  readonly deadline: Micros | null;
  readonly total: number;
  /** `batch <uuid>`, which is no job's id. The members of the batch are stored as its dependencies. */
  readonly batchId: string | null;
}

export interface StoredStep extends Checkpoint {
  readonly createdAt: Micros;
  readonly updatedAt: Micros;
}

/** Every attempt reads all steps of its job, so their number and size are bounded. */
export const maxSteps = 1000;
export const maxStepValueBytes = 8_000_000;
export const maxUnreadSignals = 1000;
export const maxBatchMembers = 100_000;

/** The name that a definition lists: `charge` for `charge:42`. */
export function listedName(name: string): string {
  return name.split(':', 1)[0]!;
}

/** Whether the `redo` option names this step. A listed name stands for all its suffixes too. */
export function isRedone(name: string, redo: readonly string[]): boolean {
  return redo.includes(name) || redo.includes(listedName(name));
}
