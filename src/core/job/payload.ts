import { types } from 'node:util';
import { InvalidSubmissionError } from '../basics/errors.ts';
import { PayloadInvalidError } from '../basics/handler-errors.ts';
import { byteLength, storable } from '../basics/text.ts';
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
export function jsonTextWithoutEntities(value: unknown, extraBytes = 0): string {
  return jsonText(value, maxPayloadBytes + extraBytes, refuseEntityOr(refuseChanged)) ?? refuseOversize();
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
  if (path.isInEntityManager) {
    const rule =
      'not be or contain an EntityManager. `em.persist()` and `em.remove()` return one, so put braces around such a ' +
      'call: `async em => { em.persist(entity); }`';
    return new InvalidSubmissionError('payload', rule, { cause });
  }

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
export function syntaxProblem(json: string, { message }: Error): string {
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
export function parsePayload(text: string, schema: StandardSchema | undefined, advice = ''): unknown {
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
    throw new PayloadInvalidError(
      `The stored payload does not fit the schema: ${describeIssues(result.issues)}${advice}`,
    );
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

export function refuseLost(holder: unknown, key: string, value: unknown, path: JsonPath): void {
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

  get isInEntityManager(): boolean {
    return this.#values.some(
      value => typeof value === 'object' && value !== null && !hasProxy(value) && 'getUnitOfWork' in value,
    );
  }

  toString(): string {
    const steps = this.#keys
      .slice(1)
      .map((key, index) => (Array.isArray(this.#values[index]) ? `[${key}]` : `.${key}`));
    return steps.length === 0 ? 'the payload' : `\`${steps.join('').replace(/^\./, '')}\``;
  }
}

/** Deeper values aren't inspected, which also ends the inspection of a cycle. */
const maxPlainDepth = 100;

/**
 * Whether a value consists only of strings, finite numbers, booleans, null, valid Dates, arrays and objects of these,
 * so that `JSON.stringify` needs no replacer to check it. Runs none of the application's code: a getter, a `toJSON` or
 * a proxy gives false without being called, and so still runs only once, when the value is serialized.
 *
 * @param maxBytes limits the work: the result is false once the JSON is known to be longer
 */
export function isPlainData(value: unknown, maxBytes: number): boolean {
  return bytesLeftAfter(value, maxBytes, 0) >= 0;
}

/** Whether JSON serializes the value as an empty object, or as an object keyed by index. */
function hasNoJson(value: unknown): boolean {
  return (
    types.isMap(value) ||
    types.isSet(value) ||
    types.isWeakMap(value) ||
    types.isWeakSet(value) ||
    types.isPromise(value) ||
    Error.isError(value) ||
    types.isRegExp(value) ||
    types.isArrayBufferView(value) ||
    types.isAnyArrayBuffer(value) ||
    types.isSymbolObject(value)
  );
}

const notPlain = -Infinity;

/** Subtracts a lower bound of the value's JSON size from `bytes`. Negative if it doesn't fit, or isn't plain data. */
function bytesLeftAfter(value: unknown, bytes: number, depth: number): number {
  if (typeof value === 'string') {
    return bytes - 1 - value.length;
  }
  if (typeof value !== 'object' || value === null) {
    return value === null || typeof value === 'boolean' || Number.isFinite(value) ? bytes - 1 : notPlain;
  }
  if (depth === maxPlainDepth || hasProxy(value)) {
    return notPlain;
  }
  if ('toJSON' in value) {
    return isPlainDate(value) ? bytes - 20 : notPlain;
  }
  if (Array.isArray(value)) {
    return afterItems(value, bytes - 1, depth + 1);
  }

  const isRecord = !hasNoJson(value) && !types.isBoxedPrimitive(value) && !types.isModuleNamespaceObject(value);
  return isRecord ? afterProperties(value as Record<string, unknown>, bytes - 1, depth + 1) : notPlain;
}

/** Whether the object or one of its prototypes is a proxy, whose traps a property lookup would call. */
function hasProxy(object: object | null): boolean {
  if (object === null || object === Object.prototype || object === Array.prototype) {
    return false;
  }

  return types.isProxy(object) || hasProxy(Object.getPrototypeOf(object) as object | null);
}

function afterItems(items: readonly unknown[], bytes: number, depth: number): number {
  for (let index = 0; index < items.length && bytes >= 0; index++) {
    bytes = hasGetter(items, index) ? notPlain : bytesLeftAfter(items[index], bytes, depth);
  }

  return bytes;
}

function afterProperties(object: Record<string, unknown>, bytes: number, depth: number): number {
  for (const key in object) {
    if (bytes < 0 || hasGetter(object, key)) {
      return notPlain;
    }

    // An omitted property counts too, or a shared object full of them could be visited without limit.
    const value = object[key];
    bytes = value === undefined ? bytes - 1 : bytesLeftAfter(value, bytes - key.length, depth);
  }

  return bytes;
}

function isPlainDate(value: object): boolean {
  return (
    types.isDate(value) &&
    Object.getPrototypeOf(value) === Date.prototype &&
    Reflect.ownKeys(value).length === 0 &&
    isBuiltIn(Date.prototype, 'toJSON') &&
    isBuiltIn(Date.prototype, 'toISOString') &&
    Number.isFinite(value.getTime())
  );
}

/** Applications replace `Date.prototype.toJSON` to change the format, and the replacement may return anything. */
function isBuiltIn(prototype: object, method: string): boolean {
  const value: unknown = Object.getOwnPropertyDescriptor(prototype, method)?.value;
  return typeof value === 'function' && String(value) === `function ${method}() { [native code] }`;
}

const { __lookupGetter__: lookUpGetter } = Object.prototype as { __lookupGetter__: (key: string | number) => unknown };

/** `__lookupGetter__` allocates no descriptor, and also finds an inherited getter behind a hole in an array. */
function hasGetter(holder: object, key: string | number): boolean {
  return lookUpGetter.call(holder, key) !== undefined;
}

/**
 * Tracks a lower bound of the size of the text that `JSON.stringify` is writing. It lets a replacer stop at the limit,
 * before an oversize value has cost time and memory.
 */
class JsonSize {
  readonly #maxBytes: number;
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Counts one call of the replacer. @returns false if the text will exceed the limit */
  add(holder: unknown, key: string, value: unknown): boolean {
    const isItem = Array.isArray(holder);
    if (!isItem && (value === undefined || typeof value === 'function' || typeof value === 'symbol')) {
      return true;
    }

    this.#bytes += 1 + (isItem ? 0 : key.length) + (typeof value === 'string' ? value.length : 0);
    const ahead = typeof value === 'object' && value !== null ? leastBytesOfMembers(value, this.#maxBytes) : 0;
    return this.#bytes + ahead <= this.#maxBytes;
  }
}

/**
 * `Buffer#toJSON` builds an array of all bytes before the replacer is called, so a Buffer is measured earlier, when the
 * replacer visits the object or array that holds it.
 */
function bufferBytes(value: unknown): number {
  const isBuffer = typeof value === 'object' && types.isUint8Array(value);
  return isBuffer && (value as Buffer).toJSON === (Buffer.prototype as Buffer).toJSON ? value.length : 0;
}

function leastBytesOfMembers(holder: object, maxBytes: number): number {
  if (types.isTypedArray(holder)) {
    return holder.length;
  }

  // Read property descriptors, so that a getter still runs only once.
  const bytesOf = (key: string | number) => bufferBytes(Object.getOwnPropertyDescriptor(holder, key)?.value);
  if (!Array.isArray(holder)) {
    return Object.keys(holder).reduce((sum, key) => sum + bytesOf(key), 0);
  }

  let bytes = holder.length;
  for (let index = 0; index < holder.length && bytes <= maxBytes; index++) {
    bytes += bytesOf(index);
  }
  return bytes;
}
