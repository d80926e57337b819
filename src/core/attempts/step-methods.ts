import type { Instant } from '../input/instant.ts';
import type { Duration } from '../basics/duration.ts';
import type { FromJson } from '../basics/from-json.ts';
import type { RetryPolicy } from '../job/retry-policy.ts';
import type { SchemaOutput } from '../job/standard-schema.ts';
import type { BatchCounts, SignalOptions, SignalSchema, StepName, WithSteps } from '../job/steps.ts';
import type { Submission } from '../job/submission.ts';

/**
 * The methods that a handler's job has if its definition is a workflow.
 *
 * Every attempt runs the handler from the top, and a step that is done returns its stored value. Steps are found by
 * name, so each name can be used once per attempt; in a loop, add a suffix: `` `charge:${id}` ``. With its suffix, a name
 * has at most 128 characters.
 *
 * A wait (`sleep`, `waitForSignal`, `waitForBatch`) that isn't over suspends the job, which frees its slot and spends no
 * attempt. That call never resolves or rejects, so no `catch` or `finally` runs. Steps may run in parallel, but can't
 * be nested, and a wait can't run beside a step or another wait.
 *
 * To run steps in a helper function, type its parameter as `StepMethods<EntityManager, 'charge'>`, or as `JobOf<typeof
 * definition>` if it calls `parallel()`.
 *
 * All methods reject with a `StepError` if one of these rules is broken, and with an `InvalidOptionError` for an invalid
 * argument.
 */
export interface StepMethods<Em, Step extends string = string, Signals extends SignalOptions = SignalOptions> {
  /**
   * Runs `work` unless the step is done, stores its return value, and returns it, parsed from JSON even the first time.
   * `work` runs at least once: if the process dies before the value is stored, it runs again. If it throws, the attempt
   * fails even if you catch the error, unless the step has `options`. Entity changes that `work` leaves
   * unflushed commit with the step.
   *
   * @throws StepFailedError if the step has used its own `maxAttempts`
   * @throws ResultInvalidError when you read a part that wasn't stored, such as an entity, a `Set` or a `Response`. Of a
   *   value with a cycle or over 1,000,000 bytes, nothing is stored. The step is done either way
   * @throws AmbientTransactionError inside a transaction; AttemptSettledError after `transactional`
   */
  step<T>(name: StepName<Step>, work: () => T | PromiseLike<T>, options?: StepOptions): Promise<FromJson<T>>;
  /**
   * Like `step`, but runs `work` in a transaction that also stores the step, so its writes take effect exactly once.
   * The EntityManager shares the entities that the handler loaded outside steps, and is flushed when `work` returns. On
   * SQLite the transaction holds the only connection, so call no other system in it.
   *
   * @throws ResultInvalidError with a rollback, if the value has an entity, a cycle or `NaN`, or is too large
   */
  transactionalStep<T>(name: StepName<Step>, work: (em: Em) => Promise<T>, options?: StepOptions): Promise<FromJson<T>>;
  /**
   * Calls `page` repeatedly, each time in a new transaction with a clean EntityManager. `page` returns the next cursor,
   * which commits with its writes, or undefined or null to end. A later attempt resumes at the stored cursor.
   *
   * @param first the cursor of the first page. For `null`, name the type: `iterate<string | null>(name, null, page)`
   * @returns the last cursor
   * @throws StepError if a page returns the cursor that it received; PermanentError for that of an earlier page
   * @throws ResultInvalidError if a cursor isn't JSON, or is a Date, which would lose microseconds
   */
  iterate<Cursor>(
    name: StepName<Step>,
    first: Cursor,
    page: (em: Em, cursor: FromJson<Cursor>) => Promise<Cursor | null | undefined>,
  ): Promise<FromJson<Cursor>>;
  /** Suspends the job for a duration, or until a time. The first call fixes the deadline. */
  sleep(name: StepName<Step>, until: Duration | Instant): Promise<void>;
  /**
   * Suspends the job until `jobs.signal()` sends it this signal. A signal that was sent earlier is returned at once.
   * To wait for a name more than once, list it in `repeatedSignals`: each call then takes the next value.
   *
   * @returns the value, as the signal's schema outputs it; null if the timeout has passed
   * @throws StepError if an earlier wait for this name has timed out with `isLast`
   */
  waitForSignal<Name extends StepName<keyof Signals & string>>(
    name: Name,
    options: (WaitOptions | { readonly timeout: Instant }) & {
      /**
       * If this wait times out, later senders of a repeated signal get `timed_out`. So a loop that ends at that timeout
       * has read every value that got `sent`. It has no effect if the wait returns a value, or on a signal that isn't
       * repeated, which always refuses senders after its timeout. A loop that exceeds the limit of steps fails instead.
       *
       * After that timeout, senders get `timed_out` until you `redo` the round that has timed out.
       *
       * @default false
       */
      readonly isLast?: boolean | undefined;
    },
  ): Promise<{ readonly value: SchemaOutput<SignalSchema<Signals, Name>> } | null>;
  /**
   * Enqueues jobs as members of a batch, in the transaction of a `transactionalStep` or a page. Call it any number of
   * times before `waitForBatch`. A batch has at most 100,000 members.
   *
   * A member must be able to start before its owner has finished. If it has the owner as a parent, has its ordered key,
   * or is a duplicate of it, the step rolls back, and the job fails at once with a `StepError`. If the member waits for
   * the owner through other parents, or waits for an owner of the owner, only `batch_member_blocked` is logged.
   *
   * @returns the ids of the jobs, in the same order
   * @throws StepError outside the transaction of a step, or after the wait for this batch has begun
   * @throws InvalidSubmissionError for a job of another scope, with `keep: 'nothing'`, or that `dedupe` may merge
   */
  stageBatch(em: Em, name: StepName<Step>, submissions: readonly Submission[]): Promise<string[]>;
  /**
   * Suspends the job until all members of the batch have succeeded, failed or been cancelled. It doesn't throw if
   * members fail, or at the timeout: then `pending` is greater than 0.
   *
   * @throws StepError, which fails the job, unless a step has called `stageBatch()` for it, if only with an empty array
   */
  waitForBatch(name: StepName<Step>, options: WaitOptions | { readonly timeout: Instant }): Promise<BatchCounts>;
}

/**
 * `parallel` isn't a member of `StepMethods`, because applications implement that interface in their tests. This is an
 * alias, because an application's declarations can't name an interface that the package doesn't export.
 */
export type WorkflowMethods<
  Em,
  Step extends string = string,
  Signals extends SignalOptions = SignalOptions,
> = StepMethods<Em, Step, Signals> & {
  /**
   * Runs the branches at the same time, and returns their values when all have ended. A branch is a function that calls
   * any number of steps. Unlike `Promise.all()`, it doesn't reject while a branch is running, so no step can follow its
   * own compensation.
   *
   * @throws the error of the first failed branch in the array; a `StepFailedError` only if there is no other error
   * @throws StepError inside a step, or if a branch waits or calls `transactional`
   */
  parallel<Branches extends ReadonlyArray<() => unknown> | []>(
    branches: Branches,
  ): Promise<{ -readonly [K in keyof Branches]: Branches[K] extends () => infer T ? Awaited<T> : never }>;
};

/** Gives a `job.step()` or `job.transactionalStep()` attempts of its own, and makes its final failure catchable. */
export interface StepOptions {
  /** How often the step runs at most, from 1 to 1,000. Its failures use none of the job's attempts. */
  readonly maxAttempts: number;
  /** The backoff between them. @default that of the job */
  readonly retry?: Pick<RetryPolicy, 'base' | 'factor' | 'cap' | 'jitter'>;
}

/** The options of `job.waitForSignal()` and `job.waitForBatch()`. */
export interface WaitOptions {
  /** How long to wait at most, counted from the first call. */
  readonly timeout: Duration;
}

/**
 * The step methods of a definition's jobs. `Pick` fixes the member names, so that code which is generic in `D` can
 * extend `JobOf<D>` and map over it.
 */
export type StepMethodsOf<D, Em> = Pick<StepMembers<D, Em>, keyof WorkflowMethods<Em>>;

/**
 * Without steps, or if `D` is `any`, the members are optional and `unknown`: they can't be called, and a subtype may
 * use their names. An index, for the same reason as `Returned`.
 */
type StepMembers<D, Em> = {
  steps: D extends WithSteps<infer Step, infer Signals> ? WorkflowMethods<Em, Step, Signals> : never;
  none: Partial<Record<keyof WorkflowMethods<Em>, unknown>>;
}[D extends WithSteps ? (0 extends 1 & D ? 'none' : 'steps') : 'none'];
