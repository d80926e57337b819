import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError, InvalidSubmissionError } from '../basics/errors.ts';
import { checkKnown } from '../basics/known-options.ts';
import { cutToBytes, isStorable, sha256 } from '../basics/text.ts';
import { formatRate, maxConcurrency, maxPeriodMs, maxStarts, parseRate } from '../input/parse-limit.ts';
import { isMergeable } from './dedupe.ts';
import { asOption, checkedInteger, checkedName, type Keep } from './option-checks.ts';
import { checkAgainstSchema } from './payload.ts';
import type { StandardSchema } from './standard-schema.ts';

/** The `limit` option of `defineJob`. The limits hold for each key, across all processes. */
export interface LimitOptions<Payload = never> {
  /**
   * Returns the job's key, 1 to 128 characters, or null for a job without limits. Keys are shared by all scopes and
   * definitions, and take turns: for a key per tenant, include the `scope`. A job keeps the key that it got at `create`.
   * Executors call the function again for a schedule, unless it read the async context of the upsert, and with `ordered`,
   * to warn of a changed key.
   * @default the definition's name, or the first name in its `from`
   */
  readonly key?: (payload: Payload, job: { readonly scope: string }) => string | null;
  /** The maximum number of running jobs of a key. @default no limit */
  readonly concurrency?: number;
  /** The maximum number of starts of a key in any period, retries included. @default no limit */
  readonly rate?: RateLimit;
  /**
   * Runs the jobs of a key one at a time, in the order in which they were enqueued. A job that fails is `interrupted`, and
   * holds its key, unless it has expired or its handler threw a `PermanentError`.
   * @default false
   */
  readonly ordered?: boolean;
}

/** At most `max` starts in any period of length `per`, which is at most a day. */
export interface RateLimit {
  readonly max: number;
  readonly per: Duration;
}

/** The limits of a key. Null means no limit. */
export interface Limit {
  readonly concurrency: number | null;
  readonly rate: { readonly max: number; readonly perMs: number } | null;
  /** @internal Set in the claims of an executor with steps, in which a suspended workflow keeps its ordered key. */
  readonly readsSteps?: boolean;
  readonly ordered: boolean;
}

/** What an operator has set for a key. Null leaves that limit to the definition. */
export interface LimitOverride extends Pick<Limit, 'concurrency' | 'rate'> {
  readonly isPaused: boolean;
}

/**
 * The stored key of a job whose `key` function returned null. It puts the job into the index by key, so that a claim
 * finds it without reading the jobs that wait for full keys.
 */
export const unlimitedKey = '';

/** Whether a stored key is one that limits apply to. */
export function isRealKey(key: unknown): key is string {
  return typeof key === 'string' && key !== unlimitedKey;
}

/** The limits that apply to a key. An operator's values win, except that an ordered key runs one job at a time. */
export function effectiveLimit(defined: Limit, override: LimitOverride | null): Limit {
  return {
    concurrency: defined.ordered ? 1 : (override?.concurrency ?? defined.concurrency),
    rate: override?.rate ?? defined.rate,
    ordered: defined.ordered,
  };
}

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
const limitField = Symbol.for('mikro-orm-jobs.definition.limit');

/** The limits of a definition; undefined if it has no `limit` option. */
export function limitOf(definition: object): Limit | undefined {
  return (definition as { readonly [limitField]?: Limit })[limitField];
}

/** Whether a job of this definition takes part in the order of a key. */
export function hasOrderedKey(definition: object, { limitKey }: LimitKeys): boolean {
  return isRealKey(limitKey) && limitOf(definition)?.ordered === true;
}

const oneKeyField = Symbol.for('mikro-orm-jobs.definition.hasOneLimitKey');

/** Whether a definition has `limit` without `key`, so that all its jobs count together. */
export function hasOneLimitKey(definition: object): boolean {
  return (definition as { readonly [oneKeyField]?: boolean })[oneKeyField] ?? false;
}

const keepField = Symbol.for('mikro-orm-jobs.definition.limitedKeep');

/** The `keep` option of a definition with `limit`. */
export function limitedKeepOf(definition: object): Keep {
  return (definition as { readonly [keepField]?: Keep })[keepField] ?? 'everything';
}

/** The key that a definition with `limit` gives a stored job today. @throws InvalidSubmissionError */
export function currentKeyOf(definition: object, job: KeyedJob): string {
  return (definition as { readonly [keyField]: KeyOfJson })[keyField](job);
}

const maxKeyLength = 128;

/** Validates the `limit` option of `defineJob`. @throws InvalidOptionError */
function resolveLimit(options: LimitOptions): Limit {
  const known = ['key', 'concurrency', 'rate', 'ordered'];
  const { key, concurrency, rate, ordered = false } = checkKnown(options, known, 'limit.');

  if (key !== undefined && typeof key !== 'function') {
    throw new InvalidOptionError('limit.key', 'be a function that returns the key of a payload', key);
  }
  if (typeof ordered !== 'boolean') {
    throw new InvalidOptionError('limit.ordered', 'be a boolean', ordered);
  }
  if (key === undefined && concurrency === undefined && rate === undefined && !ordered) {
    throw new InvalidOptionError('limit', 'have `key`, `concurrency`, `rate` or `ordered: true`', options);
  }
  if (ordered && concurrency !== undefined && concurrency !== 1) {
    throw new InvalidOptionError('limit.concurrency', 'be 1 or omitted when `limit.ordered` is set', concurrency);
  }

  return Object.freeze({
    concurrency: ordered ? 1 : concurrency === undefined ? null : checkedConcurrency('limit.concurrency', concurrency),
    rate: rate === undefined ? null : checkedRate('limit.rate', rate),
    ordered,
  });
}

/** @throws InvalidSubmissionError if `keep` would omit the attempt rows that a rate limit counts */
function refuseKeepWithRate({ rate }: Limit, keep: Keep = 'everything'): void {
  if (rate !== null && keep !== 'everything') {
    throw new InvalidSubmissionError('keep', "be 'everything' with `limit.rate`, which counts attempts", { got: keep });
  }
}

/** @throws InvalidOptionError unless the value is an integer from 1 to 1,000,000 */
export function checkedConcurrency(option: string, concurrency: number): number {
  return checkedInteger(option, concurrency, 1, maxConcurrency);
}

/** @throws InvalidOptionError unless `max` is an integer from 1 to 100,000, and `per` is from 1 ms to a day */
export function checkedRate(option: string, rate: RateLimit): NonNullable<Limit['rate']> {
  const typed = typeof rate === 'string' ? parseRate(rate) : null;
  if (typed !== null) {
    throw new InvalidOptionError(
      option,
      `be written as { max: ${typed.max}, per: '${formatRate(typed).split('/')[1]}' }`,
      rate,
    );
  }
  checkKnown(rate, ['max', 'per'], `${option}.`);
  const max = checkedInteger(`${option}.max`, rate.max, 1, maxStarts);
  const perMs = durationMs(rate.per, `${option}.per`);
  if (perMs < 1 || perMs > maxPeriodMs) {
    throw new InvalidOptionError(`${option}.per`, 'be from 1 ms to 1 day', rate.per);
  }

  // Periods are stored in whole milliseconds. Rounding up never exceeds the rate.
  return Object.freeze({ max, perMs: Math.ceil(perMs) });
}

/** Validates the key of an admin call. @throws InvalidOptionError */
export function checkedLimitKey(option: string, key: string): string {
  return asOption(option, key, value => checkedName(option, value, maxKeyLength));
}

/** The fields that limits add to a submission. */
export interface LimitKeys {
  /** The key of its limits; empty if `limit.key` returned null. Absent without `limit`. Not part of the identity. */
  readonly limitKey?: string;
  /** The `limitKey` of its `onFailure` job. The process that inserts that job may not have its definition. */
  readonly failureLimitKey?: string;
}

/** The fields of a submission that its limits depend on. */
interface Draft extends KeyedJob, Readonly<Parameters<typeof isMergeable>[0]> {
  readonly keep?: Keep;
}

/**
 * Validates a submission's options against its definition, and returns the fields to add.
 * @param payload the value before serialization, for error messages
 * @param prepared the output of the definition's schema, if it has run
 * @throws InvalidSubmissionError
 */
export type KeysOf = (submission: Draft, payload?: unknown, prepared?: Prepared) => LimitKeys | undefined;

type KeyedJob = { readonly scope: string; readonly payload: string };
type KeyOfJson = (job: KeyedJob, payload?: unknown, prepared?: Prepared) => string;
type Prepared = { readonly output?: unknown };

/** Registered symbols, so that the ESM and CommonJS copies of this package share them. */
const keyField = Symbol.for('mikro-orm-jobs.definition.limitKey');
const orderedField = Symbol.for('mikro-orm-jobs.submission.ordered');

interface Options {
  readonly name: string;
  readonly keep?: Keep;
  readonly limit?: LimitOptions;
  readonly onFailure?: object;
}

/**
 * Resolves the limits of a definition and of its `onFailure` job.
 * @returns the definition's internal fields, and the check of its submissions
 * @throws InvalidOptionError
 */
export function limitsOf(options: Options, schema: StandardSchema | undefined): { fields: object; keysOf: KeysOf } {
  const own = options.limit === undefined ? withoutLimit() : withLimit(options, options.limit, schema);
  const failureKeyOf = (options.onFailure as { readonly [keyField]?: KeyOfJson } | null | undefined)?.[keyField];
  if (failureKeyOf === undefined) {
    return own;
  }

  const keysOf: KeysOf = (submission, payload, prepared) => ({
    ...own.keysOf(submission, payload, prepared),
    failureLimitKey: asFailureKey(() => failureKeyOf(submission, payload)),
  });
  return { fields: own.fields, keysOf };
}

/** Copies the keys of a submission or row, and omits those that it doesn't have. */
export function limitKeysOf({ limitKey, failureLimitKey }: Partial<Record<keyof LimitKeys, unknown>>): LimitKeys {
  return {
    ...(typeof limitKey === 'string' && { limitKey }),
    ...(typeof failureLimitKey === 'string' && { failureLimitKey }),
  };
}

/**
 * The fields of a job that a store creates from a stored key. Whether that key is ordered isn't stored, so the job keeps
 * the order of any key.
 */
export function fromStoredKey(limitKey: unknown): LimitKeys {
  return { ...limitKeysOf({ limitKey }), ...(isRealKey(limitKey) && { [orderedField]: true }) };
}

/** The key whose order the submission must keep, if any. */
export function orderedKeyOf(submission: LimitKeys): string | undefined {
  return orderedField in submission ? submission.limitKey : undefined;
}

function withoutLimit(): ReturnType<typeof limitsOf> {
  return { fields: {}, keysOf: () => undefined };
}

function withLimit(
  { name, keep }: Options,
  options: LimitOptions,
  schema: StandardSchema | undefined,
): ReturnType<typeof limitsOf> {
  const limit = resolveLimit(options);
  asOption('keep', keep, value => refuseKeepWithRate(limit, value));
  const keyOf = keyFunctionOf(name, options, schema);

  const keysOf: KeysOf = (submission, payload, prepared) => {
    refuseKeepWithRate(limit, submission.keep);
    // A merge gives a job the place of an earlier one, and an awaiting duplicate could block the job that it awaits.
    if (limit.ordered && isMergeable(submission)) {
      throw new InvalidSubmissionError('dedupe', "have neither `replace` nor `while: 'waiting'` with `limit.ordered`");
    }

    const limitKey = keyOf(submission, payload, prepared);
    return limit.ordered && isRealKey(limitKey) ? { limitKey, [orderedField]: true } : { limitKey };
  };
  const fields = {
    [limitField]: limit,
    [keyField]: keyOf,
    [oneKeyField]: options.key === undefined,
    [keepField]: keep,
  };

  return { fields, keysOf };
}

/** `key` gets the payload as the handler does, so `create` and `createFromJson` give the same key. */
function keyFunctionOf(name: string, { key }: LimitOptions, schema: StandardSchema | undefined): KeyOfJson {
  const own = keyOfName(name);

  return ({ scope, payload: json }, payload, prepared) => {
    const { output } = prepared ?? checkAgainstSchema(json, schema, payload);
    return key === undefined ? own : checkedKey(returnedBy(key, output, scope));
  };
}

/** A name may be longer than a key. The hash keeps names apart that begin alike. */
function keyOfName(name: string): string {
  return name.length <= maxKeyLength ? name : `${cutToBytes(name, maxKeyLength - 33)}#${sha256(name).slice(0, 32)}`;
}

function returnedBy(key: NonNullable<LimitOptions['key']>, payload: unknown, scope: string): unknown {
  try {
    return key(payload as never, { scope });
  } catch (error) {
    throw new InvalidSubmissionError('limit.key', 'return a key, but it threw an error', { cause: error });
  }
}

function checkedKey(key: unknown): string {
  if (key === null) {
    return unlimitedKey;
  }
  if (typeof (key as Partial<Promise<unknown>> | undefined)?.then === 'function') {
    (key as Promise<unknown>).then(undefined, () => {});
    throw new InvalidSubmissionError('limit.key', "be synchronous, because `create()` can't await it");
  }
  if (typeof key !== 'string' || key.length === 0 || key.length > maxKeyLength || !isStorable(key)) {
    const rule = `return null or a well-formed string of 1 to ${maxKeyLength} characters without NUL`;
    throw new InvalidSubmissionError('limit.key', rule, { got: key });
  }

  return key;
}

/** Says in an error that it comes from the `onFailure` definition. */
function asFailureKey(keyOf: () => string): string {
  try {
    return keyOf();
  } catch (error) {
    const { field, rule } = error as InvalidSubmissionError;
    throw new InvalidSubmissionError(`onFailure.${field}`, rule, { cause: error });
  }
}
