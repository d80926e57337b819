import { context, ROOT_CONTEXT, SpanKind, trace, type Attributes, type Context, type Span } from '@opentelemetry/api';
import {
  SnoozeError,
  type EventAttempt,
  type HandlerResult,
  type JobsEvent,
  type MiddlewareJob,
  type TraceContext,
} from '../index.ts';
import { linksTo, spanContextOf, withBaggage } from './propagation.ts';
import { attributes, system } from './conventions.ts';
import {
  beginSpan,
  endSpan,
  endSpanAfter,
  errorClassIn,
  errorSummary,
  startSpan,
  withSpan,
  type SpanError,
} from './spans.ts';
import { guardSdkCall } from './guard-sdk-call.ts';
import { instruments } from './instruments.ts';

/** One run of a job, tracked from its `attempt_started` event until its outcome is stored in the database. */
interface RunningAttempt {
  readonly identity: EventAttempt;
  readonly executorId: string;
  /** In ms since the Unix epoch. */
  readonly startedAt: number;
  /** Null until the handler starts. */
  span: Span | null;
  /** A one-line summary of the error that the handler threw. */
  summary?: string;
  /** The same for the last step that threw. */
  stepSummary?: string;
}

/**
 * Tracks this process's attempts. A span ends only when the outcome is stored, so that it can report the job's state.
 */
export class Attempts {
  readonly #continueTrace: boolean;
  readonly #hasBaggage: boolean;
  readonly #running = new Map<string, RunningAttempt>();

  constructor(continueTrace: boolean, hasBaggage: boolean) {
    this.#hasBaggage = hasBaggage;
    this.#continueTrace = continueTrace;
  }

  get count(): number {
    return this.#running.size;
  }

  started(event: JobsEvent<'attempt_started'>): void {
    const { executorId, name, waitMs } = event;
    this.#running.set(keyOf(event), { identity: event, executorId, startedAt: Date.now(), span: null });
    guardSdkCall(() =>
      instruments().waitDuration.record(waitMs / 1000, {
        [attributes.system]: system,
        [attributes.destination]: name,
      }),
    );
  }

  /** Runs a handler in the span of its attempt. */
  async handle(job: MiddlewareJob<unknown>, next: () => Promise<HandlerResult>): Promise<HandlerResult> {
    const attempt = this.#running.get(keyOf(job));
    if (attempt === undefined) {
      return next();
    }

    const span = (attempt.span = this.#begin(job, job.trace));
    const { failure } = job;
    if (failure !== null) {
      guardSdkCall(() => span.setAttribute(attributes.failedJobId, failure.id));
    }

    try {
      return await withSpan(span, this.#rootOf(job.trace), next);
    } catch (error) {
      attempt.summary = errorSummary(error);
      throw error;
    }
  }

  /** Runs a step in a child span of its attempt. The span has neither the name's suffix nor the value. */
  async step<T>(name: string, next: () => Promise<T>, identity: EventAttempt): Promise<T> {
    const active = context.active();
    try {
      return await endSpanAfter(startSpan(`step ${name}`, {}, active), active, next);
    } catch (error) {
      const attempt = this.#running.get(keyOf(identity));
      if (attempt !== undefined && !(error instanceof SnoozeError)) attempt.stepSummary = errorSummary(error);
      throw error;
    }
  }

  /** Ends an attempt whose outcome was stored. With an invalid payload no handler ran, so the span starts here too. */
  settled(event: JobsEvent<'attempt_settled'>): void {
    const { outcome, state, failureReason, error, runMs } = event;
    const attempt = this.#running.get(keyOf(event));
    if (attempt !== undefined) {
      attempt.span ??= this.#begin(event, event.trace ?? null, attempt.startedAt);
      const summary = attempt.summary ?? errorClassIn(error);
      // A step with its own `maxAttempts` retries by snoozing the job, which would hide an outage.
      const hasFailedStep = outcome === 'snoozed' && attempt.stepSummary !== undefined;
      const stepProblem = hasFailedStep ? { type: 'step_failed', summary: attempt.stepSummary } : null;
      const problem = failureReason === null ? stepProblem : { type: failureReason, summary };
      this.#end(attempt, { outcome, problem, durationMs: runMs, attributes: { [attributes.state]: state } });
    }
  }

  /**
   * Ends an attempt that a crash or a shutdown has interrupted. That of another process has neither a span here nor a
   * known duration, so it is only counted: a process that dies can't report its own failures.
   */
  recovered(event: JobsEvent<'attempt_recovered'>): void {
    const attempt = this.#running.get(keyOf(event));
    if (attempt !== undefined) {
      return this.#endUnsettled(attempt, 'interrupted', event.failureReason);
    }

    guardSdkCall(() =>
      instruments().recovered.add(1, {
        [attributes.system]: system,
        [attributes.destination]: event.name,
        [attributes.outcome]: 'interrupted',
        [attributes.errorType]: event.failureReason,
      }),
    );
  }

  /** Ends an attempt of this process that has `lost` ownership of its job, or whose row is `missing`. */
  endUnsettled(event: EventAttempt, outcome: 'lost' | 'missing'): void {
    const attempt = this.#running.get(keyOf(event));
    if (attempt !== undefined) {
      this.#endUnsettled(attempt, outcome, outcome);
    }
  }

  /**
   * Ends the attempts that a stopped executor (worker) left open. If it couldn't write an attempt's outcome, no event
   * would ever end that span.
   */
  executorStopped(executorId: string): void {
    for (const attempt of [...this.#running.values()].filter(each => each.executorId === executorId)) {
      this.#endUnsettled(attempt, 'unsettled', 'unsettled');
    }
  }

  #endUnsettled(attempt: RunningAttempt, outcome: string, type: string): void {
    const problem = { type, summary: attempt.summary };
    this.#end(attempt, { outcome, problem, durationMs: Date.now() - attempt.startedAt });
  }

  #begin(job: EventAttempt, stored: TraceContext | null, startTime?: number): Span {
    const { scope, id, name, version, queue, attempt } = job;
    const root = this.#rootOf(stored);
    const submitted = this.#continueTrace && stored !== null ? spanContextOf(stored) : null;

    return beginProcessing(
      {
        destination: name,
        trace: stored,
        ...(startTime !== undefined && { startTime }),
        attributes: {
          [attributes.messageId]: id,
          [attributes.queue]: queue,
          [attributes.version]: version,
          [attributes.scope]: scope,
          [attributes.attempt]: attempt,
        },
      },
      submitted === null ? root : trace.setSpanContext(root, submitted),
    );
  }

  #rootOf(stored: TraceContext | null): Context {
    return this.#hasBaggage ? withBaggage(ROOT_CONTEXT, stored?.baggage) : ROOT_CONTEXT;
  }

  #end(attempt: RunningAttempt, result: ProcessingResult): void {
    this.#running.delete(keyOf(attempt.identity));
    endProcessing(attempt.span, attempt.identity.name, result);
  }
}

/** The key is unambiguous, because job ids contain no spaces. */
function keyOf({ scope, id, attempt }: Pick<EventAttempt, 'scope' | 'id' | 'attempt'>): string {
  return `${id} ${attempt} ${scope}`;
}

interface Processing {
  readonly destination: string;
  /** The trace context that came with the job or message. */
  readonly trace: TraceContext | null;
  readonly attributes: Attributes;
  /** @default now */
  readonly startTime?: number;
}

/** How a job attempt or the handling of an incoming message ended, for its span and the duration metric. */
export interface ProcessingResult {
  readonly outcome: string;
  /** Null if there was no error. */
  readonly problem: SpanError | null;
  readonly durationMs: number;
  readonly attributes?: Attributes;
}

export function beginProcessing({ trace, ...operation }: Processing, parent: Context): Span {
  return beginSpan(
    { ...operation, name: 'process', type: 'process', kind: SpanKind.CONSUMER, links: linksTo([trace]) },
    parent,
  );
}

/** Ends the span, if there is one, and records the duration metric. */
export function endProcessing(span: Span | null, destination: string, result: ProcessingResult): void {
  const { outcome, problem, durationMs, attributes: extraAttributes } = result;
  if (span !== null) {
    endSpan(span, problem, { [attributes.outcome]: outcome, ...extraAttributes });
  }

  guardSdkCall(() =>
    instruments().processDuration.record(durationMs / 1000, {
      [attributes.system]: system,
      [attributes.operationName]: 'process',
      [attributes.destination]: destination,
      [attributes.outcome]: outcome,
      ...(problem !== null && { [attributes.errorType]: problem.type }),
    }),
  );
}
