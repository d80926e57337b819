import { context, ROOT_CONTEXT, SpanKind, trace, type Attributes, type Context, type Span } from '@opentelemetry/api';
import type { EventAttempt, HandlerResult, JobsEvent, MiddlewareJob, TraceContext } from '../index.ts';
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

  /** Ends an attempt whose outcome was stored. With an invalid payload no handler ran, so the span starts here too. */
  settled(event: JobsEvent<'attempt_settled'>): void {
    const { outcome, state, failureReason, error, runMs } = event;
    const attempt = this.#running.get(keyOf(event));
    if (attempt !== undefined) {
      attempt.span ??= this.#begin(event, event.trace ?? null, attempt.startedAt);
      const summary = attempt.summary ?? errorClassIn(error);
      const problem = failureReason === null ? null : { type: failureReason, summary };
      this.#end(attempt, { outcome, problem, durationMs: runMs, attributes: { [attributes.state]: state } });
    }
  }

  /**
   * Ends an attempt that stored no outcome itself: it was `interrupted` by a crash or shutdown, `lost` ownership of its
   * job, or its row is `missing`. Attempts of other processes are ignored, because their spans aren't in this process.
   */
  endUnsettled(event: EventAttempt, outcome: 'interrupted' | 'lost' | 'missing', type: string = outcome): void {
    const attempt = this.#running.get(keyOf(event));
    if (attempt !== undefined) {
      this.#endUnsettled(attempt, outcome, type);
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

/** Runs a step in a child span of its attempt. The span has neither the name's suffix nor the value. */
export function inStepSpan<T>(name: string, next: () => Promise<T>): Promise<T> {
  const active = context.active();
  return endSpanAfter(startSpan(`step ${name}`, {}, active), active, next);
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
