import type { Micros } from '../basics/time.ts';
import type { RunningAttempt } from './attempt.ts';

export interface ExecutorRegistration {
  /** Unique for the lifetime of the table. */
  readonly id: string;
  readonly name: string;
  readonly host: string;
  /** Null for no lease, in which case other executors never declare it dead. */
  readonly leaseUntil: Micros | null;
  /** Its definitions, queues and concurrency, for operators. */
  readonly metadata: Readonly<Record<string, unknown>>;
}

export interface RecoverLapsedAnswer {
  /** The executors that this call declared dead. */
  readonly lapsed: readonly string[];
  /** The attempts that it recovered, each with its job's new state. */
  readonly recovered: readonly Recovered[];
  /**
   * When the next lease expires, if that is no later than the `horizon` passed to `JobStore.recoverLapsed()`. The
   * executor calls that method again at this time.
   */
  readonly nextLapseAt?: Micros;
}

export interface Recovered {
  readonly attempt: RunningAttempt;
  readonly state: 'queued' | 'interrupted' | 'cancelled';
}
