import { systemClock } from '../basics/clock.ts';
import type { Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import type { FromJson } from '../basics/from-json.ts';
import { checkKnown } from '../basics/known-options.ts';
import { failureFields } from './failure-job.ts';
import { checkedKeep, type Keep } from './keep.ts';
import { limitsOf } from './limit-key.ts';
import type { LimitOptions } from './limit.ts';
import { asOption } from './option-checks.ts';
import { checkedJson, parsePayload, payloadText } from './payload.ts';
import type { ResultOption } from './result.ts';
import { resolveRetryPolicy, type ResolvedRetryPolicy, type RetryPolicy } from './retry-policy.ts';
import { isStandardSchema, type SchemaInput, type SchemaOutput, type StandardSchema } from './standard-schema.ts';
import type { OnInterrupt } from './states.ts';
import {
  createSubmission,
  type Identity,
  type Submission,
  type SubmissionDefaults,
  type SubmissionOptions,
} from './submission.ts';
import {
  checkedMaxAttempts,
  checkedName,
  checkedOnInterrupt,
  checkedPriority,
  checkedTimeout,
} from './submission-checks.ts';
import { withDefaults, type ShareableOption } from './with-defaults.ts';

declare const types: unique symbol;
declare const resultTypes: unique symbol;

/** A job type: its name, version and payload type, and the defaults for its submissions. */
export interface JobDefinition<Input, Output, Name extends string = string> {
  /** Stored with every job, so it must not change when you rename code. */
  readonly name: Name;
  /** Each version is a separate definition with its own handler. */
  readonly version: string;
  /**
   * Creates a submission to pass to `stage` or `submit`. The payload is serialized immediately, so later changes to the
   * object have no effect.
   *
   * @throws InvalidSubmissionError if the payload or an option is invalid, or the payload doesn't match the schema
   */
  create(payload: Input, options?: SubmissionOptions & Identity): Submission<Name>;
  /** Like `create`, but takes a JSON string and stores it byte for byte, which preserves numbers beyond 2^53. */
  createFromJson(json: string, options?: SubmissionOptions & Identity): Submission<Name>;
  /**
   * Parses and validates a stored payload, as the handler receives it.
   *
   * @throws PayloadInvalidError if it doesn't match the schema
   */
  parse(json: string): Output;
  /** The timeout of one attempt in milliseconds, or null for no limit. */
  readonly timeoutMs: number | null;
  /** The retry policy, or `false` if the job is never retried. */
  readonly retryPolicy: ResolvedRetryPolicy | false;
  /** Carries the payload types; absent at run time. */
  readonly [types]?: { readonly input: Input; readonly output: Output };
}

/** A job type whose handler returns a `Returned`, which is stored as JSON and read as a `Result`. */
export interface JobDefinitionWithResult<
  Input,
  Output,
  Returned,
  Result,
  Name extends string = string,
> extends JobDefinition<Input, Output, Name> {
  /** The `result` option. */
  readonly result: ResultOption;
  /** Carries the result types; absent at run time. */
  readonly [resultTypes]?: { readonly input: Returned; readonly output: Result };
}

// eslint-disable-next-line @typescript-eslint/no-explicit-any -- the only type that every definition is assignable to
export type AnyDefinition = JobDefinition<any, any>;
/** The payload type that a definition's `create` accepts. */
export type PayloadInput<D> = D extends { readonly [types]?: { readonly input: infer I } } ? I : never;
/** The payload type that a definition's handler receives. */
export type Payload<D> = D extends { readonly [types]?: { readonly output: infer O } } ? O : never;

export type AnyResultDefinition = AnyDefinition & { readonly result: ResultOption };
/**
 * The type that a definition's handler returns; `Otherwise` without the `result` option. An index, because nothing is
 * assignable to a conditional type in code that is generic in `D`.
 */
export type Returned<D, Otherwise> = {
  result: D extends HasResult<infer I, unknown> ? I : never;
  none: Otherwise;
}[D extends { readonly result: ResultOption } ? 'result' : 'none'];
/** The type of a definition's stored result, as `wait`, `get` and `job.resultOf` return it. */
export type JobResult<D> = D extends HasResult<unknown, infer O> ? O : never;

interface HasResult<Input, Output> {
  readonly result: ResultOption;
  readonly [resultTypes]?: { readonly input: Input; readonly output: Output };
}

/** The options of `defineJob`. */
export interface DefinitionOptions<Name extends string, Input = never, Output = unknown> {
  /** 1 to 255 characters, for example `'invoice.send'`. Stored with every job, so keep it when you rename code. */
  readonly name: Name;
  /** Stored with every job. Each version has its own handler. @default '1' */
  readonly version?: string;
  /** The queue of its jobs; 1 to 255 characters. @default 'default' */
  readonly queue?: string;
  /** Jobs with a higher priority start first; a 32-bit integer. @default 0 */
  readonly priority?: number;
  /** The maximum number of attempts, including the first; 1 to 1,000,000. @default 10 */
  readonly maxAttempts?: number;
  /**
   * The backoff between attempts.
   * @default exponential: 2 s, factor 2, at most 10 min, jitter 0.2; `false` never retries
   */
  readonly retry?: RetryPolicy | false;
  /** How long one attempt may run before its signal is aborted and it fails with reason `timeout`. @default no limit */
  readonly timeout?: Duration;
  /**
   * What happens when a crash or a shutdown interrupts an attempt. `'hold'`: the job becomes `interrupted` and waits
   * for an operator. `'requeue'`: it runs again, which suits idempotent handlers.
   * @default 'hold'
   */
  readonly onInterrupt?: OnInterrupt;
  /**
   * What is kept of a job that succeeds on its first attempt without a result: `'everything'`, `'job'` (no attempt row)
   * or `'nothing'`. A job with an explicit `id` is kept unless its own submission says `'nothing'`, because a deleted
   * job no longer deduplicates that id.
   * @default 'everything'
   */
  readonly keep?: Keep;
  /**
   * A job to enqueue when this one becomes `failed` or `interrupted`, in the same commit and with the same payload. Its
   * handler finds the cause in `job.failure`. It can't have an `onFailure` itself.
   * @default none
   */
  readonly onFailure?: AnyDefinition & { readonly create: (payload: Input) => unknown };
  /**
   * Concurrency, rate and order for each key, such as a customer, across all processes.
   * @default none
   */
  readonly limit?: LimitOptions<Output>;
}

/**
 * Defines a job with a schema and a result. The `result` schema validates what the handler returns, which is stored
 * with the job's success; `true` accepts any JSON.
 *
 * @throws InvalidOptionError for an invalid or unknown option
 */
export function defineJob<const Name extends string, S extends StandardSchema, R extends ResultOption>(
  options: DefinitionOptions<Name, SchemaInput<S>, SchemaOutput<S>> & { readonly schema: S; readonly result: R },
): JobDefinitionWithResult<SchemaInput<S>, SchemaOutput<S>, SchemaInput<R>, SchemaOutput<R>, Name>;
/**
 * Defines a job with a schema. The payload types are inferred from the schema, which validates payloads on submission
 * and again before the handler runs.
 *
 * @throws InvalidOptionError for an invalid or unknown option
 */
export function defineJob<const Name extends string, S extends StandardSchema>(
  options: DefinitionOptions<Name, SchemaInput<S>, SchemaOutput<S>> & { readonly schema: S },
): JobDefinition<SchemaInput<S>, SchemaOutput<S>, Name>;
/**
 * Defines a job without a schema, so payloads aren't validated at run time. Pass the payload type explicitly:
 * `defineJob<{ id: string }>()({ name: 'mail.send' })`.
 */
export function defineJob<P>(): {
  <const Name extends string, R extends ResultOption>(
    options: DefinitionOptions<Name, P, P> & { readonly result: R },
  ): JobDefinitionWithResult<P, P, SchemaInput<R>, SchemaOutput<R>, Name>;
  <const Name extends string>(options: DefinitionOptions<Name, P, P>): JobDefinition<P, P, Name>;
};
/**
 * Defines a job with a result and without schemas. Pass both types explicitly:
 * `defineJob<{ id: string }, { url: string }>()({ name: 'report.build', result: true })`.
 */
export function defineJob<P, R>(): <const Name extends string>(
  options: DefinitionOptions<Name, P, P> & { readonly result: true },
) => JobDefinitionWithResult<P, P, R, FromJson<R>, Name>;
export function defineJob(options?: GivenOptions & { readonly schema?: unknown }): unknown {
  if (options === undefined) {
    return (later: GivenOptions) => definitionOf(checkKnown(later, knownOptions), undefined);
  }

  const { schema } = checkKnown(options, [...knownOptions, 'schema']);
  return definitionOf(options, checkedSchema(schema));
}

type GivenOptions = DefinitionOptions<string> & { readonly result?: unknown };

/**
 * Returns a `defineJob` with other defaults, such as `{ onInterrupt: 'requeue' }`. A definition's own option replaces
 * the default as a whole.
 *
 * @throws InvalidOptionError for an invalid option, or one that definitions can't share
 */
defineJob.withDefaults = (defaults: Pick<DefinitionOptions<string>, ShareableOption>): typeof defineJob => {
  return withDefaults(defineJob as () => unknown, defaults) as typeof defineJob;
};

/** @throws InvalidOptionError unless the value was created by `defineJob` */
export function checkDefinition(definition: AnyDefinition): void {
  if (!isDefinition(definition)) {
    throw new InvalidOptionError('definition', 'be created by `defineJob`', definition);
  }
}

export function isDefinition(value: unknown): value is AnyDefinition {
  const definition = value as Partial<AnyDefinition> | null | undefined;
  try {
    // `parse` alone isn't enough: a schema has that method too.
    return typeof definition?.parse === 'function' && typeof definition.createFromJson === 'function';
  } catch {
    // A proxy may throw. The caller then rejects the argument by its name.
    return false;
  }
}

export function hasResult(definition: AnyDefinition): definition is AnyResultDefinition {
  return 'result' in definition;
}

/** @throws InvalidOptionError unless the value was created by `defineJob` with the `result` option */
export function checkedResultDefinition(definition: AnyDefinition): AnyResultDefinition {
  checkDefinition(definition);
  if (!hasResult(definition)) {
    throw new InvalidOptionError('definition', 'have the `result` option', definition.name);
  }

  return definition;
}

const knownOptions: ReadonlyArray<keyof GivenOptions> = [
  'name', 'version', 'queue', 'priority', 'maxAttempts', 'retry', 'timeout', 'onInterrupt', 'keep', 'result', 'onFailure', 'limit',
]; // prettier-ignore

function definitionOf(options: GivenOptions, schema: StandardSchema | undefined): JobDefinition<unknown, unknown> {
  const defaults = defaultsOf(options);
  const { fields, keysOf } = limitsOf(options, schema);
  const make = (text: string, given: SubmissionOptions & Identity = {}, payload?: unknown): Submission => {
    return createSubmission(defaults, text, given, systemClock.now(), submission => keysOf(submission, payload));
  };
  const lifetimeMs = defaults.retryPolicy === false ? null : defaults.retryPolicy.lifetimeMs;

  return Object.freeze({
    ...failureFields({ ...defaults, lifetimeMs }, options.onFailure),
    ...fields,
    name: defaults.name,
    version: defaults.version,
    timeoutMs: options.timeout === undefined ? null : asOption('timeout', options.timeout, checkedTimeout),
    retryPolicy: defaults.retryPolicy,
    create: (payload: unknown, given?: SubmissionOptions & Identity) => make(payloadText(payload), given, payload),
    createFromJson: (json: string, given?: SubmissionOptions & Identity) => make(checkedJson(json), given),
    parse: (json: string) => parsePayload(json, schema),
    ...(options.result !== undefined && { result: checkedResultOption(options.result) }),
  });
}

function defaultsOf(options: DefinitionOptions<string>): SubmissionDefaults {
  const { name, version = '1', queue = 'default', priority = 0, maxAttempts = 10, onInterrupt = 'hold' } = options;
  const { keep = 'everything' } = options;

  return {
    name: asOption('name', name, value => checkedName('name', value)),
    version: asOption('version', version, value => checkedName('version', value, 64)),
    queue: asOption('queue', queue, value => checkedName('queue', value)),
    priority: asOption('priority', priority, checkedPriority),
    maxAttempts: asOption('maxAttempts', maxAttempts, checkedMaxAttempts),
    onInterrupt: asOption('onInterrupt', onInterrupt, checkedOnInterrupt),
    keep: asOption('keep', keep, checkedKeep),
    retryPolicy: resolveRetryPolicy(options.retry),
  };
}

function checkedSchema(schema: unknown): StandardSchema {
  if (!isStandardSchema(schema)) {
    throw new InvalidOptionError(
      'schema',
      'implement Standard Schema (zod, valibot, arktype…); without one write `defineJob<T>()({ … })`',
      schema,
    );
  }

  return schema;
}

function checkedResultOption(result: unknown): ResultOption {
  if (result !== true && !isStandardSchema(result)) {
    throw new InvalidOptionError('result', 'be `true` or a Standard Schema (zod, valibot, arktype…)', result);
  }

  return result;
}
