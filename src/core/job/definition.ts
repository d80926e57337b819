import { InvalidOptionError } from '../basics/errors.ts';
import type { ResultOption } from './result.ts';
import type { ResolvedRetryPolicy } from './retry-policy.ts';
import type { Identity, Submission, SubmissionOptions } from './submission.ts';

declare const types: unique symbol;
declare const resultTypes: unique symbol;

/** A definition's `queue` option. A registered symbol, so that the ESM and CommonJS copies of this package share it. */
export const queueField = Symbol.for('mikro-orm-jobs.definition.queue');

/** A job type: its name, version and payload type, and the defaults for its submissions. */
export interface JobDefinition<Input, Output = Input, Name extends string = string> {
  /** Stored with every job, so it must not change when you rename code. */
  readonly name: Name;
  /** Each version is a separate definition with its own handler. */
  readonly version: string;
  /**
   * Creates a submission to pass to `stage` or `submit`. The payload is serialized immediately, so later changes to the
   * object have no effect.
   *
   * A payload can't have an entity, a field that the schema drops, or a value that JSON would change or empty: `NaN`, a
   * cycle, `undefined` in an array, or a `Map`, `Set`, error or other instance with hidden state and no `toJSON`. A
   * property that is `undefined` or a function is omitted. Without a schema, a bigint must be too large for a number.
   *
   * @throws InvalidSubmissionError if the payload or an option is invalid, or the payload doesn't match the schema
   */
  create(payload: Input, options?: SubmissionOptions & Identity): Submission<Name>;
  /** Like `create`, but takes a JSON string and stores it byte for byte, with any field that the schema drops. */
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

/** A definition with any payload: the constraint for code that is generic in the definition. */
// oxlint-disable-next-line typescript/no-explicit-any -- the only type that every definition is assignable to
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
  result: D extends JobDefinitionWithResult<infer _Input, infer _Output, infer R, unknown> ? R : never;
  none: Otherwise;
}[D extends { readonly result: ResultOption } ? 'result' : 'none'];
/**
 * The type that a definition's batch method returns. Only the NestJS decorators use it, but it must be declared here.
 * Otherwise they would import `Returned` and `ResultOption`, and the bundled declarations would export those from an
 * internal file. TypeScript doesn't inline an exported alias, so users' own declarations would fail with TS2742.
 */
export type ReturnedByBatch<D, Results = ReadonlyArray<Returned<D, never>>> = D extends {
  readonly result: ResultOption;
}
  ? Results | Promise<Results>
  : unknown;
/** The type of a definition's stored result, as `wait`, `get` and `job.resultOf` return it. */
export type JobResult<D> = D extends HasResult<infer O> ? O : never;

interface HasResult<Output> {
  readonly result: ResultOption;
  readonly [resultTypes]?: { readonly output: Output };
}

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
