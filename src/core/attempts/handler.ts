import { describeKey, InvalidOptionError, JobsError } from '../basics/errors.ts';
import type { FromJson } from '../basics/from-json.ts';
import type { JobKey } from '../basics/job-key.ts';
import {
  checkDefinition,
  type AnyDefinition,
  type AnyResultDefinition,
  type JobResult,
  type Payload,
  type Returned,
} from '../job/definition.ts';
import type { JobFailure } from '../job/failure-job.ts';
import { hasSteps } from '../job/steps.ts';
import type { TraceContext } from '../job/trace-context.ts';
import { batchingOf } from './batch-handler.ts';
import type { OnceOptions } from './once-options.ts';
import type { StepMethodsOf } from './step-methods.ts';

/** The job that a handler receives. `Em` is the type of your EntityManager, `R` that of the result to return. */
export interface RunningJob<P, Em, R = AnyValue> extends JobKey {
  /**
   * The key to send to other systems: the same in every attempt, unique across scopes, and valid in an HTTP header. It is
   * `${scope}:${id}`, or a SHA-256 hash if the scope has a colon or isn't printable ASCII. Add a suffix for each further call.
   */
  readonly idempotencyKey: string;
  /** The output of the definition's schema; without a schema, the parsed JSON. */
  readonly payload: P;
  /** The stored JSON string, byte for byte; for a job that `from` converts, the JSON of the conversion's result. */
  readonly payloadText: string;
  /** The name and version are those of the handler's definition. Events and lists show the stored ones. */
  readonly name: string;
  readonly version: string;
  readonly queue: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** The current attempt limit, including attempts added by a `SnoozeError` or an operator's `resurrect()`. */
  readonly maxAttempts: number;
  /** When the job was due. */
  readonly scheduledFor: Date;
  readonly metadata: Readonly<Record<string, string>>;
  /** What the job is about, such as `order:42`. Absent unless it has a subject. */
  readonly subject?: string;
  /** The trace context of the request that created the job; null if there was none. */
  readonly trace: TraceContext | null;
  /** If this job was enqueued by another's `onFailure` or `onCancel`: which job ended, and why. Otherwise null. */
  readonly failure: (JobFailure & { readonly idempotencyKey: string }) | null;
  /**
   * Aborted when the handler should stop: the job was cancelled or timed out, the executor is stopping, or the attempt
   * no longer owns the job. `signal.reason` is an `AttemptAbortedError` whose `why` names the cause.
   */
  readonly signal: AbortSignal;
  /**
   * An EntityManager for this attempt only. It is also the request context of the handler, so injected repositories use
   * it. A handler that returns with unflushed changes or an open transaction fails permanently; `clear()` discards changes.
   */
  readonly em: Em;
  /** Reports progress, clamped to 0–100. Returns immediately; the value is written in the background. */
  progress(percent: number, message?: string): void;
  /**
   * Adds a line to this attempt's log, which the dashboard and `jobs.logs()` show. Returns immediately and never throws;
   * the line is written in the background, and survives a rollback. An error is logged with its stack trace, and another
   * object as JSON. A line is cut at 2,000 characters, and an attempt keeps its first and last lines within 32 KiB.
   * A line takes 19 bytes besides its text, a character outside ASCII six, and most emoji twelve. NUL and unpaired
   * surrogates become U+FFFD.
   *
   * An entity's hidden properties are left out. A buffer is logged as its size, and an instance without enumerable
   * properties as its class, such as `"[Response]"`. With `keep: 'job'`, an attempt that logs only after
   * `transactional()` may have no row for its lines.
   *
   * Like a progress report, the background write changes the job's row and its `revision`. On PostgreSQL, a transaction
   * above READ COMMITTED that then changes or locks this job gets a serialization failure; `transactional()` doesn't.
   */
  log(this: void, message: unknown): void;
  /**
   * Runs `work` in a transaction that also completes the job, so the writes through its EntityManager take effect
   * exactly once, or not at all. The return value of `work` takes the place of the handler's, and is stored in that
   * transaction. Call this method once per attempt, as the handler's last step. The isolation level is READ COMMITTED.
   *
   * If the job is cancelled, times out or is lost (this attempt no longer owns it) meanwhile, everything is rolled
   * back. MikroORM 7 cancels the running statement, and Kysely may print a line about that. With MikroORM 6 and on
   * SQLite, `work` runs to completion first. When the executor stops, `work` may still finish within `abortGrace`.
   *
   * A rollback doesn't reset entities, so a later flush that writes one which `job.em` held then throws a
   * `PermanentError`. To record the failure, call `job.em.clear()` and load the entity again.
   *
   * @throws the signal's reason if the job was cancelled, timed out or lost; the writes of `work` are rolled back
   * @throws AttemptSettledError if it was called before, whatever the result, or after the handler has ended
   * @throws ResultInvalidError if the return value of `work` can't be stored; its writes are rolled back
   */
  transactional<T extends R>(work: (em: Em) => Promise<T>): Promise<T>;
  /**
   * Deduplicates a side effect outside the database: runs `work` only if no result is stored under this idempotency
   * key, and returns the result, parsed from JSON even the first time. All jobs of the scope share the key. Only one
   * attempt at a time runs `work`; if it ends without a result, for example because its process died, another takes
   * over. If `work` throws, the key is released and the error is rethrown.
   *
   * Entities that `work` changes in `job.em` commit with the result. If other changes are unflushed, or another call
   * is running, they wait for the handler's flush instead, and a later failure of the attempt or step is permanent.
   *
   * If the process dies after the effect but before the result is stored, the effect is repeated. So also pass the key
   * to the external system, if it accepts one, and add the scope there: `${job.scope}:${key}`.
   *
   * @throws KeyInProgressError if another attempt is running `work`; if you don't catch it, the job runs again later
   *   without counting a failure
   * @throws InvalidOptionError, AmbientTransactionError before any SQL: for an invalid key or option, or inside a
   *   transaction
   * @throws ResultInvalidError when you read a part that wasn't stored, such as an entity, a `Set` or a `Response`. Of a
   *   result with a cycle or over 1,000,000 bytes, nothing is stored. The work isn't repeated
   * @throws PermanentError, which ends the job even if it is caught. If `work` returns after an abort of a `job.signal`
   *   that the handler has read, no result is stored, and the job is `interrupted`. If its entity changes can't be
   *   committed, the result is stored alone, and the job fails
   * @throws the signal's reason if the attempt has lost the job; AttemptSettledError after `transactional`
   */
  once<T>(key: string, options: OnceOptions, work: () => Promise<T>): Promise<FromJson<T>>;
  /**
   * Returns the stored result of another job of this scope, such as a parent. It doesn't wait for that job. Inside a
   * transaction it reads through that transaction.
   *
   * @throws NoResultError if the job hasn't succeeded, doesn't exist, has another definition or has no stored result
   * @throws InvalidOptionError before any SQL, for an invalid id or a definition without `result`
   */
  resultOf<D extends AnyResultDefinition>(definition: D, id: string): Promise<JobResult<D>>;
  /** Returns the results of several jobs, in the order of `ids`. Throws if one of them has none. */
  resultOf<D extends AnyResultDefinition>(definition: D, ids: readonly string[]): Promise<Array<JobResult<D>>>;
}

/**
 * What middleware receives from a handler and may replace: `void`, or a string of at most 2,048 characters, stored as
 * the job's `resultRef`.
 */
export type HandlerResult = string | void;

/**
 * The handler of a definition. With the `result` option, its return value is the job's result. Without it, a string is
 * stored as the job's `resultRef`, and any other value is dropped.
 */
export type JobHandler<D extends AnyDefinition, Em> = HandlerReturning<D, Em, Returned<D, HandlerResult>>;

/**
 * What `jobs.handler()` accepts: without `result`, any return type. The index keeps the type unresolved until `D` is
 * inferred; otherwise TypeScript would widen the literals in a returned object.
 */
export type AcceptedHandler<D extends AnyDefinition, Em> = [
  HandlerReturning<D, Em, Returned<D, unknown>>,
][D extends unknown ? 0 : never];

export type JobOf<D, Em> = RunningJob<Payload<D>, Em, Returned<D, AnyValue>> & StepMethodsOf<D, Em>;

/** Any value. As a constraint, `unknown` would widen a string literal. */
type AnyValue = HandlerResult | NonNullable<unknown> | null;

type HandlerReturning<D, Em, R> = (job: JobOf<D, Em>) => R | Promise<R>;

/** A definition with its handler, created by `jobs.handler()`. */
export interface RegisteredHandler<Em> {
  readonly definition: AnyDefinition;
  /** Declared as a method, so that one array can hold handlers for different EntityManager types. */
  run(job: RunningJob<never, Em>): HandlerResult | Promise<HandlerResult>;
}

export function registerHandler<D extends AnyDefinition, Em>(
  definition: D,
  run: AcceptedHandler<D, Em>,
): RegisteredHandler<Em> {
  checkDefinition(definition);
  if (typeof run !== 'function') {
    throw new InvalidOptionError(`handler of ${definition.name}`, 'be a function', run);
  }
  if (hasSteps(definition) && batchingOf({ run }) !== undefined) {
    throw new InvalidOptionError('steps', 'be omitted with `transactionalBatch()`', definition.name, {
      message: `The definition "${definition.name}" is a workflow, so its jobs can't share a transaction. Use an ordinary handler instead of \`transactionalBatch()\`.`,
    });
  }

  return Object.freeze({ definition, run: run as RegisteredHandler<Em>['run'] });
}

/** Why the signal of an attempt was aborted. */
export type AbortWhy = 'cancelled' | 'timed_out' | 'stopped' | 'lost';

const explanation: Record<AbortWhy, string> = {
  cancelled: 'a cancel of the job was requested',
  timed_out: 'its time is up',
  stopped: 'the executor is stopping',
  lost: 'it no longer owns the job',
};

/**
 * The `reason` of a handler's aborted signal. If `why` is `lost`, `cause` is a StaleAttemptError or an
 * AttemptMissingError.
 */
export class AttemptAbortedError extends JobsError {
  readonly code = 'ATTEMPT_ABORTED';
  readonly key: JobKey;
  readonly attempt: number;
  readonly why: AbortWhy;

  constructor(key: JobKey, attempt: number, why: AbortWhy, options?: ErrorOptions) {
    super(`Attempt ${attempt} of job ${describeKey(key)} was aborted: ${explanation[why]}.`, options);
    this.key = key;
    this.attempt = attempt;
    this.why = why;
  }
}
