/** Formats a value for an error message. The output is short, and omits the contents of objects such as payloads. */
export function shown(value: unknown): string {
  try {
    if (value instanceof Date) {
      return Number.isNaN(value.getTime()) ? 'an invalid Date' : value.toISOString();
    }
    if (Array.isArray(value)) {
      return `an array of length ${value.length}`;
    }
    if (isPlain(value)) {
      const keys = Object.keys(value).join(', ').slice(0, 100);
      return keys === '' ? 'an empty object' : `an object with keys ${keys}`;
    }

    return typeof value === 'string' ? `'${value.slice(0, 100)}'` : String(value).slice(0, 100);
  } catch {
    // An object without a prototype, or one whose toString throws.
    return `a value of type ${typeof value}`;
  }
}

/** Whether `String(value)` would return only `[object Object]`. */
function isPlain(value: unknown): value is object {
  return Object.prototype.toString.call(value) === '[object Object]' && String(value) === '[object Object]';
}
