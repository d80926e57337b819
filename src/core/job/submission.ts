import { v7 as uuidV7 } from 'uuid';
import type { Instant } from '../input/instant.ts';
import { storableBaggage } from '../basics/baggage.ts';
import { delayInMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError, InvalidSubmissionError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import { checkKnown } from '../basics/known-options.ts';
import type { Logger } from '../basics/logger.ts';
import type { Micros, SettableClock } from '../basics/clock.ts';
import { runDetached } from '../loops/async-context.ts';
import {
  checkedDedupe,
  refuseMergeableParents,
  type Dedupe,
  type DedupeOptions,
  type DefinedDedupe,
} from './dedupe.ts';
import {
  asSubmission,
  checkedId,
  checkedInstant,
  checkedMaxAttempts,
  checkedMetadata,
  checkedName,
  checkedOnInterrupt,
  checkedParents,
  checkedPayload,
  checkedPriority,
  checkedTimeout,
  keepOf,
  keepOverridden,
  type Keep,
} from './option-checks.ts';
import { scopeOf } from './job-scope.ts';
import type { KeysOf, LimitKeys } from './limit.ts';
import { resolveRetryPolicy, type ResolvedRetryPolicy, type RetryPolicy } from './retry-policy.ts';
import type { StageResult } from './snapshot.ts';
import type { OnInterrupt } from './states.ts';
import { definedOptions, keyFields, type DefinedOption, type StoredOptions } from './stored-options.ts';
import { checkedSubject, type SubjectOf } from './subject.ts';
import { traceContextOf, type TraceContext } from './trace-context.ts';

/** The options of a submission. Omitted options come from the definition. */
export interface SubmissionOptions {
  /**
   * Separates jobs, for example by tenant: the same id in two scopes is two jobs. Compared byte for byte.
   * `undefined` throws. A tenant's handler must set it beside `id` or `dedupe`.
   * @default while a handler runs, its job's scope; otherwise ''
   */
  readonly scope?: string;
  /** @default the definition's, or 'default' */
  readonly queue?: string;
  /** Jobs with a higher priority start first; a 32-bit integer. @default the definition's, or 0 */
  readonly priority?: number;
  /** The maximum number of attempts, including the first. @default the definition's, or 10 */
  readonly maxAttempts?: number;
  /** @default the definition's; `false` never retries */
  readonly retry?: RetryPolicy | false;
  /** How long one attempt may run before its signal is aborted. @default the definition's, or no limit */
  readonly timeout?: Duration;
  /** `'hold'` requires that the definition has this option too. @default the definition's */
  readonly onInterrupt?: OnInterrupt;
  /** What is kept of the job after it succeeds. @default the definition's; with an `id`, at least the job */
  readonly keep?: Keep;
  /** Deduplicates or debounces the jobs of this definition and scope that have the same key. */
  readonly dedupe?: DedupeOptions;
  /**
   * What the job is about, such as `order:42`: 1 to 255 characters, or null for none. Not part of the identity.
   * @default what the definition's `subject` returns
   */
  readonly subject?: string | null;
  /**
   * Strings for operators and the handler, at most 64 KiB as JSON. Not part of the identity (the fields that must be
   * equal when the same id is submitted again).
   */
  readonly metadata?: Readonly<Record<string, string>>;
  /**
   * The job's dependencies: at most 100 jobs of the same scope, from the same call or already stored. The job starts
   * when all have succeeded, and is cancelled if one fails permanently, is cancelled or is deleted. Not part of the
   * identity.
   */
  readonly after?: ReadonlyArray<JobKey>;
  /**
   * The W3C trace context of the request, passed to the handler as `job.trace`. Not part of the identity. An invalid
   * one is dropped.
   * Retries and repeated submissions keep the first one, with its baggage. A dependent job doesn't inherit its parents'.
   * @default what the `trace` option of `Jobs` returns
   */
  readonly trace?: TraceContext | null;
}

/**
 * The id and start time of a job. `id` can't be combined with `delay`: a repeated request would get a later start time,
 * and so conflict with the stored job. Use `notBefore` instead.
 */
export type Identity =
  | {
      /** 1 to 128 printable ASCII characters without spaces, unique within the scope. @default a UUIDv7 */
      readonly id?: string;
      /** The earliest start time. Part of the identity. @default null: immediately */
      readonly notBefore?: Instant | null;
      readonly delay?: never;
    }
  | {
      readonly id?: never;
      readonly notBefore?: null;
      /** The job doesn't start before this much time has passed. Negative means now. @default 0 */
      readonly delay?: Duration;
    };

/**
 * A request for one job, created by a definition's `create`. It is frozen, and its payload is already serialized.
 * Submitting the same object again is idempotent while the job is stored.
 */
export interface Submission<Name extends string = string> extends JobKey, StoredOptions, LimitKeys {
  readonly name: Name;
  readonly version: string;
  /** The JSON string, exactly as it is stored and compared. */
  readonly payload: string;
  readonly notBefore: Date | null;
  /** What is kept of the job after it succeeds. Absent means `'everything'`. */
  readonly keep?: Keep;
  /** The timeout in milliseconds; null unless the submission overrides its definition. */
  readonly timeoutMs: number | null;
  /** Null unless the submission overrides the retry policy of its definition. */
  readonly retryPolicy: ResolvedRetryPolicy | false | null;
  readonly lifetimeMs: number | null;
  /** Null unless it copies a job that a release before 2.0 has stored with a unique key. */
  readonly uniqueKey: string | null;
  /** Absent unless the submission has the `dedupe` option. */
  readonly dedupe?: Dedupe;
  /** Absent unless the job has a subject. */
  readonly subject?: string;
  readonly metadata: Readonly<Record<string, string>> | null;
  /** The ids of its parents, without duplicates. They are in the same scope. */
  readonly after: readonly string[];
  readonly trace: TraceContext | null;
}

/** The defaults that a definition applies to its submissions. */
export interface SubmissionDefaults<Name extends string = string> extends StoredOptions, DefinedDedupe {
  readonly name: Name;
  readonly version: string;
  readonly keep: Keep;
  readonly holdsByDefault?: boolean;
  readonly hasSteps?: boolean;
  readonly subjectOf?: SubjectOf | undefined;
  readonly limitKeysOf?: KeysOf;
  readonly retryPolicy: ResolvedRetryPolicy | false;
}

/** The value of a submission's brand: what a schedule must know beyond its fields. */
interface Origin {
  readonly defaults: SubmissionDefaults;
  readonly passed: ReadonlyArray<DefinedOption | 'scope'>;
  /** Why a submission without a scope has no limit key. Only a schedule, which names its scope later, accepts it. */
  readonly keyError: Error | undefined;
}

const passable = [...definedOptions, 'scope'] as const;
const brand = Symbol.for('mikro-orm-jobs.submission');
/** As an option, it marks an `id` that is derived from a generated one, so that no read looks for it before the insert. */
export const generatedId = Symbol.for('mikro-orm-jobs.submission.madeId');
/** The option of a schedule that has stored limit keys, whose function may throw outside its caller's context. */
export const hasStoredKeys = Symbol.for('mikro-orm-jobs.submission.hasStoredKeys');
const delayMs = Symbol.for('mikro-orm-jobs.submission.delayMs');
const notBeforeMs = Symbol.for('mikro-orm-jobs.submission.notBeforeMs');
/**
 * Returns a new Date on each read, because even a frozen Date is mutable. All submissions share this getter: with one
 * each, V8 would give every submission its own hidden class, which makes property access slow.
 */
const notBeforeOnRead = {
  enumerable: true,
  get(this: { readonly [notBeforeMs]?: number }): Date | null {
    return this[notBeforeMs] === undefined ? null : new Date(this[notBeforeMs]);
  },
};
const nothing: readonly never[] = Object.freeze([]);
const knownOptions: ReadonlyArray<keyof SubmissionOptions | keyof Identity> = [
  'id', 'scope', 'queue', 'priority', 'maxAttempts', 'retry', 'timeout', 'onInterrupt', 'keep', 'dedupe', 'subject', 'metadata', 'after', 'trace', 'notBefore', 'delay',
]; // prettier-ignore

/** @throws InvalidSubmissionError naming the field and the rule, before any SQL */
export function createSubmission<Name extends string>(
  defaults: SubmissionDefaults<Name>,
  payload: string,
  given: (SubmissionOptions & Identity) | undefined,
  now: Micros,
  keysOf?: KeysOf,
): Submission<Name> {
  const options = given === undefined ? {} : checkedOptions(given);
  const { queue = defaults.queue, priority = defaults.priority } = options;
  const { maxAttempts = defaults.maxAttempts, onInterrupt = defaults.onInterrupt } = options;
  const { id, retry, timeout, metadata, after, trace } = options;
  const retryPolicy = retry === undefined ? null : asSubmission('retry', () => resolveRetryPolicy(retry));
  const effectiveRetry = retryPolicy ?? defaults.retryPolicy;
  const notBefore = notBeforeOf(options, now);

  const scope = scopeOf(options, id === undefined ? options.dedupe && 'dedupe' : 'id');
  const key = { scope, id: id === undefined ? uuidV7() : checkedId(id) };
  const submission: Omit<Submission<Name>, 'notBefore'> = {
    scope: key.scope,
    id: key.id,
    name: defaults.name,
    version: defaults.version,
    payload: checkedPayload(payload),
    queue: checkedName('queue', queue),
    priority: checkedPriority(priority),
    maxAttempts: checkedMaxAttempts(maxAttempts),
    onInterrupt: checkedOnInterrupt(onInterrupt),
    keep: keepOf(options.keep, defaults, id),
    timeoutMs: timeout === undefined ? null : checkedTimeout(timeout),
    retryPolicy,
    lifetimeMs: effectiveRetry === false ? null : effectiveRetry.lifetimeMs,
    uniqueKey: null,
    metadata: metadata === undefined ? null : checkedMetadata(metadata),
    after: after === undefined ? nothing : checkedParents(key, after),
    trace: trace === undefined ? null : traceContextOf(trace),
  };

  // The row couldn't tell this from the default, under which a job may run again.
  if (options.onInterrupt === 'hold' && defaults.holdsByDefault && submission.maxAttempts > 1) {
    throw new InvalidSubmissionError(
      'onInterrupt',
      "be set on the definition too, to either value, before a job can have 'hold'",
    );
  }
  if (after !== undefined) {
    refuseMergeableParents(after);
  }
  if (options.dedupe !== undefined) {
    const dedupe = checkedDedupe(options.dedupe, submission, id !== undefined, defaults);
    Object.assign(submission, { dedupe });
  }
  const passed = given === undefined ? nothing : passable.filter(option => options[option] !== undefined);
  let keyError;
  try {
    Object.assign(submission, keysOf?.(submission));
  } catch (error) {
    const mayGetScope = scope === '' && !('scope' in options) && hasKeysInAScope(submission, defaults);
    if (!mayGetScope && !(hasStoredKeys in options)) throw error;
    keyError = error as Error;
  }
  const subject = options.subject === undefined ? defaults.subjectOf?.(payload) : checkedSubject(options.subject);
  if (typeof subject === 'string') {
    Object.assign(submission, { subject });
  }
  Object.defineProperty(submission, 'notBefore', notBeforeOnRead);
  Object.defineProperty(submission, brand, { value: { defaults, passed, keyError } satisfies Origin });
  if (notBefore !== null) {
    Object.defineProperty(submission, notBeforeMs, { value: notBefore });
  }
  if (options.delay !== undefined) {
    Object.defineProperty(submission, delayMs, { value: delayMsOf(options) });
  }
  if (id === undefined || Reflect.get(options, generatedId) === true) {
    Object.defineProperty(submission, generatedId, { value: true });
  } else if (options.keep === undefined && submission.keep !== defaults.keep) {
    Object.defineProperty(submission, keepOverridden, { value: true });
  }

  return Object.freeze(submission) as Submission<Name>;
}

function hasKeysInAScope(submission: Omit<Submission, 'notBefore'>, { limitKeysOf }: SubmissionDefaults): boolean {
  return unlessThrown(() => limitKeysOf?.({ ...submission, scope: 'tenant' })) !== undefined;
}

function unlessThrown<T>(compute: () => T): T | undefined {
  try {
    return compute();
  } catch {
    return undefined;
  }
}

/**
 * The fields of a submission as a schedule in `scope` stores them: with that scope, unless its caller named one.
 * The default scope isn't given, because a tenant's handler may have forgotten to name the schedule's. A key or subject
 * that comes out differently outside the caller's async context counts as passed.
 *
 * @throws InvalidSubmissionError
 */
export function inScope(value: unknown, scope: string): Submission & { readonly passed: readonly DefinedOption[] } {
  const { defaults, passed, keyError } = originOf(value);
  const submission = value as Submission;
  // A definition from a package with its own copy of 1.6 doesn't say what was passed.
  if (passed === undefined) {
    return { ...submission, passed: [...definedOptions, ...keyFields.filter(key => submission[key] !== undefined)] };
  }

  const template = {
    ...submission,
    ...(!passed.includes('scope') && scope !== '' && { scope }),
    // An `id` would keep the job, but a schedule ignores it.
    ...(!passed.includes('keep') && { keep: defaults.keep }),
  };

  // The upsert may run outside the context of `create()`, whose keys then stay.
  const here = unlessThrown(() => defaults.limitKeysOf?.(submission));
  const isRepeatable = keyError !== undefined || keyFields.every(field => here?.[field] === submission[field]);
  const keyed = { ...template, ...(isRepeatable && defaults.limitKeysOf?.(template)) };
  const detached = runDetached(() => ({
    ...unlessThrown(() => defaults.limitKeysOf?.(template)),
    subject: defaults.subjectOf ? unlessThrown(() => defaults.subjectOf!(template.payload)) : null,
  }));
  const ambient = ([...keyFields, 'subject'] as const).filter(field => {
    return detached[field] !== (field === 'subject' ? (keyed.subject ?? null) : keyed[field]);
  });

  return { ...keyed, passed: [...new Set([...passed, ...ambient])].filter(option => option !== 'scope') };
}

/** Returns the submission with its `delay`, if it has one, counted from `now`. */
export function delayedFrom(submission: Submission, now: Micros): Submission {
  const delay = (submission as unknown as Record<symbol, number | undefined>)[delayMs];
  if (delay === undefined) {
    return submission;
  }

  const instant = { value: notBeforeMsOf(new Date(now / 1000 + delay)) };
  return Object.freeze(
    Object.defineProperties({}, { ...Object.getOwnPropertyDescriptors(submission), [notBeforeMs]: instant }),
  ) as Submission;
}

/** Whether the submission's id was generated, so that no other submission has it. */
export function hasGeneratedId(submission: Submission): boolean {
  return (submission as unknown as Record<symbol, unknown>)[generatedId] === true;
}

/** Returns a copy of the submission with another value in one field. */
export function withField<Field extends keyof Submission>(
  submission: Submission,
  field: Field,
  value: Submission[Field],
): Submission {
  const properties = Object.getOwnPropertyDescriptors(submission);
  return Object.freeze(
    Object.create(Object.prototype, { ...properties, [field]: { value, enumerable: true } }) as Submission,
  );
}

/** @throws InvalidSubmissionError unless the value was created by a job definition */
export function checkedSubmission(value: unknown): Submission {
  const { keyError } = originOf(value);
  if (keyError !== undefined) throw keyError;

  return value as Submission;
}

function originOf(value: unknown): Origin {
  if (typeof value !== 'object' || value === null || !Object.hasOwn(value, brand)) {
    const advice = ['id', 'name', 'content'].every(field => Object.hasOwn(Object(value) as object, field))
      ? 'Pass a message to `outbox.add()` or `outbox.addAndFlush()`.'
      : 'Pass `definition.create(payload)`.';
    throw new InvalidSubmissionError('submission', 'be created by `definition.create()` or `createFromJson()`', {
      message: `Invalid submission: the value was not created by a job definition. ${advice}`,
    });
  }

  return Reflect.get(value, brand) as Origin;
}

function checkedOptions(options: SubmissionOptions & Identity): SubmissionOptions & Identity {
  asSubmission('options', () => checkKnown(options, knownOptions));
  if (options.id !== undefined && options.delay !== undefined) {
    const message =
      "`delay` can't be combined with `id`. Use `dedupe: { key }` to deduplicate, or a fixed `notBefore`.";
    throw new InvalidSubmissionError('delay', 'be omitted when `id` is set', { message });
  }
  if (options.notBefore != null && options.delay !== undefined) {
    throw new InvalidSubmissionError('delay', 'be omitted when `notBefore` is set');
  }

  return options;
}

/** Returns the earliest start time in epoch ms; null for immediately. */
function notBeforeOf(options: SubmissionOptions & Identity, now: Micros): number | null {
  const { notBefore } = options;
  const delay = delayMsOf(options);
  if (delay !== null) {
    return notBeforeMsOf(new Date(now / 1000 + delay));
  }

  return notBefore === undefined || notBefore === null ? null : notBeforeMsOf(notBefore);
}

function delayMsOf({ delay }: Identity): number | null {
  return delay === undefined ? null : asSubmission('delay', () => delayInMs(delay, 'delay'));
}

function notBeforeMsOf(instant: Instant): number {
  return asSubmission('notBefore', () => checkedInstant('notBefore', instant)) / 1000;
}

/** Returns the current trace context, for example OpenTelemetry's active one; undefined if there is none. */
export type TraceHook = () => TraceContext | undefined;

interface MessageTrace {
  readonly traceParent?: string | null;
  readonly traceState?: string | null;
  readonly baggage?: string | null;
}

interface HasBaggage {
  baggage?(): string | undefined;
}

/**
 * Adds the current trace context, which a `TraceHook` returns, to submissions. If the hook throws, the job is enqueued
 * without a context, and the first such error is logged.
 */
export class Tracing {
  readonly #hook: TraceHook | undefined;
  readonly #logger: Logger;
  readonly #telemetry: HasBaggage | undefined;
  #hasFailed = false;
  #hasTruncated = false;

  /** @throws InvalidOptionError */
  constructor(hook: TraceHook | undefined, logger: Logger, telemetry?: HasBaggage) {
    if (hook !== undefined && typeof hook !== 'function') {
      throw new InvalidOptionError('trace', 'be a function that returns a trace context', hook);
    }

    this.#hook = hook;
    this.#logger = logger;
    this.#telemetry = telemetry;
  }

  /** Adds the current trace context to the submissions that have none of their own. */
  applied(submissions: readonly Submission[]): readonly Submission[] {
    const isWanted = this.#hook !== undefined && submissions.some(submission => submission.trace === null);
    const trace = isWanted ? this.#current().trace : null;

    return trace === null
      ? submissions
      : submissions.map(submission => (submission.trace === null ? withField(submission, 'trace', trace) : submission));
  }

  /** Like `applied`, for the options of an outgoing message, which carries baggage even outside a trace. */
  appliedTo<O extends MessageTrace>(options?: O): O | undefined {
    if (options?.traceParent !== undefined) {
      return options;
    }

    const { trace, baggage: current } = this.#current();
    const baggage = options?.baggage === undefined ? current : options.baggage;
    return trace === null && current === null ? options : { ...(options as O), ...trace, baggage };
  }

  #current(): { readonly trace: TraceContext | null; readonly baggage: string | null } {
    try {
      const given = this.#hook?.();
      const trace = traceContextOf(given);
      const baggage = this.#storable(given?.baggage ?? this.#telemetry?.baggage?.(), trace?.traceState ?? null);
      return { trace: trace === null || baggage === null ? trace : Object.freeze({ ...trace, baggage }), baggage };
    } catch (error) {
      if (!this.#hasFailed) {
        this.#hasFailed = true;
        this.#logger.error(
          { event: 'trace_failed', error },
          'the `trace` option threw; jobs are added without a trace context',
        );
      }
      return { trace: null, baggage: null };
    }
  }

  #storable(header: string | undefined, traceState: string | null): string | null {
    const baggage = storableBaggage(header, traceState);
    if (!this.#hasTruncated && header && header.split(',').length > (baggage?.split(',').length ?? 0)) {
      this.#hasTruncated = true;
      this.#logger.warn(
        { event: 'baggage_truncated' },
        'baggage entries were dropped: they are invalid, or exceed 497 characters together with `tracestate`',
      );
    }

    return baggage;
  }
}

/**
 * Returns the function that validates submissions before they are stored. A definition's `create()` computes a `delay`
 * from the wall clock; while a test has frozen the clock, it is recomputed from the frozen time. The result is cached,
 * so that resubmitting the same submission gives the same `notBefore`, and doesn't conflict with the stored job.
 */
export function acceptedBy(clock: SettableClock, logger: Logger): (value: unknown) => Submission {
  const delayed = new WeakMap<Submission, Submission>();
  const warnedNames = new Set<string>();

  return value => {
    const submission = checkedSubmission(value);
    if (keepOverridden in submission && !warnedNames.has(submission.name)) {
      warnedNames.add(submission.name);
      warnOfKeep(logger, submission);
    }
    if (clock.isStopped && !delayed.has(submission)) {
      delayed.set(submission, delayedFrom(submission, clock.now()));
    }

    return delayed.get(submission) ?? submission;
  };
}

/** BullMQ's `jobId` with `removeOnComplete` can be reused once the job has finished, and `id` can't. */
function warnOfKeep(logger: Logger, { name, scope, id }: Submission): void {
  logger.warn(
    { event: 'keep_overridden', name, scope, id },
    `${name} has \`keep: 'nothing'\`, but a job with an \`id\` is kept, so that id won't run again until its retention ends. ` +
      "For a reusable key, use `dedupe: { key }`. If the job must run only once, pass `keep: 'job'` with the `id`.",
  );
}

/** A call of this many jobs with small payloads fits into a heap of 256 MB. */
const maxSubmissions = 100_000;

/**
 * Stores one submission or an array of them, and returns one result or an array to match.
 * @param args the arguments of `stage()` or `submit()`
 */
export async function oneOrSeveral(
  [given, ...others]: readonly unknown[],
  accepted: (value: unknown) => Submission,
  store: (submissions: readonly Submission[]) => Promise<StageResult[]>,
): Promise<StageResult | StageResult[]> {
  refuseOthers(others);
  const isList = Array.isArray(given);
  if (isList && given.length > maxSubmissions) {
    throw new InvalidSubmissionError('submissions', 'be at most 100,000 in one call: split them into several calls');
  }
  const submissions = (isList ? (given as readonly unknown[]) : [given]).map(accepted);
  const results = await store(submissions);

  return isList ? results : results[0]!;
}

/**
 * Validates the arguments of `stageAndFlush()` as far as is possible before the flush.
 *
 * @param check gets the submissions that were created before the flush
 * @returns a function that gives the argument for `stage()`
 * @throws InvalidSubmissionError
 */
export function deferredSubmissions(
  [given, ...others]: readonly unknown[],
  check?: (submissions: readonly Submission[]) => void,
): () => unknown {
  refuseOthers(others);
  if (typeof given !== 'function') {
    const checked = Array.isArray(given)
      ? Array.from(given, each => checkedSubmission(each))
      : checkedSubmission(given);
    check?.([checked].flat());
    return () => checked;
  }

  return synchronous(given as () => unknown, asynchronousError);
}

/** Wraps a function that runs during a flush. Throws at once if it is `async`, and otherwise when it returns a promise. */
export function synchronous<T>(given: () => T, refusal: () => Error): () => T {
  if (given.constructor.name === 'AsyncFunction') {
    throw refusal();
  }

  return () => {
    const value = given();
    if (typeof (value as Partial<PromiseLike<unknown>> | null)?.then === 'function') {
      // Its rejection would otherwise end the process.
      void Promise.allSettled([value]);
      throw refusal();
    }

    return value;
  };
}

function asynchronousError(): InvalidSubmissionError {
  return new InvalidSubmissionError('submissions', 'be returned synchronously', {
    message:
      'Invalid submission: the function passed to `stageAndFlush()` must be synchronous. Await what it needs before the call.',
  });
}

/** @throws InvalidSubmissionError */
function refuseOthers(others: readonly unknown[]): void {
  if (others.length > 0) {
    const rule = 'be one submission or an array of submissions';
    throw new InvalidSubmissionError('submissions', rule, {
      message: `Invalid submission: got ${others.length + 1} arguments in place of one. Pass \`definition.create(payload)\`, or an array of them.`,
    });
  }
}
