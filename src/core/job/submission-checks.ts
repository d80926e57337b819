import { timerMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError, InvalidSubmissionError, shown } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { OnInterrupt } from './states.ts';
import { byteLength, isStorable, storable } from '../basics/text.ts';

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
  if (typeof id !== 'string' || !/^[\x21-\x7e]{1,128}$/.test(id)) {
    throw new InvalidSubmissionError('id', 'be 1 to 128 printable ASCII characters without spaces', { got: id });
  }

  return id;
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
      throw new InvalidSubmissionError('after', 'name jobs of the same scope only');
    }
    if (parent.id === key.id) {
      throw new InvalidSubmissionError('after', 'not name the job itself');
    }

    return checkedId(parent.id);
  });

  return Object.freeze([...new Set(ids)]);
}
