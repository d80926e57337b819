import type { Micros } from '../basics/time.ts';
import type { RunningAttempt } from './attempt.ts';

export interface ExecutorRegistration {
  /** Unique for the life of the table. */
  readonly id: string;
  readonly name: string;
  readonly host: string;
  /** Null: without a lease, so others never declare it dead. */
  readonly leaseUntil: Micros | null;
  /** Definitions, queues and concurrency, for people. */
  readonly metadata: Readonly<Record<string, unknown>>;
}

export interface RecoverLapsedAnswer {
  /** The executors that this call declared dead. */
  readonly lapsed: readonly string[];
  /** The attempts that it recovered, each with what its job is now. */
  readonly recovered: readonly Recovered[];
  /** When the next lease ends, if that is no later than `horizon`. The executor then asks again at that time. */
  readonly nextLapseAt?: Micros;
}

export interface Recovered {
  readonly attempt: RunningAttempt;
  readonly state: 'queued' | 'interrupted' | 'cancelled';
}
