import { context, ROOT_CONTEXT, SpanKind } from '@opentelemetry/api';
import {
  InvalidOptionError,
  type EventAttempt,
  type EventName,
  type HandlerResult,
  type JobsEvent,
  type JobsTelemetry,
  type MeasuredJobs,
  type MiddlewareJob,
  type OutgoingMessage,
  type ReceivedMessage,
  type Submission,
  type Telemetry,
  type TraceContext,
} from '../index.ts';
import { Attempts, beginProcessing, endProcessing, type ProcessingResult } from './attempts.ts';
import { inBatchSpan, type BatchMembers } from './batches.ts';
import {
  currentBaggage,
  currentTrace,
  inTransport,
  linksTo,
  receivingContext,
  untraced,
  withBaggage,
} from './propagation.ts';
import { attributes, system } from './conventions.ts';
import { endSpan, errorSummary, withSpan } from './spans.ts';
import { addGaugeSource, ExecutorLimits, LoadReader, FlagReader, type GaugeSource, type Load } from './gauges.ts';
import { guardSdkCall } from './guard-sdk-call.ts';
import { heldMessageReader } from './held-messages.ts';
import { instruments } from './instruments.ts';
import { measureSending, rejectionsIn } from './sending.ts';

/** The options of `openTelemetry()`. */
export interface OpenTelemetryOptions {
  /**
   * Whether an attempt continues the trace of the code that enqueued its job. Otherwise each attempt starts a new trace
   * with a link to that span, so that traces don't grow without bound.
   * @default false
   */
  readonly continueTrace?: boolean;
  /**
   * Whether the active baggage is stored with jobs and messages, and is active again in their handlers and consumers.
   * @default true
   */
  readonly baggage?: boolean;
  /**
   * Whether this process reports the database's gauges even while it has no executor, consumer or relay. Set it in one
   * that always runs, if an autoscaler may stop all workers. Register the SDK before you create the `Jobs`.
   * @default false
   */
  readonly alwaysReport?: boolean;
}

/**
 * Creates OpenTelemetry spans and metrics: `new Jobs({ orm, telemetry: openTelemetry() })`. They go to the SDK that
 * your application registers; without one, nothing is recorded.
 *
 * @throws InvalidOptionError for an unknown or invalid option
 */
export function openTelemetry(options: OpenTelemetryOptions = {}): Telemetry {
  const { continueTrace = false, baggage = true, alwaysReport = false, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    const expected = 'be omitted (the options are `continueTrace`, `baggage` and `alwaysReport`)';
    throw new InvalidOptionError(unknown, expected, undefined);
  }
  const resolved = { continueTrace, baggage, alwaysReport };
  for (const [name, value] of Object.entries(resolved)) {
    if (typeof value !== 'boolean') throw new InvalidOptionError(name, 'be true or false', value);
  }

  return jobs => new Instrumentation(jobs, resolved);
}

/** The telemetry hooks that one `Jobs` instance calls. They record its spans and metrics. */
class Instrumentation implements JobsTelemetry, GaugeSource {
  readonly heldMessages: GaugeSource['heldMessages'];
  readonly consumers = new Map<string, boolean>();
  readonly #jobs: MeasuredJobs;
  readonly #attempts: Attempts;
  readonly #limits = new ExecutorLimits();
  readonly #load: LoadReader;
  readonly #problems: FlagReader;
  readonly #schedules: FlagReader;
  readonly #hasBaggage: boolean;
  readonly #alwaysReports: boolean;
  /** Messages that were counted in a batch, and that their broker consumer is about to try alone. */
  readonly #splitMessages = new WeakSet<object>();
  #isMessaging = false;
  readonly #listeners: { readonly [Name in EventName]?: (event: JobsEvent<Name>) => void } = {
    executor_started: ({ executorId, concurrency = 0 }) => {
      this.#limits.started(executorId, concurrency);
      addGaugeSource(this);
    },
    lease_lost: ({ executorId }) => this.#limits.lostLease(executorId),
    executor_stopped: ({ executorId }) => {
      this.#limits.stopped(executorId);
      this.#attempts.executorStopped(executorId);
    },
    job_expired: ({ name }) => {
      guardSdkCall(() => instruments().expired.add(1, { [attributes.system]: system, [attributes.destination]: name }));
    },
    job_merged: ({ name }) => {
      guardSdkCall(() => instruments().merged.add(1, { [attributes.system]: system, [attributes.destination]: name }));
    },
    attempt_started: event => this.#attempts.started(event),
    attempt_settled: event => this.#attempts.settled(event),
    attempt_recovered: event => this.#attempts.recovered(event),
    attempt_lost: event => this.#attempts.endUnsettled(event, 'lost'),
    attempt_missing: event => this.#attempts.endUnsettled(event, 'missing'),
  };

  constructor(jobs: MeasuredJobs, { continueTrace, baggage, alwaysReport }: Required<OpenTelemetryOptions>) {
    this.#jobs = jobs;
    this.#attempts = new Attempts(continueTrace, baggage);
    this.#hasBaggage = baggage;
    this.#alwaysReports = alwaysReport;
    this.#load = new LoadReader(jobs);
    this.#problems = new FlagReader(() => jobs.problems());
    this.#schedules = new FlagReader(() => jobs.declaredSchedules());
    this.heldMessages = heldMessageReader(jobs);
    jobs.onMessaging((isActive, started) => {
      for (const name of [...this.consumers.keys(), ...started]) this.consumers.set(name, started.includes(name));
      this.#isMessaging = isActive;
      this.#problems.expire();
      this.#report();
    });
    if (alwaysReport) this.#report();
  }

  get isActive(): boolean {
    const isWorking = this.#limits.count > 0 || this.#isMessaging || this.#jobs.isRelaying();
    return isWorking || (this.#alwaysReports && !this.#jobs.isClosed());
  }

  get running(): number {
    return this.#attempts.count;
  }

  get limit(): number {
    return this.#limits.sum;
  }

  async load(): Promise<Load> {
    return this.isActive ? this.#load.read() : this.#load.reset();
  }

  async problems(): Promise<ReadonlyMap<string, number>> {
    return this.isActive ? this.#problems.read() : this.#problems.reset();
  }

  async schedules(): Promise<ReadonlyMap<string, number>> {
    return this.isActive ? this.#schedules.read() : this.#schedules.reset();
  }

  baggage(): string | undefined {
    return this.#hasBaggage ? currentBaggage() : undefined;
  }

  trace(): TraceContext | undefined {
    return currentTrace();
  }

  send<T>(name: 'stage' | 'submit', submissions: readonly Submission[], next: () => Promise<T>): Promise<T> {
    const [first] = submissions;
    if (first === undefined) {
      return next();
    }

    const { id, queue, version, scope } = first;
    const active = context.active();
    return measureSending(
      {
        name,
        kind: SpanKind.PRODUCER,
        destinations: submissions.map(submission => submission.name),
        singleMessageAttributes: {
          [attributes.messageId]: id,
          [attributes.queue]: queue,
          [attributes.version]: version,
          [attributes.scope]: scope,
        },
        parent: active,
        activeContext: active,
      },
      next,
    );
  }

  readonly handle = (job: MiddlewareJob<unknown>, next: () => Promise<HandlerResult>): Promise<HandlerResult> => {
    return this.#attempts.handle(job, next);
  };

  step<T>(name: string, next: () => Promise<T>, attempt: EventAttempt): Promise<T> {
    return this.#attempts.step(name, next, attempt);
  }

  /**
   * Wraps the publishing of a batch of outbox messages. Tracing is suppressed inside the transport, because the
   * instrumentation of a broker's client would overwrite each message's trace context.
   */
  publish<T>(messages: readonly OutgoingMessage[], next: () => Promise<T>): Promise<T> {
    return measureSending(
      {
        name: 'send',
        kind: SpanKind.CLIENT,
        destinations: messages.map(({ destination, name }) => destination ?? name),
        singleMessageAttributes: { [attributes.messageId]: messages[0]?.id },
        links: linksTo(messages),
        parent: ROOT_CONTEXT,
        activeContext: inTransport,
        rejectionsIn,
      },
      next,
    );
  }

  /**
   * Runs the handling of an incoming message in a `process` span. If the instrumentation of a broker's client has
   * started a span for the delivery, that span is the parent.
   */
  async receive<T extends { readonly outcome: string }>(
    { message, consumer, trace, baggage }: ReceivedMessage,
    next: () => Promise<T>,
  ): Promise<T> {
    const active = withBaggage(receivingContext(), this.#hasBaggage ? baggage : null);
    const startedAt = performance.now();
    const processing = { destination: consumer, trace, attributes: { [attributes.messageId]: message.id } };
    const span = beginProcessing(processing, active);
    if (!this.#splitMessages.delete(message)) {
      guardSdkCall(() =>
        instruments().consumedMessages.add(1, {
          [attributes.system]: system,
          [attributes.operationName]: 'process',
          [attributes.destination]: consumer,
        }),
      );
    }
    const end = (result: Omit<ProcessingResult, 'durationMs'>) => {
      endProcessing(span, consumer, { ...result, durationMs: performance.now() - startedAt });
    };

    try {
      const consumed: T & { readonly error?: unknown } = await withSpan(span, active, next);
      const { outcome, error } = consumed;
      if (outcome === 'split') {
        this.#splitMessages.add(message);
        endSpan(span, null, { [attributes.outcome]: outcome });
      } else {
        end({ outcome, problem: error === undefined ? null : { type: outcome, summary: errorSummary(error) } });
      }
      return consumed;
    } catch (error) {
      end({ outcome: 'not_handled', problem: { type: 'not_handled', summary: errorSummary(error) } });
      throw error;
    }
  }

  batch<T>(name: string, members: BatchMembers, next: () => Promise<T>): Promise<T> {
    return inBatchSpan(name, members, this.#hasBaggage, next);
  }

  listen(event: JobsEvent): void {
    (this.#listeners[event.event] as ((event: JobsEvent) => void) | undefined)?.(event);
  }

  detached<T>(work: () => T): T {
    this.#report();
    return context.with(untraced, work);
  }

  /** Creates the instruments now, so that the gauges report before the first job. */
  #report(): void {
    addGaugeSource(this);
    guardSdkCall(instruments);
  }
}
