import { types } from 'node:util';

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
export function hasNoJson(value: unknown): boolean {
  return (
    types.isMap(value) ||
    types.isSet(value) ||
    types.isWeakMap(value) ||
    types.isWeakSet(value) ||
    types.isPromise(value) ||
    types.isNativeError(value) ||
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
