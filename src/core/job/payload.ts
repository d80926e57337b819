import { types } from 'node:util';
import { InvalidSubmissionError } from '../basics/errors.ts';
import { PayloadInvalidError } from '../basics/handler-errors.ts';
import { ambiguousIntegers, parseJson } from '../input/parse-json.ts';
import { byteLength, storable } from '../basics/text.ts';
import { oversize } from './json-text.ts';
import { describeIssues, valueAt, type StandardResult, type StandardSchema } from './standard-schema.ts';

export const maxPayloadBytes = 1_000_000;

/** Validates a raw JSON string and returns it unchanged. */
export function checkedJson(json: unknown): string {
  // Check the size first: parsing takes many times the string's size in memory.
  if (typeof json === 'string' && (json.length > maxPayloadBytes || byteLength(json) > maxPayloadBytes)) {
    throw oversize();
  }

  try {
    if (typeof json === 'string') {
      JSON.parse(json);
      return json;
    }
  } catch (error) {
    throw invalidJson(syntaxProblem(json as string, error as Error), { cause: error });
  }

  throw invalidJson(`Got a value of type ${typeof json}: use \`create()\` for a payload that isn't serialized`);
}

function invalidJson(problem: string, options?: ErrorOptions): InvalidSubmissionError {
  const rule = 'be a valid JSON string';
  const message = `Invalid submission: \`payload\` must ${rule}. ${problem}.`;

  return new InvalidSubmissionError('payload', rule, { ...options, message });
}

/** The parser's message, without the excerpt that it may quote: payloads must stay out of logs. */
export function syntaxProblem(json: string, { message }: Error): string {
  return json.startsWith('\ufeff')
    ? 'It starts with a byte order mark (U+FEFF)'
    : storable(message.replace(/, (\.{3})?".*is not valid JSON$/s, ''));
}

/** Standard Schema returns a promise in both cases, and its reason arrives too late for the error. */
export const promiseCauses =
  'returned a promise: either it is async, as every Yup schema is, or one of its transforms or checks threw an error';

/** A parsed JSON text, and the schema's output for it. Without a schema, they are the same. */
export interface Validated {
  readonly input: unknown;
  readonly output: unknown;
}

/**
 * Validates a payload at submission. The schema receives the parsed JSON, as it will before the handler runs.
 * @param payload the value before serialization
 */
export function checkAgainstSchema(text: string, schema: StandardSchema | undefined, payload?: unknown): Validated {
  if (schema === undefined) {
    const input = parseJson(text);
    return { input, output: input };
  }

  let input, result;
  try {
    ({ input, result } = validate(text, schema));
  } catch (error) {
    throw new InvalidSubmissionError('payload', 'match the schema of its definition, but the schema threw an error', {
      cause: error,
    });
  }
  if (result === null) {
    throw new InvalidSubmissionError('schema', `return its result at once, but it ${promiseCauses}`);
  }
  if (result.issues !== undefined) {
    const hint = result.issues.some(issue => types.isDate(valueAt(payload, issue)))
      ? '. The schema validates the parsed JSON, where a Date is a string: with zod, use `z.coerce.date()`'
      : '';
    throw new InvalidSubmissionError(
      'payload',
      `match the schema of its definition (${describeIssues(result.issues)})${hint}`,
    );
  }

  return { input, output: result.value };
}

/** Parses a stored payload, and returns the schema's output for the handler. @throws PayloadInvalidError */
export function parsePayload(text: string, schema: StandardSchema | undefined): unknown {
  let result;
  try {
    if (schema === undefined) {
      return parseJson(text);
    }
    ({ result } = validate(text, schema));
  } catch (error) {
    throw new PayloadInvalidError('The stored payload could not be read.', { cause: error });
  }

  if (result === null) {
    throw new PayloadInvalidError(`The schema of the definition ${promiseCauses}.`);
  }
  if (result.issues !== undefined) {
    throw new PayloadInvalidError(`The stored payload does not fit the schema: ${describeIssues(result.issues)}`);
  }

  return result.value;
}

/**
 * A schema that refuses a bigint gets the number for which other programs and earlier versions write the same digits,
 * unless it would turn such a number into another bigint.
 */
function validate(text: string, schema: StandardSchema) {
  const input = parseJson(text);
  const result = resultOf(schema, input);
  // `create()` without an argument stores null, which a schema for `void` refuses.
  if (input === null && result?.issues !== undefined && isVoid(schema)) return { input, result: { value: undefined } };

  const ambiguous = result !== null && result.issues === undefined ? [] : ambiguousIntegers(text);
  if (ambiguous.length === 0) return { input, result };

  const withNumbers = parseJson(text, true);
  const second = resultOf(schema, withNumbers);
  const rounded = new Set(ambiguous.map(digits => BigInt(Number(digits)))).difference(new Set(ambiguous.map(BigInt)));
  const isRight = second !== null && second.issues === undefined && !hasAnyOf(second.value, rounded);

  return isRight ? { input: withNumbers, result: second } : { input, result };
}

function isVoid(schema: StandardSchema): boolean {
  const result = resultOf(schema, undefined);
  return result !== null && result.issues === undefined && result.value === undefined;
}

/** Null if the schema returns a promise. Checks for `then`, because `instanceof` fails for one from another realm. */
export function resultOf(schema: StandardSchema, input: unknown): StandardResult<unknown> | null {
  const result = schema['~standard'].validate(input);
  if (!('then' in result)) return result;

  result.then(undefined, () => {});
  return null;
}

function hasAnyOf(output: unknown, magnitudes: ReadonlySet<bigint>): boolean {
  const values = new Set([output]);
  for (const value of values) {
    if (typeof value === 'bigint' && magnitudes.has(value < 0n ? -value : value)) return true;
    if (typeof value !== 'object' || value === null) continue;

    const members = types.isMap(value) || types.isSet(value) ? [...value] : Object.values(value);
    for (const member of members) values.add(member);
  }

  return false;
}
