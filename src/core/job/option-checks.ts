import type { Instant } from '../input/instant.ts';
import { timerMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError, InvalidSubmissionError, shown } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import { byteLength, isStorable, sha256, storable } from '../basics/text.ts';
import { instantOf, type Micros } from '../basics/clock.ts';
import { refuseZoneless } from '../basics/time-mistakes.ts';
import type { OnInterrupt } from './states.ts';

const maxReasonBytes = 1024;
const maxResultRefLength = 2048;
/** The rule for a result reference (the string that a handler returns), as error messages state it. */
export const resultRefRule = `a well-formed string of at most ${maxResultRefLength} characters without NUL`;

export function isResultRef(value: unknown): value is string {
  return typeof value === 'string' && value.length <= maxResultRefLength && isStorable(value);
}

/** @throws InvalidOptionError unless the value is an integer from `min` to `max` */
export function checkedInteger(option: string, value: number, min: number, max: number): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    const rule = `be an integer from ${min.toLocaleString('en')} to ${max.toLocaleString('en')}`;
    throw new InvalidOptionError(option, rule, value);
  }

  return value;
}

/** @throws InvalidOptionError unless the value is a well-formed string of 1 to 255 characters without NUL */
export function checkedText(option: string, value: string): string {
  return asOption(option, value, text => checkedName(option, text));
}

/** @throws InvalidOptionError unless the value is a time that a timestamp column can hold */
export function checkedInstant(option: string, value: Instant): Micros {
  const instant = instantOf(value);
  if (instant === null) {
    refuseZoneless(option, value);
    throw new InvalidOptionError(option, 'be a valid Date from 1970 to 2255', value);
  }

  return instant;
}

/** Validates the free-text reason of a cancellation. @throws InvalidOptionError */
export function checkedReason(reason: string | undefined): string | undefined {
  if (
    reason !== undefined &&
    (typeof reason !== 'string' || !isStorable(reason) || byteLength(reason) > maxReasonBytes)
  ) {
    throw new InvalidOptionError('reason', 'be a well-formed string without NUL, at most 1 KiB', reason);
  }

  return reason;
}

/**
 * Validates a job's result string by the rules for a handler's return value; null means none.
 * @throws InvalidOptionError
 */
export function checkedResultRef(resultRef: string | null | undefined): string | null {
  if (resultRef !== undefined && resultRef !== null && !isResultRef(resultRef)) {
    throw new InvalidOptionError('resultRef', `be ${resultRefRule}`, resultRef);
  }

  return resultRef ?? null;
}

/** Applies a submission check to an option or argument, and rethrows its error as `InvalidOptionError`. */
export function asOption<V, T>(option: string, value: V, check: (value: V) => T): T {
  try {
    return check(value);
  } catch (error) {
    if (!(error instanceof InvalidSubmissionError)) {
      throw error;
    }

    // The original message can be more specific than the rule.
    const message = error.field === option ? error.message.replace(/^Invalid submission/, 'Invalid option') : undefined;
    throw new InvalidOptionError(option, error.rule, value, { message });
  }
}

const maxMetadataBytes = 65_536;
const maxParents = 100;

/** Validates a name, version, queue or key: 1 to `max` characters that every database stores unchanged. */
export function checkedName(field: string, value: unknown, max = 255): string {
  if (typeof value !== 'string' || value.length === 0 || value.length > max || !isStorable(value)) {
    throw new InvalidSubmissionError(field, `be a well-formed string of 1 to ${max} characters without NUL`, {
      got: value,
    });
  }

  return value;
}

export function checkedPriority(priority: unknown): number {
  if (!Number.isInteger(priority) || Math.abs(priority as number) > 2_147_483_647) {
    throw new InvalidSubmissionError('priority', 'be a 32-bit integer', { got: priority });
  }

  return priority as number;
}

export function checkedMaxAttempts(maxAttempts: unknown): number {
  // A `SnoozeError` and `resurrect()` raise a job's attempt limit above this, so leave headroom in its 32-bit column.
  if (!Number.isInteger(maxAttempts) || (maxAttempts as number) < 1 || (maxAttempts as number) > 1_000_000) {
    throw new InvalidSubmissionError('maxAttempts', 'be an integer from 1 to 1,000,000', { got: maxAttempts });
  }

  return maxAttempts as number;
}

export function checkedOnInterrupt(onInterrupt: unknown): OnInterrupt {
  if (onInterrupt !== 'hold' && onInterrupt !== 'requeue') {
    throw new InvalidSubmissionError('onInterrupt', `be 'hold' or 'requeue'`, { got: onInterrupt });
  }

  return onInterrupt;
}

export function checkedTimeout(timeout: Duration): number {
  return Math.round(asSubmission('timeout', () => timerMs(timeout, 'timeout', 1)));
}

/** @throws InvalidSubmissionError unless the id is 1 to 128 printable ASCII characters without spaces */
export function checkedId(id: unknown): string {
  if (typeof id !== 'string' || !isJobId(id)) {
    throw new InvalidSubmissionError('id', 'be 1 to 128 printable ASCII characters without spaces', { got: id });
  }

  return id;
}

export function isJobId(id: string): boolean {
  return /^[\x21-\x7e]{1,128}$/.test(id);
}

/** Runs an option check, and rethrows its error as an `InvalidSubmissionError` that names the field. */
export function asSubmission<T>(field: string, resolve: () => T): T {
  try {
    return resolve();
  } catch (error) {
    const { option = field, rule = 'be valid' } = error as Partial<InvalidOptionError>;
    const message =
      error instanceof InvalidOptionError ? error.message.replace(/^Invalid option/, 'Invalid submission') : undefined;
    throw new InvalidSubmissionError(option, rule, { cause: error, message });
  }
}

export function checkedMetadata(metadata: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  // Reject iterables such as an array or a Map, whose entries aren't metadata.
  const isRecord = typeof metadata === 'object' && metadata !== null && !(Symbol.iterator in metadata);
  const copy = isRecord ? Object.freeze(Object.fromEntries(Object.entries(metadata))) : null;

  if (copy === null) {
    throw invalidMetadata(`\`metadata\` must be a plain object with string values, got ${shown(metadata)}`);
  }
  if (isOversize(copy)) {
    throw invalidMetadata('`metadata` must be at most 64 KiB as JSON');
  }

  const [key, value] = Object.entries<unknown>(copy).find(entry => !isLabel(entry)) ?? [];
  if (key !== undefined) {
    const rule =
      typeof value === 'string' ? 'have a well-formed key and value without NUL' : `be a string, got ${shown(value)}`;
    throw invalidMetadata(`\`metadata.${storable(key.slice(0, 100))}\` must ${rule}`);
  }

  return copy;
}

function invalidMetadata(problem: string): InvalidSubmissionError {
  const rule = 'be an object of well-formed strings without NUL, at most 64 KiB as JSON';
  return new InvalidSubmissionError('metadata', rule, { message: `Invalid submission: ${problem}.` });
}

/** The lengths are summed first, so that a huge object is never serialized. */
function isOversize(metadata: Readonly<Record<string, unknown>>): boolean {
  const strings = Object.entries(metadata).filter(([, value]) => typeof value === 'string') as Array<[string, string]>;
  const length = strings.reduce((sum, [key, value]) => sum + key.length + value.length, 0);

  return length > maxMetadataBytes || byteLength(JSON.stringify(Object.fromEntries(strings))) > maxMetadataBytes;
}

function isLabel([key, value]: readonly [string, unknown]): boolean {
  return isStorable(key) && typeof value === 'string' && isStorable(value);
}

export function checkedPayload(payload: string): string {
  if (!isStorable(payload)) {
    throw new InvalidSubmissionError('payload', 'be a well-formed string without NUL');
  }

  return payload;
}

export function checkedParents(key: JobKey, parents: ReadonlyArray<JobKey>): readonly string[] {
  if (!Array.isArray(parents) || parents.length > maxParents) {
    throw new InvalidSubmissionError('after', `be an array of at most ${maxParents} jobs`);
  }

  const ids = (parents as ReadonlyArray<JobKey | null | undefined>).map(parent => {
    if (typeof parent?.scope !== 'string') {
      throw new InvalidSubmissionError('after', 'name each job as a submission or as { scope, id }');
    }
    if (parent.scope !== key.scope) {
      const rule = 'name jobs of the same scope only';
      throw new InvalidSubmissionError('after', rule, {
        message: `Invalid submission: \`after\` must ${rule}. Pass the parent's \`scope\` to \`create()\`.`,
      });
    }
    if (parent.id === key.id) {
      throw new InvalidSubmissionError('after', 'not name the job itself');
    }

    return checkedId(parent.id);
  });

  return Object.freeze([...new Set(ids)]);
}

/**
 * What is kept of a job that succeeds on its first attempt without a result. `job`: the job without its attempt row.
 * `nothing`: the job is deleted too. Jobs that failed or were cancelled, retried or interrupted keep all their rows.
 * With `job`, an attempt still gets a row if it reports progress or logs, and `jobs.attempts()` reports it either way.
 */
export type Keep = 'everything' | 'job' | 'nothing';

/** Marks a submission whose `id` overrides its definition's `keep: 'nothing'`. */
export const keepOverridden = Symbol.for('mikro-orm-jobs.submission.keepOverridden');

export function checkedKeep(keep: unknown, hasSteps = false): Keep {
  if (keep !== 'everything' && keep !== 'job' && keep !== 'nothing') {
    throw new InvalidSubmissionError('keep', `be 'everything', 'job' or 'nothing'`, { got: keep });
  }
  if (hasSteps && keep !== 'everything') {
    throw new InvalidSubmissionError('keep', 'be omitted for a workflow', { got: keep });
  }

  return keep;
}

/**
 * Resolves the `keep` option. Deleting a job ends the deduplication of its id, so a job with an explicit `id` doesn't
 * inherit `'nothing'` from its definition.
 */
export function keepOf(
  chosen: Keep | undefined,
  defaults: { readonly keep: Keep; readonly hasSteps?: boolean },
  id: string | undefined,
): Keep {
  if (chosen !== undefined) return checkedKeep(chosen, defaults.hasSteps);

  return defaults.keep === 'nothing' && id !== undefined ? 'job' : defaults.keep;
}

/**
 * A job with `keep: 'nothing'` can't be a parent: it is deleted when it succeeds, and the children of a deleted parent
 * are cancelled.
 */
export function parentWontRemain(parentId: string): InvalidSubmissionError {
  return new InvalidSubmissionError('after', `name jobs that are kept; "${parentId}" has \`keep: 'nothing'\``);
}

/**
 * Returns the scope as it is stored in a job's key: the SHA-256 of its UTF-8 bytes, in lower-case hex. Hashing keeps a
 * database's collation, trimming or case folding from merging two scopes.
 */
export function scopeHash(scope: string): string {
  const known = hashes.get(scope);
  if (known !== undefined) {
    return known;
  }

  const hash = sha256(checkedScope(scope));
  if (hashes.size === maxHashes) {
    hashes.clear();
  }
  hashes.set(scope, hash);

  return hash;
}

/** Caches hashes by scope: every SQL statement needs those of its jobs, and scopes are few, such as one per tenant. */
const hashes = new Map<string, string>();
const maxHashes = 1000;

/** @throws InvalidSubmissionError for NUL or ill-formed UTF-16; two ill-formed scopes could share one hash */
export function checkedScope(scope: string): string {
  if (typeof scope !== 'string' || !isStorable(scope)) {
    throw new InvalidSubmissionError('scope', 'be a well-formed string without NUL', { got: scope });
  }

  return scope;
}

/** One hash for a scope and a job's `uniqueKey` together, length-prefixed so that "a"+"bc" and "ab"+"c" differ. */
export function uniqueHash(scope: string, key: string): string {
  return sha256(`${scope.length}:${scope}${key.length}:${key}`);
}
