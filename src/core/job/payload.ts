import { types } from 'node:util';
import { InvalidSubmissionError } from '../basics/errors.ts';
import { PayloadInvalidError } from '../basics/handler-errors.ts';
import { byteLength, storable } from '../basics/text.ts';
import { bufferBytes, JsonSize } from './json/json-size.ts';
import { hasNoJson, isPlainData } from './json/plain-data.ts';
import { describeIssues, valueAt, type StandardSchema } from './standard-schema.ts';

const maxPayloadBytes = 1_000_000;
/** `JSON.stringify` is recursive. It may handle somewhat deeper values, depending on the free call stack. */
const maxDepth = 1000;

/** Throws for a value that JSON would change or lose. */
type Refuse = (holder: unknown, key: string, value: unknown, path: JsonPath) => void;

/**
 * Serializes a payload. Rejects what `jsonText` rejects, and values that JSON would silently turn into null or `{}`:
 * Maps, promises and the like, and undefined, functions and symbols in an array. As object properties, those three are
 * omitted.
 */
export function payloadText(value: unknown): string {
  return jsonText(value, maxPayloadBytes, refuseLost) ?? refuseOversize();
}

/** Like `payloadText`, but also rejects entities, whose JSON depends on which relations happen to be loaded. */
export function payloadTextWithoutEntities(value: unknown): string {
  return jsonText(value, maxPayloadBytes, refuseEntityOr(refuseLost)) ?? refuseOversize();
}

/** Like `jsonText`, but also rejects entities, and a value that is too large for a payload. */
export function jsonTextWithoutEntities(value: unknown): string {
  return jsonText(value, maxPayloadBytes, refuseEntityOr(refuseChanged)) ?? refuseOversize();
}

/**
 * Serializes a value. Getters and `toJSON` run once, during this call. Rejects undefined, a function or a
 * symbol at the top level, and NaN or an invalid Date anywhere.
 * @returns null if the JSON would exceed `maxBytes`
 */
export function jsonText(value: unknown, maxBytes: number, refuse: Refuse = refuseChanged): string | null {
  const text = isPlainData(value, maxBytes) ? JSON.stringify(value) : checkedText(value, maxBytes, refuse);

  return text === null || byteLength(text) > maxBytes ? null : text;
}

/** Serializes with a replacer that checks each value. Returns null once the JSON is known to exceed `maxBytes`. */
function checkedText(value: unknown, maxBytes: number, refuse: Refuse): string | null {
  if (bufferBytes(value) > maxBytes) {
    return null;
  }

  const path = new JsonPath();
  const size = new JsonSize(maxBytes);
  let text: string | undefined;
  try {
    text = JSON.stringify(value, function (this: unknown, key, member: unknown) {
      path.enter(this, key, member);
      refuse(this, key, member, path);
      if (!size.add(this, key, member)) {
        throw oversize;
      }
      return member;
    });
  } catch (error) {
    if (error === oversize) {
      return null;
    }
    throw error instanceof InvalidSubmissionError ? error : notSerializable(error, path);
  }

  if (text === undefined) {
    throw new InvalidSubmissionError('payload', 'be JSON-serializable: not undefined, a function or a symbol');
  }

  return text;
}

/** Thrown by the replacer to stop `JSON.stringify`. */
const oversize = new RangeError('the JSON text exceeds its limit');

function notSerializable(cause: unknown, path: JsonPath): InvalidSubmissionError {
  const rule =
    path.depth > maxDepth
      ? 'be nested at most 1,000 levels deep'
      : 'be JSON-serializable: no BigInt, no cycle, no `toJSON` that throws';

  return new InvalidSubmissionError('payload', rule, { cause });
}

function refuseOversize(): never {
  throw new InvalidSubmissionError(
    'payload',
    'be at most 1,000,000 bytes as UTF-8. Store large data elsewhere, and pass its id',
  );
}

/** Validates a raw JSON string and returns it unchanged, so that numbers beyond 2^53 are preserved. */
export function checkedJson(json: unknown): string {
  // Check the size first: parsing takes many times the string's size in memory.
  if (typeof json === 'string' && (json.length > maxPayloadBytes || byteLength(json) > maxPayloadBytes)) {
    refuseOversize();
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
function syntaxProblem(json: string, { message }: Error): string {
  return json.startsWith('\ufeff')
    ? 'It starts with a byte order mark (U+FEFF)'
    : storable(message.replace(/, (\.{3})?".*is not valid JSON$/s, ''));
}

/**
 * Validates a payload at submission. The schema receives the parsed JSON, as it will before the handler runs.
 * @param payload the value before serialization
 * @returns the schema's output; undefined without a schema
 */
export function checkAgainstSchema(text: string, schema: StandardSchema | undefined, payload?: unknown): unknown {
  if (schema === undefined) {
    return undefined;
  }

  let result;
  try {
    result = validate(text, schema);
  } catch (error) {
    throw new InvalidSubmissionError('payload', 'match the schema of its definition, but the schema threw an error', {
      cause: error,
    });
  }
  if (isPromise(result)) {
    result.then(undefined, () => {});
    throw new InvalidSubmissionError('schema', "be synchronous, because `create()` can't await it");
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

  return result.value;
}

/** Parses a stored payload, and returns the schema's output for the handler. @throws PayloadInvalidError */
export function parsePayload(text: string, schema: StandardSchema | undefined): unknown {
  let result;
  try {
    if (schema === undefined) {
      return JSON.parse(text);
    }
    result = validate(text, schema);
  } catch (error) {
    throw new PayloadInvalidError('The stored payload could not be read.', { cause: error });
  }

  if (isPromise(result)) {
    result.then(undefined, () => {});
    throw new PayloadInvalidError('The schema of the definition is asynchronous.');
  }
  if (result.issues !== undefined) {
    throw new PayloadInvalidError(`The stored payload does not fit the schema: ${describeIssues(result.issues)}`);
  }

  return result.value;
}

function validate(text: string, schema: StandardSchema) {
  return schema['~standard'].validate(JSON.parse(text));
}

/** Checks for `then`, because `instanceof` fails for a promise from another realm. */
function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof (value as Partial<Promise<T>>).then === 'function';
}

function refuseChanged(holder: unknown, key: string, value: unknown, path: JsonPath): void {
  const plain = types.isNumberObject(value) ? Number(value) : value;
  if (typeof plain === 'number' && !Number.isFinite(plain)) {
    throw new InvalidSubmissionError('payload', `contain only finite numbers; ${String(path)} is ${plain}`);
  }
  // An invalid Date serializes as null, which a coercing schema turns into 1970.
  if (value === null && types.isDate(Object.getOwnPropertyDescriptor(holder, key)?.value)) {
    throw new InvalidSubmissionError('payload', `contain only valid Dates; ${String(path)} is an invalid Date`);
  }
}

function refuseLost(holder: unknown, key: string, value: unknown, path: JsonPath): void {
  if (Array.isArray(holder) && ['undefined', 'function', 'symbol'].includes(typeof value)) {
    throw new InvalidSubmissionError(
      'payload',
      `not contain undefined, a function or a symbol in an array; ${String(path)} is ${typeof value}`,
    );
  }
  if (typeof value === 'object' && hasNoJson(value)) {
    const tag = Object.prototype.toString.call(value);
    throw new InvalidSubmissionError(
      'payload',
      `contain only values that JSON can represent; ${String(path)} is ${tag}`,
    );
  }

  refuseChanged(holder, key, value, path);
}

function refuseEntityOr(refuse: Refuse): Refuse {
  return (holder, key, value, path) => {
    // `value` is what `toJSON` returned.
    if (isEntity(Object.getOwnPropertyDescriptor(holder, key)?.value as MaybeEntity)) {
      throw new InvalidSubmissionError('payload', `contain ids instead of entities; ${String(path)} is an entity`);
    }

    refuse(holder, key, value, path);
  };
}

type MaybeEntity = {
  __meta?: { className?: string; embeddable?: boolean };
  getItems?: unknown;
  owner?: MaybeEntity;
} | null;

/** Recognizes entities, references and collections of MikroORM 6 and 7, which `core` may not import. */
function isEntity(value: MaybeEntity | undefined): boolean {
  const meta = (typeof value?.getItems === 'function' ? value.owner : value)?.__meta;
  return meta?.className !== undefined && !meta.embeddable;
}

/** Tracks the path of the value that `JSON.stringify` is visiting, for error messages: `lines[1].price`. */
class JsonPath {
  readonly #keys: string[] = [];
  readonly #values: unknown[] = [];

  /** Call it from the replacer for every value, in order, with the replacer's `this` as `holder`. */
  enter(holder: unknown, key: string, value: unknown): void {
    while (this.#values.length > 0 && this.#values.at(-1) !== holder) {
      this.#keys.pop();
      this.#values.pop();
    }

    this.#keys.push(key);
    this.#values.push(value);
  }

  get depth(): number {
    return this.#keys.length;
  }

  toString(): string {
    const steps = this.#keys
      .slice(1)
      .map((key, index) => (Array.isArray(this.#values[index]) ? `[${key}]` : `.${key}`));
    return steps.length === 0 ? 'the payload' : `\`${steps.join('').replace(/^\./, '')}\``;
  }
}
