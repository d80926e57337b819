import type { Clock } from '../core/basics/clock.ts';
import type { EventStream } from '../core/events/event-stream.ts';
import type { DatabaseWatch, MessagingProblems } from '../core/events/problems.ts';
import type { ExecutorEnvironment } from '../core/contracts/executor-environment.ts';
import type { IdempotencyStore } from '../core/contracts/idempotency-store.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { ConnectionBudget } from '../core/loops/connection-budget.ts';
import type { RecurringStore } from '../core/contracts/recurring-store.ts';
import type { JobQueries } from '../core/contracts/job-queries.ts';
import type { JobStore } from '../core/contracts/job-store.ts';
import type { Stage } from '../core/contracts/step-environment.ts';
import type { JobsTelemetry } from '../core/telemetry/telemetry.ts';

/** The stores and other dependencies of an executor. `Jobs` and `MemoryJobs` provide their own. */
export interface ExecutorHost<Em> {
  /** If the store also implements `JobQueries`, the executor can warn about jobs that no executor handles. */
  readonly store: JobStore & Partial<JobQueries>;
  readonly recurring: RecurringStore;
  readonly idempotency: IdempotencyStore;
  readonly environment: ExecutorEnvironment<Em>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The stream to which the executor emits its events. @default a private stream that only feeds the logger */
  readonly events?: EventStream;
  /** Returns a random number from 0 (inclusive) to 1 (exclusive), like `Math.random`. */
  readonly random: () => number;
  /** @default none */
  readonly telemetry?: JobsTelemetry | undefined;
}

/** `ExecutorHost` with what only `Jobs` and `MemoryJobs` provide. */
export type RunningHost<Em> = ExecutorHost<Em> &
  Required<Pick<ExecutorHost<Em>, 'events'>> & {
    /** Stages the members of batches. Without it, handlers with steps are refused. */
    readonly stage?: Stage;
    readonly messagingProblems?: MessagingProblems;
    readonly databaseWatch?: DatabaseWatch | undefined;
    /** The default `pollInterval`, if processes rely on polling. Cancel requests are then polled for too. */
    readonly pollIntervalMs?: number | undefined;
    /**
     * Divides the pool's connections among handlers and message callbacks.
     * @default a budget for this executor alone
     */
    readonly budget?: ConnectionBudget;
  };
