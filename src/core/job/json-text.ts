import { types } from 'node:util';
import { InvalidSubmissionError } from '../basics/errors.ts';
import { exactMember, needsExponent } from '../input/parse-json.ts';
import { byteLength } from '../basics/text.ts';
import { hidesState, lossOf, lossOfId, markerOf, type Loss } from './lost-values.ts';
import { isIdField, type KeylessEntity } from './missing-id.ts';

/** `JSON.stringify` is recursive. It may handle somewhat deeper values, depending on the free call stack. */
const maxDepth = 1000;

export interface JsonRules {
  readonly maxBytes: number;
  /** Whether a part that JSON loses is stored as a marker. Otherwise it is refused. */
  readonly marks?: ((loss: Loss) => boolean) | undefined;
  /** Whether `undefined` in an array, as `Promise.all()` returns it, becomes null. Otherwise it is a loss. */
  readonly allowsEmptyItems?: boolean | undefined;
  /** Whether a schema decides what a bigint is read as, and which fields are optional. */
  readonly hasSchema?: boolean;
  /** With it, an id that isn't generated yet is a loss. */
  readonly keyless?: KeylessEntity | undefined;
  /** Whether the value itself, or each of its items, is an id. */
  readonly isId?: boolean | undefined;
}

export interface JsonText {
  text: string;
  /** The names of the properties such as `id` or `orderId` that are `undefined` or `'undefined'`. */
  undefinedIds: string[] | undefined;
}

/**
 * Serializes a value. Getters and `toJSON` run once, during this call. A property that is `undefined`, a function or a
 * symbol is omitted.
 *
 * @throws InvalidSubmissionError
 */
export function jsonText(value: unknown, rules: JsonRules): JsonText {
  const json: JsonText = { text: '', undefinedIds: undefined };
  const isPlain = bytesLeftAfter(value, rules.maxBytes, 0) >= 0;
  json.text = isPlain ? JSON.stringify(value) : checkedText(value, rules, json);
  if (byteLength(json.text) > rules.maxBytes) throw oversize();

  return json;
}

export function oversize(): InvalidSubmissionError {
  return new InvalidSubmissionError(
    'payload',
    'be at most 1,000,000 bytes as UTF-8. Store large data elsewhere, and pass its id',
  );
}

/** Serializes with a replacer that checks each value, and stops once the JSON is known to be too long. */
function checkedText(value: unknown, rules: JsonRules, json: JsonText): string {
  if (bufferBytes(value) > rules.maxBytes) throw oversize();

  const path = new JsonPath();
  const size = new JsonSize(rules.maxBytes);
  try {
    return JSON.stringify(value, function (this: object, key, member: unknown) {
      path.enter(this, key, member);
      const field = isUndefinedId(member, rules) ? idFieldOf(this, path, rules) : undefined;
      if (field !== undefined && !json.undefinedIds?.includes(field)) (json.undefinedIds ??= []).push(field);

      const entity = field && rules.keyless?.(field);
      const stored = entity
        ? lost(lossOfId(entity), member, path, rules)
        : storedMember(this, key, member, path, rules);
      path.replace(stored);
      if (!size.add(this, key, stored)) throw oversize();
      return stored;
    });
  } catch (error) {
    throw error instanceof InvalidSubmissionError ? error : notSerializable(error, path);
  }
}

/** @param member what the `toJSON` of `holder[key]` has returned, if it has one */
function storedMember(holder: object, key: string, member: unknown, path: JsonPath, rules: JsonRules): unknown {
  const isOmitted = member === undefined || typeof member === 'function' || typeof member === 'symbol';
  const isItem = Array.isArray(holder);
  if (isOmitted && (isItem ? member === undefined && rules.allowsEmptyItems : path.depth > 1)) return member;

  const loss = lossOf(member, Object.getOwnPropertyDescriptor(holder, key)?.value);
  const isStorable = loss === null || (typeof member === 'bigint' && rules.hasSchema);

  return isStorable ? exactMember(member) : lost(loss, member, path, rules);
}

function lost(loss: Loss, member: unknown, path: JsonPath, rules: JsonRules): object {
  if (rules.marks?.(loss)) return markerOf(loss, member);

  const advice = loss.advice ?? (member === undefined && path.depth <= 1 ? '. For a job without data, pass null' : '');
  throw new InvalidSubmissionError('payload', `${loss.rule}; ${String(path)} is ${loss.what}${advice}`);
}

/** A schema refuses `undefined` for a required field, but not what `String()` makes of it. */
function isUndefinedId(member: unknown, { hasSchema }: JsonRules): boolean {
  return member === 'undefined' || (member === undefined && !hasSchema);
}

/** The name of the id that the current value is, as a property such as `orderId` or an item of `orderIds`. */
function idFieldOf(holder: object, path: JsonPath, { isId }: JsonRules): string | undefined {
  if (isId && path.depth <= 2) return 'id';

  const name = Array.isArray(holder) ? /^(.*)s$/.exec(path.keyAt(-2))?.[1] : path.keyAt(-1);
  return name !== undefined && isIdField(name) ? name : undefined;
}

function notSerializable(cause: unknown, path: JsonPath): InvalidSubmissionError {
  const cycle = path.isCycle ? `; ${String(path)} refers to an object that contains it` : '';
  const rule =
    path.depth > maxDepth
      ? 'be nested at most 1,000 levels deep'
      : `be JSON-serializable: no cycle, no \`toJSON\` that throws${cycle}`;

  return new InvalidSubmissionError('payload', rule, { cause });
}

/** Formats the keys that lead to a field, with numbers for array indexes: `lines[1].price`, in backticks. */
export function fieldName(keys: ReadonlyArray<string | number>): string {
  const steps = keys.map(key => (typeof key === 'number' ? `[${key}]` : `.${key}`));
  return `\`${steps.join('').replace(/^\./, '')}\``;
}

/** Tracks the path of the value that `JSON.stringify` is visiting, for error messages. */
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

  /** Records what the replacer returns for the current value, because that is the holder of the next ones. */
  replace(value: unknown): void {
    this.#values[this.#values.length - 1] = value;
  }

  get depth(): number {
    return this.#keys.length;
  }

  keyAt(index: number): string {
    return this.#keys.at(index)!;
  }

  get isCycle(): boolean {
    return this.#values.indexOf(this.#values.at(-1)) < this.#values.length - 1;
  }

  toString(): string {
    const keys = this.#keys.slice(1).map((key, index) => (Array.isArray(this.#values[index]) ? Number(key) : key));
    return keys.length === 0 ? 'the payload' : fieldName(keys);
  }
}

/** Deeper values aren't inspected, which also ends the inspection of a cycle. */
const maxPlainDepth = 100;
const notPlain = -Infinity;

/**
 * Subtracts a lower bound of the value's JSON size from `bytes`. Negative if it doesn't fit, or isn't plain data: strings,
 * finite numbers, booleans, null, valid Dates, and arrays and objects of these, for which `JSON.stringify` needs no
 * replacer. Runs none of the application's code: a getter, a `toJSON` or a proxy isn't plain, and so still runs only
 * once, when the value is serialized.
 */
function bytesLeftAfter(value: unknown, bytes: number, depth: number): number {
  if (typeof value === 'string') {
    return bytes - 1 - value.length;
  }
  if (typeof value !== 'object' || value === null) {
    const isPlainNumber = Number.isFinite(value) && !needsExponent(value as number);
    return value === null || typeof value === 'boolean' || isPlainNumber ? bytes - 1 : notPlain;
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

  const isRecord = Object.getPrototypeOf(value) === Object.prototype || isDataInstance(value);
  return isRecord ? afterProperties(value as Record<string, unknown>, bytes - 1, depth + 1) : notPlain;
}

function isDataInstance(value: object): boolean {
  const isSpecial = types.isBoxedPrimitive(value) || types.isModuleNamespaceObject(value);
  return !isSpecial && !('__meta' in value) && !('getUnitOfWork' in value) && !hidesState(value);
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
    bytes =
      hasGetter(items, index) || items[index] === 'undefined' ? notPlain : bytesLeftAfter(items[index], bytes, depth);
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
    if ((value === undefined || value === 'undefined') && isIdField(key)) return notPlain;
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
