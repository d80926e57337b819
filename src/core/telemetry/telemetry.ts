import type { JobMiddleware } from '../attempts/middleware.ts';
import type { Backlog, JobCount } from '../contracts/job-queries.ts';
import type { HeldKey } from '../contracts/limits.ts';
import type { EventAttempt, JobsEvent } from '../events/events.ts';
import type { HeldMessageKey } from '../contracts/messages.ts';
import type { QueueSettings } from '../contracts/queue-store.ts';
import type { Submission } from '../job/submission.ts';
import type { TraceContext } from '../job/trace-context.ts';
import { runDetached } from '../loops/async-context.ts';
import type { Message } from '../messages/message.ts';
import type { OutgoingMessage } from '../messages/transport.ts';

/**
 * Creates the spans and metrics of a `Jobs`, as `openTelemetry()` of `mikro-orm-jobs/opentelemetry` does. Called once
 * for each `Jobs`. The returned hooks must not throw: their errors would fail the job or the call.
 */
export type Telemetry = (jobs: MeasuredJobs) => JobsTelemetry;

/** The values of a `Jobs` that metrics can read. Each asynchronous read queries the database, and may reject. */
export interface MeasuredJobs {
  /** Whether an outbox relay (`jobs.relay()`) of this process is started. */
  isRelaying(): boolean;
  /** Whether the application has closed its ORM. */
  isClosed(): boolean;
  /** Due jobs, by queue. */
  backlog(): Promise<readonly Backlog[]>;
  /** Running jobs, by queue and definition. */
  running(): Promise<readonly JobCount[]>;
  /** The settings of `queues.list()`. */
  queueSettings(): Promise<readonly QueueSettings[]>;
  /** How long ago the earliest due time of the pending outgoing messages passed, in ms. */
  messageLagMs(): Promise<number>;
  /** Up to 100 ordered keys that an interrupted job holds. */
  heldKeys(): Promise<readonly HeldKey[]>;
  /** The problem codes of `health()`, or `storage_down` if the database doesn't respond. */
  problems(): Promise<readonly string[]>;
  /** The ids of the schedules that active executors declare with `@HandleJob`. */
  declaredSchedules(): Promise<readonly string[]>;
  /** The keys of `inbox.heldKeys()`. */
  heldMessageKeys(): Promise<readonly HeldMessageKey[]>;
  /**
   * Calls `listener` when a consumer or relay starts or stops, or its problems change. `isActive`: one of them is
   * started. `consumers`: the names of the started consumers.
   */
  onMessaging(listener: (isActive: boolean, consumers: readonly string[]) => void): void;
}

/** A message that `jobs.unitOfWork.consume()` is about to handle. */
export interface ReceivedMessage {
  readonly message: Message;
  /** The consumer name under which the inbox records the message. */
  readonly consumer: string;
  /** The trace context that came with it. */
  readonly trace: TraceContext | null;
  /** The W3C `baggage` that came with it, with or without a trace context. */
  readonly baggage?: string | null;
}

/**
 * The instrumentation hooks of a `Jobs`. A hook that receives `next` must call it once, and pass on its result or
 * error.
 */
export interface JobsTelemetry {
  /** Wraps `stage()` and `submit()`. */
  send<T>(operation: 'stage' | 'submit', submissions: readonly Submission[], next: () => Promise<T>): Promise<T>;
  /** Returns the current trace context, for jobs and outgoing messages that have none. */
  trace(): TraceContext | undefined;
  /** Returns the current W3C `baggage`, which is stored with the trace context. */
  baggage?(): string | undefined;
  /** Wraps every handler and its middleware. */
  readonly handle: JobMiddleware<unknown>;
  /**
   * Wraps each `job.step()`, `job.transactionalStep()` and `job.iterate()` that runs its callback.
   * @param name the step's name without its suffix
   */
  step?<T>(name: string, next: () => Promise<T>, attempt: EventAttempt): Promise<T>;
  /** Wraps each call of a relay's transport. `next` resolves with one `PublishAnswer` for each message. */
  publish<T>(messages: readonly OutgoingMessage[], next: () => Promise<T>): Promise<T>;
  /** Wraps each message that `jobs.unitOfWork.consume()` handles. The result's `outcome` says how it was handled. */
  receive<T extends { readonly outcome: string }>(received: ReceivedMessage, next: () => Promise<T>): Promise<T>;
  /**
   * Wraps a transaction that several messages or jobs share. Each of them also goes through `receive` or `handle`.
   * @param name the consumer, or the name of the jobs
   */
  batch?<T>(
    name: string,
    members: ReadonlyArray<Pick<ReceivedMessage, 'trace' | 'baggage'>>,
    next: () => Promise<T>,
  ): Promise<T>;
  /** Called with every event, like a listener of `jobs.events`. */
  listen(event: JobsEvent): void;
  /** Runs the loops of an executor or a relay outside any trace. */
  detached<T>(work: () => T): T;
}

/** Returns a function that runs background loops outside any request context and trace. */
export function detachedBy(telemetry: JobsTelemetry | undefined): <T>(work: () => T) => T {
  return telemetry === undefined ? runDetached : work => runDetached(() => telemetry.detached(work));
}

interface Context {
  deleteValue(key: symbol): Context;
}

interface ContextManager {
  active(): Context;
  with<T>(context: Context, work: () => T): T;
}

/**
 * All copies of `@opentelemetry/api` 1.x share their state under these symbols, so the package needn't be installed.
 */
const api = Symbol.for('opentelemetry.js.api.1');
const baggageKey = Symbol.for('OpenTelemetry Baggage Key');

/**
 * Runs `work` in the active trace but without baggage, which an instrumented HTTP client would send to a third party.
 */
export function withoutBaggage<T>(work: () => T): T {
  const manager = (globalThis as { readonly [api]?: { readonly context?: ContextManager } })[api]?.context;

  return manager === undefined ? work() : manager.with(manager.active().deleteValue(baggageKey), work);
}
