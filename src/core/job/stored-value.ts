import { InvalidSubmissionError } from '../basics/errors.ts';
import type { FromJson } from '../basics/from-json.ts';
import { ResultInvalidError } from '../basics/handler-errors.ts';
import { asExact, markedAsExact, parseJson, stringifyJson } from '../input/parse-json.ts';
import { droppedFields, withoutFields, type FieldPath } from './dropped-fields.ts';
import { fieldName, jsonText, type JsonRules } from './json-text.ts';
import { hasMarker, markerOf, withStandIns } from './lost-values.ts';
import { returnsMissingId, type KeylessEntity } from './missing-id.ts';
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
  signal: { dropped: 'refuse' },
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
  /** The names of the fields that may be ids that aren't generated yet. */
  readonly undefinedIds?: readonly string[] | undefined;
}

export interface ValueContext {
  /** Raises the size limit. */
  readonly extraBytes?: number;
  /** Knows the entities of the code that has built the value. */
  readonly keyless?: KeylessEntity | undefined;
  /** Whether the value itself, or each of its items, is an id. */
  readonly isId?: boolean;
}

/**
 * Serializes and validates a value for storage. Every value of the application goes through this function.
 *
 * @throws InvalidSubmissionError that names the field, except for an `effect`. `brokenRule` restates it for other kinds
 */
export function prepareValue(
  value: unknown,
  kind: ValueKind,
  schema?: StandardSchema,
  context: ValueContext = {},
): PreparedValue {
  const prepared = checkedValue(value, kind, schema, context);
  // A payload may come from any program, so it can't have a mark.
  return kind === 'payload' ? prepared : { ...prepared, text: markedAsExact(prepared.text) };
}

/** Serializes what the callback of a step, a page or `job.once()` has returned; null for `undefined`. */
export function returnedText(value: unknown, callback: unknown, kind: ValueKind, context: ValueContext): string | null {
  const isId = returnsMissingId(callback, value, context.keyless);
  return value === undefined && !isId ? null : prepareValue(value, kind, undefined, { ...context, isId }).text;
}

function checkedValue(
  value: unknown,
  kind: ValueKind,
  schema: StandardSchema | undefined,
  { extraBytes = 0, keyless, isId }: ValueContext,
): PreparedValue {
  const { dropped, marks, allowsEmptyItems } = rulesOf[kind];
  const maxBytes = maxPayloadBytes + extraBytes;

  let json;
  try {
    json = jsonText(value, { maxBytes, marks, allowsEmptyItems, keyless, isId, hasSchema: schema !== undefined });
  } catch (error) {
    if (kind !== 'effect') throw error;

    // No part is kept: a cyclic value is usually an HTTP client's response, with its sockets and credentials.
    const what = `invalid (${brokenRule(error, 'value')})`;
    return { text: JSON.stringify(markerOf({ what, kind: 'object' })) };
  }
  if (schema === undefined) return json;

  const { text, undefinedIds } = json;
  const validated = checkAgainstSchema(text, schema, value);
  const fields = dropped === undefined ? [] : droppedFields(text, schema, validated);
  if (fields.length > 0 && dropped === 'refuse') throw undeclared(fields);

  const kept = fields.length > 0 ? stringifyJson(withoutFields(text, fields)) : text;
  return { text: kept, output: validated.output, undefinedIds };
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
 * @param step the step's listed name, or null for `job.once()`. A suffix or key may be a secret, so that error has none.
 */
export function storedValue<T>(text: string | null, step: string | null): FromJson<T> {
  const value = text === null ? undefined : parseJson(asExact(text));
  if (text === null || !hasMarker(text)) return value as FromJson<T>;

  return withStandIns(value, (what, path) => {
    const part = path.length === 0 ? 'The value' : `${fieldName(path)} in the value`;
    const advice = what.endsWith('primary key')
      ? 'Call `await em.flush()` in the callback before you read the id. If the field is optional, omit it or return null'
      : "Return plain data from the callback, such as an entity's id, `[...set]` or `await response.json()`";
    const source = step === null ? '`job.once()`' : `"${step}"`;
    return new ResultInvalidError(
      `${part} of ${source} can't be read: it was ${what}, so it wasn't stored. The work counts as ` +
        `done. ${advice}.`,
    );
  }) as FromJson<T>;
}
