import { PayloadInvalidError } from '../basics/handler-errors.ts';
import type { JobFailure } from './failure-job.ts';
import { storedRetryPolicy, type ResolvedRetryPolicy } from './retry-policy.ts';

interface StoredFields {
  /** Null if the job has no metadata, or it is unreadable. */
  readonly metadata: Readonly<Record<string, string>> | null;
  /** Null if the retry policy of the job's definition applies, or the stored one is unreadable. */
  readonly retryPolicy: ResolvedRetryPolicy | false | null;
  /** The first column that couldn't be parsed; absent if all could. */
  readonly unreadable?: string;
}

export const noLabels: Readonly<Record<string, string>> = Object.freeze({});

/** Parses a job's JSON columns. Never throws, so that a bad manual edit of one row can't affect other jobs. */
export function storedFieldsOf(metadataText: unknown, retryPolicyText: unknown): StoredFields {
  const metadata = readStored(metadataText, labelsOf);
  const retryPolicy = readStored(retryPolicyText, storedRetryPolicy);
  const unreadable = metadata === undefined ? 'metadata' : retryPolicy === undefined ? 'retry_policy' : null;
  const fields = { metadata: metadata ?? null, retryPolicy: retryPolicy ?? null };

  return unreadable === null ? fields : { ...fields, unreadable };
}

/** Parses stored metadata. Returns an empty object if it is missing or unreadable. */
export function storedMetadataOf(text: unknown): Readonly<Record<string, string>> {
  return readStored(text, labelsOf) ?? noLabels;
}

/** Parses the `failure` column. Returns null if it is empty, or if a manual edit has made it unreadable. */
export function storedFailureOf(text: unknown): JobFailure | null {
  return readStored(text, failureOf) ?? null;
}

/** @throws PayloadInvalidError naming the unreadable field, if there is one */
export function refuseUnreadable({ unreadable }: Pick<StoredFields, 'unreadable'>): void {
  if (unreadable !== undefined) {
    throw new PayloadInvalidError(`The stored ${unreadable} could not be read.`);
  }
}

/** Parses and validates a JSON column. Returns null if it has no string, and undefined if it is invalid. */
export function readStored<T>(text: unknown, read: (value: unknown) => T): T | null | undefined {
  if (typeof text !== 'string') {
    return null;
  }

  try {
    return read(JSON.parse(text));
  } catch {
    return undefined;
  }
}

function labelsOf(value: unknown): Readonly<Record<string, string>> {
  const isRecord = typeof value === 'object' && value !== null && !Array.isArray(value);
  if (!isRecord || !Object.values(value).every(label => typeof label === 'string')) {
    throw new TypeError('not an object of strings');
  }

  return Object.freeze(value) as Readonly<Record<string, string>>;
}

function failureOf(value: unknown): JobFailure | null {
  const { id, name, state, reason, message } = value as JobFailure;
  return typeof id === 'string' && typeof name === 'string'
    ? Object.freeze({ id, name, state, reason, message })
    : null;
}
