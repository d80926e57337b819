import type { AbortWhy } from '../../core/attempts/handler.ts';
import type { Clock, Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt, AttemptRef } from '../../core/contracts/attempt.ts';
import type { ExecutorEnvironment } from '../../core/contracts/executor-environment.ts';
import type { JobQueries } from '../../core/contracts/job-queries.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import type { Stage, StepEnvironment } from '../../core/contracts/step-environment.ts';
import type { StoresSteps } from '../../core/contracts/step-store.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { JobsTelemetry } from '../../core/telemetry/telemetry.ts';
import type { UnknownWorkflows } from './unknown-workflows.ts';

/** What the steps of all attempts of an executor share. */
export interface StepParts {
  readonly store: Pick<JobStore, 'status'> & Pick<JobQueries, 'attempts'> & StoresSteps;
  readonly environment: ExecutorEnvironment<unknown> & StepEnvironment<unknown>;
  readonly stage: Stage;
  readonly clock: Clock;
  readonly random: () => number;
  readonly events: Pick<EventStream, 'emit' | 'isHeard'>;
  readonly logger: Logger;
  readonly unknownWorkflows: UnknownWorkflows;
  readonly telemetry?: JobsTelemetry | undefined;
  /** Aborted when the executor begins to stop. */
  readonly stopping?: AbortSignal | undefined;
  readonly replay?: StepReplay | undefined;
}

/** The hooks of `drain({ replay: true })`, which runs a handler several times in one attempt. */
export interface StepReplay {
  /** Whether the handler has run before in this attempt. */
  readonly isResumed: boolean;
  /** Call when a step, page or wait is stored, with the attempt's renewed retry budget. */
  progressed(attempt: Attempt): void;
  /** The digests of the cursors that an iteration has had in this attempt. */
  cursorsOf(name: string): Set<string>;
  /** Call before the handler receives the value of a step. Never settles if it has interrupted the handler. */
  afterStep(steps: ReplayedSteps): Promise<void>;
  /** Call before a step or page begins. May interrupt the handler. */
  beforeWork(steps: ReplayedSteps): Promise<void>;
}

/** The members of `StepSequence` that a replay uses. */
export interface ReplayedSteps {
  readonly inFlight: ReadonlyMap<{ readonly is: string }, Promise<unknown>>;
  readonly enclosing: { readonly is: string } | undefined;
  interrupt(): boolean;
}

/** The members of `RunningAttempt` that steps use. */
export interface SteppedAttempt {
  readonly attempt: Attempt;
  readonly ref: AttemptRef;
  readonly signal: AbortSignal;
  readonly progress: { report(percent: number, message?: string): void };
  readonly isSignalUsed: boolean;
  readonly isOver: boolean;
  readonly isCompleting: boolean;
  readonly isAbandoned: boolean;
  wasAborted(why: AbortWhy): boolean;
  abort(why: AbortWhy): Error;
  lose(): Error;
  beginTransaction(): AbortSignal;
  stepped(now: Micros): void;
}
