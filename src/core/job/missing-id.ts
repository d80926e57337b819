import { InvalidSubmissionError } from '../basics/errors.ts';
import { permanentRefusal } from '../basics/handler-errors.ts';

/** The property of a submission with its `undefinedIds`. Registered, for the CommonJS copy. */
export const undefinedIdsField = Symbol.for('mikro-orm-jobs.submission.undefinedIds');

/** The class of a new entity that has no primary key yet, if a field with this name may be meant to hold that key. */
export type KeylessEntity = (field: string) => string | undefined;

const missingValue = /(?<![a-z])undefined(?![a-z])|\[object Object]/;
const undefinedWord = /(?<![a-z])undefined(?![a-z])/;

export function isIdField(name: string): boolean {
  return name === 'id' || name.endsWith('Id') || name.endsWith('_id');
}

export function hasUndefined(key: unknown): boolean {
  return typeof key === 'string' && undefinedWord.test(key);
}

/**
 * Adds the field `id` if a key has the word `undefined`. The payload may have that word from the same missing id, so only
 * the entities can tell.
 */
export function withUndefinedKeys(fields: readonly string[] | undefined, keys: readonly unknown[]) {
  return keys.some(hasUndefined) ? [...(fields ?? []), 'id'] : fields;
}

/** Text that the job's data contains isn't missing, because a user may be named "undefined". */
function hasMissingValue(key: string | null | undefined, data: () => Iterable<string | null>): boolean {
  const text = key?.match(missingValue)?.[0].toLowerCase();
  return text !== undefined && !Iterator.from(data()).some(json => json?.toLowerCase().includes(text));
}

/**
 * Refuses ids, keys and subjects such as `order:undefined`, which the jobs of unrelated entities would share.
 *
 * @throws InvalidSubmissionError
 */
export function refuseMissingValue(field: string, key: string | null | undefined, json: string, advice: string): void {
  if (hasMissingValue(key, () => [json])) {
    throw new InvalidSubmissionError(field, 'be built from strings and numbers of the payload', {
      message: `Invalid submission: \`${field}\` is ${JSON.stringify(key)}, so a value is missing or is an object. ${advice}`,
    });
  }
}

/**
 * The same for a name that a handler builds. The error omits the name, which would split a group of dead letters.
 *
 * @param data the JSON texts of the job's payload and steps
 * @throws PermanentError
 */
export function refuseMissingInName(
  what: string,
  name: string,
  data: () => Iterable<string | null>,
  keyless?: KeylessEntity,
): void {
  if (hasMissingValue(name, data) || (hasUndefined(name) && keyless?.('id') !== undefined)) {
    throw permanentRefusal(
      `${what} contains \`${name.match(missingValue)![0]}\`, so a value is missing or is an object. For a generated ` +
        "id, flush first. For an optional value, write `value ?? ''`.",
    );
  }
}

/**
 * Whether a callback has returned `undefined` from a final `entity.id` or `.map(entity => entity.id)`. Only its source
 * tells that from a callback that returns nothing.
 */
export function returnsMissingId(callback: unknown, value: unknown, keyless: KeylessEntity | undefined): boolean {
  const isList = Array.isArray(value) && value.includes(undefined);
  if (value !== undefined && !isList) return false;

  const source = String(callback);
  if (isList) return /=>\s*\w+\.id\);?\s*}?$/.test(source) && keyless?.('id') !== undefined;

  const hasOneReturn = source.indexOf('return') === source.lastIndexOf('return');
  if (!/[^?]\.id$/.test(source) && !(hasOneReturn && /[;{}]\s*return\b[^;]*[^?;]\.id;?\s*}$/.test(source))) {
    return false;
  }

  // `response.id` counts as a field `responseId`, unless the callback has got that object from a constructor or the ORM.
  const name = /(\w*)\.id;?\s*}?$/.exec(source.slice(-200))?.[1] ?? '';
  const isConstructed = new RegExp(String.raw`\b${name}\s*=[^;]*\b(new|create|em)\b`).test(source);
  return keyless?.(isConstructed ? 'id' : `${name}Id`) !== undefined;
}
