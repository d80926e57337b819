import { InvalidSubmissionError } from '../basics/errors.ts';
import { sha256 } from '../basics/sha256.ts';
import { cutToBytes, isStorable } from '../basics/text.ts';
import { maxKeyLength } from './limit-checks.ts';
import { unlimitedKey, type LimitOptions } from './limit.ts';

/**
 * Computes the key that is stored with a job, from the payload as its handler receives it.
 * @throws InvalidSubmissionError if `limit.key` throws or returns an invalid key
 */
export type KeyOfPayload = (payload: unknown) => string;

/** @param name the name of the definition, which is the key if there is no `key` function */
export function keyFunctionOf(name: string, { key }: LimitOptions): KeyOfPayload {
  if (key === undefined) {
    const own = keyOfName(name);
    return () => own;
  }

  return payload => checkedKey(returnedBy(key, payload));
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
