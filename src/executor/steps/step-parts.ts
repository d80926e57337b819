import type { AbortWhy } from '../../core/attempts/handler.ts';
import type { Clock, Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt, AttemptRef, Progress } from '../../core/contracts/attempt.ts';
import type { CompleteEnvironment } from '../../core/contracts/executor-contract.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { Stage } from '../../core/contracts/step-environment.ts';
import type { StepReplay } from '../../core/contracts/step-replay.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { JobsTelemetry } from '../../core/telemetry/telemetry.ts';

/** What the steps of all attempts of an executor share. */
export interface StepParts {
  readonly store: Store;
  readonly environment: CompleteEnvironment<unknown>;
  readonly stage: Stage;
  readonly clock: Clock;
  readonly random: () => number;
  readonly events: Pick<EventStream, 'emit' | 'isHeard'>;
  readonly logger: Logger;
  readonly unfitJobs: { postpone(code: 'workflow_unknown', attempt: Attempt, error: unknown): Micros };
  readonly telemetry?: JobsTelemetry | undefined;
  /** Aborted when the executor begins to stop. */
  readonly stopping?: AbortSignal | undefined;
  readonly replay?: StepReplay | undefined;
}

/** The members of `RunningAttempt` that steps use. */
export interface SteppedAttempt {
  readonly attempt: Attempt;
  readonly ref: AttemptRef;
  readonly signal: AbortSignal;
  readonly progress: { readonly current: Progress | null; report(percent: number, message?: string): void };
  readonly isSignalUsed: boolean;
  readonly isOver: boolean;
  readonly isCompleting: boolean;
  readonly isAbandoned: boolean;
  readonly once: { stepCalled(): void } | null;
  wasAborted(why: AbortWhy): boolean;
  abort(why: AbortWhy): Error;
  lose(): Error;
  beginTransaction(): AbortSignal;
  stepped(now: Micros): void;
}
