import { InvalidSubmissionError } from '../basics/errors.ts';

/** The property of a submission with the `undefinedId` of its payload. Registered, for the CommonJS copy. */
export const undefinedIdField = Symbol.for('mikro-orm-jobs.submission.undefinedId');

/**
 * Refuses ids, keys and subjects such as `order:undefined`, which the jobs of unrelated entities would share. Text that
 * the payload contains is accepted, because a user may be named "undefined".
 *
 * @throws InvalidSubmissionError
 */
export function refuseMissingValue(field: string, key: string | null | undefined, json: string, advice: string): void {
  const [text] = key?.match(/(?<![a-z])undefined(?![a-z])|\[object Object]/) ?? [];
  if (text !== undefined && !json.toLowerCase().includes(text.toLowerCase())) {
    throw new InvalidSubmissionError(field, 'be built from strings and numbers of the payload', {
      message: `Invalid submission: \`${field}\` is ${JSON.stringify(key)}, so a value is missing or is an object. ${advice}`,
    });
  }
}
