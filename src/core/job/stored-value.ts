import { InvalidSubmissionError } from '../basics/errors.ts';
import type { FromJson } from '../basics/from-json.ts';
import { ResultInvalidError } from '../basics/handler-errors.ts';
import { parseJson, stringifyJson } from '../input/parse-json.ts';
import { droppedFields, withoutFields, type FieldPath } from './dropped-fields.ts';
import { fieldName, jsonText, type JsonRules } from './json-text.ts';
import { hasMarker, markerOf, withStandIns } from './lost-values.ts';
import { checkAgainstSchema, maxPayloadBytes } from './payload.ts';
import type { StandardSchema } from './standard-schema.ts';

interface Rules extends Pick<JsonRules, 'marks' | 'allowsEmptyItems'> {
  /** What happens to a field that the schema drops. By default it is stored. */
  readonly dropped?: 'refuse' | 'omit';
}

export type ValueKind = 'payload' | 'result' | 'signal' | 'cursor' | 'transactionalStep' | 'effect';

const rulesOf: Readonly<Record<ValueKind, Rules>> = {
  // Of a job, schedule or message. It is never rewritten, because a subscriber or another release may read any field.
  payload: { dropped: 'refuse' },
  result: { dropped: 'omit' },
  signal: {},
  cursor: { allowsEmptyItems: true },
  // A refusal rolls the step back, so that a fixed handler can run it again.
  transactionalStep: { allowsEmptyItems: true, marks: ({ kind }) => kind === 'opaque' },
  // Of `job.step()` or `job.once()`, whose work is done and would be repeated after a refusal.
  effect: { allowsEmptyItems: true, marks: () => true },
};

export interface PreparedValue {
  readonly text: string;
  /** The schema's output; undefined without a schema. */
  readonly output?: unknown;
  /** Without a schema, the name of a field that may be an id that isn't generated yet. */
  readonly undefinedId?: string | undefined;
}

/**
 * Serializes and validates a value for storage. Every value of the application goes through this function.
 *
 * @param extraBytes raises the size limit
 * @throws InvalidSubmissionError that names the field, except for an `effect`. `brokenRule` restates it for other kinds
 */
export function prepareValue(value: unknown, kind: ValueKind, schema?: StandardSchema, extraBytes = 0): PreparedValue {
  const { dropped, marks, allowsEmptyItems } = rulesOf[kind];
  const maxBytes = maxPayloadBytes + extraBytes;

  let json;
  try {
    json = jsonText(value, { maxBytes, marks, allowsEmptyItems, hasSchema: schema !== undefined });
  } catch (error) {
    if (kind !== 'effect') throw error;

    // No part is kept: a cyclic value is usually an HTTP client's response, with its sockets and credentials.
    const what = `invalid (${brokenRule(error, 'value')})`;
    return { text: JSON.stringify(markerOf({ what, kind: 'object' })) };
  }
  if (schema === undefined) return json;

  const { text } = json;
  const validated = checkAgainstSchema(text, schema, value);
  const fields = dropped === undefined ? [] : droppedFields(text, schema, validated);
  if (fields.length > 0 && dropped === 'refuse') throw undeclared(fields);

  return { text: fields.length > 0 ? stringifyJson(withoutFields(text, fields)) : text, output: validated.output };
}

function undeclared(fields: readonly FieldPath[]): InvalidSubmissionError {
  const names = fields.slice(0, 5).map(fieldName).join(', ');
  const more = fields.length > 5 ? ` and ${fields.length - 5} more` : '';

  return new InvalidSubmissionError(
    'payload',
    `have only fields that its schema declares, but the schema drops ${names}${more}. Pass only the declared fields, ` +
      'or declare the others',
  );
}

/** Restates a broken rule for payloads as one for results or other values. */
export function brokenRule(error: unknown, subject: 'result' | 'value'): string {
  if (!(error instanceof InvalidSubmissionError)) {
    return 'it could not be validated';
  }

  const rule = error.rule.replace('; the payload is', `; the ${subject} is`);
  return `${error.field === 'schema' ? 'its schema' : 'it'} must ${rule}`;
}

/**
 * Parses the value of a step or of `job.once()`. Reading a part that could not be stored throws a `ResultInvalidError`.
 *
 * @param text null for `undefined`
 * @param source the step's name or the key, for that error
 */
export function storedValue<T>(text: string | null, source: string): FromJson<T> {
  const value = text === null ? undefined : parseJson(text);
  if (text === null || !hasMarker(text)) return value as FromJson<T>;

  return withStandIns(value, (what, path) => {
    const part = path.length === 0 ? 'The value' : `${fieldName(path)} in the value`;
    return new ResultInvalidError(
      `${part} of ${JSON.stringify(source)} can't be read: it was ${what}, so it wasn't stored. The work counts as ` +
        "done. Return plain data from the callback, such as an entity's id, `[...set]` or `await response.json()`.",
    );
  }) as FromJson<T>;
}
