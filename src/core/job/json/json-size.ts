import { types } from 'node:util';

/**
 * Tracks a lower bound of the size of the text that `JSON.stringify` is writing. It lets a replacer stop at the limit,
 * before an oversize value has cost time and memory.
 */
export class JsonSize {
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
export function bufferBytes(value: unknown): number {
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
