import type { Micros } from '../basics/time.ts';
import type { RunningAttempt } from './attempt.ts';

/** What `JobStore.register()` stores about a starting executor. */
export interface ExecutorRegistration {
  /** The executor's id. It is never reused. */
  readonly id: string;
  readonly name: string;
  readonly host: string;
  /** When other executors may declare this one dead, unless it renews its lease; null for never. */
  readonly leaseUntil: Micros | null;
  /** The executor's job definitions, queues and concurrency, shown to operators. */
  readonly metadata: Readonly<Record<string, unknown>>;
}

/** The result of `JobStore.recoverLapsed()`. */
export interface RecoverLapsedAnswer {
  /** The ids of the executors that this `JobStore.recoverLapsed()` call declared dead because their lease expired. */
  readonly lapsed: readonly string[];
  /** The attempts that the call ended because their executor is gone, each with its job's new state. */
  readonly recovered: readonly Recovered[];
  /**
   * When the next lease expires, if that is no later than the `horizon` passed to `JobStore.recoverLapsed()`. The
   * executor calls that method again at this time.
   */
  readonly nextLapseAt?: Micros;
}

/** An attempt that was recovered from a dead executor, with its job's new state. */
export interface Recovered {
  readonly attempt: RunningAttempt;
  readonly state: 'queued' | 'interrupted' | 'cancelled';
}
