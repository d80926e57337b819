import { InvalidSubmissionError } from '../basics/errors.ts';
import { sha256 } from '../basics/sha256.ts';
import { cutToBytes, isStorable } from '../basics/text.ts';
import { isMergeable } from './dedupe.ts';
import type { Keep } from './keep.ts';
import { maxKeyLength, refuseKeepWithRate, resolveLimit } from './limit-checks.ts';
import { isRealKey, limitField, unlimitedKey, type LimitOptions } from './limit.ts';
import { asOption } from './option-checks.ts';
import { checkAgainstSchema } from './payload.ts';
import type { StandardSchema } from './standard-schema.ts';

/** The fields that limits add to a submission. */
export interface LimitKeys {
  /** The key of its limits; empty if `limit.key` returned null. Absent without `limit`. Not part of the identity. */
  readonly limitKey?: string;
  /** The `limitKey` of its `onFailure` job. The process that inserts that job may not have its definition. */
  readonly failureLimitKey?: string;
}

/** The fields of a submission that its limits depend on. */
interface Draft extends Readonly<Parameters<typeof isMergeable>[0]> {
  readonly payload: string;
  readonly keep?: Keep;
}

/**
 * Validates a submission's payload and options against its definition, and returns the fields to add.
 * @param payload the value before serialization, for error messages
 * @throws InvalidSubmissionError
 */
export type KeysOf = (submission: Draft, payload?: unknown) => LimitKeys | undefined;

type KeyOfJson = (json: string, payload?: unknown) => string;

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
  const own = options.limit === undefined ? withoutLimit(schema) : withLimit(options, options.limit, schema);
  const failureKeyOf = (options.onFailure as { readonly [keyField]?: KeyOfJson } | null | undefined)?.[keyField];
  if (failureKeyOf === undefined) {
    return own;
  }

  const keysOf: KeysOf = (submission, payload) => ({
    ...own.keysOf(submission, payload),
    failureLimitKey: asFailureKey(() => failureKeyOf(submission.payload, payload)),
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

function withoutLimit(schema: StandardSchema | undefined): ReturnType<typeof limitsOf> {
  return { fields: {}, keysOf: (submission, payload) => void checkAgainstSchema(submission.payload, schema, payload) };
}

function withLimit(
  { name, keep }: Options,
  options: LimitOptions,
  schema: StandardSchema | undefined,
): ReturnType<typeof limitsOf> {
  const limit = resolveLimit(options);
  asOption('keep', keep, value => refuseKeepWithRate(limit, value));
  const keyOf = keyFunctionOf(name, options, schema);

  const keysOf: KeysOf = (submission, payload) => {
    refuseKeepWithRate(limit, submission.keep);
    // A merge gives a job the place of an earlier one, and an awaiting duplicate could block the job that it awaits.
    if (limit.ordered && isMergeable(submission)) {
      throw new InvalidSubmissionError('dedupe', "have neither `replace` nor `while: 'waiting'` with `limit.ordered`");
    }

    const limitKey = keyOf(submission.payload, payload);
    return limit.ordered && isRealKey(limitKey) ? { limitKey, [orderedField]: true } : { limitKey };
  };
  return { fields: { [limitField]: limit, [keyField]: keyOf }, keysOf };
}

/** `key` gets the payload as the handler does, so `create` and `createFromJson` give the same key. */
function keyFunctionOf(name: string, { key }: LimitOptions, schema: StandardSchema | undefined): KeyOfJson {
  const own = keyOfName(name);

  return (json, payload) => {
    const output = checkAgainstSchema(json, schema, payload);
    return key === undefined ? own : checkedKey(returnedBy(key, schema === undefined ? JSON.parse(json) : output));
  };
}

/** A name may be longer than a key. The hash keeps names apart that begin alike. */
function keyOfName(name: string): string {
  return name.length <= maxKeyLength ? name : `${cutToBytes(name, maxKeyLength - 33)}#${sha256(name).slice(0, 32)}`;
}

function returnedBy(key: NonNullable<LimitOptions['key']>, payload: unknown): unknown {
  try {
    return key(payload as never);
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
