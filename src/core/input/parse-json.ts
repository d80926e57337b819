const integer = /^-?\d+$/;

/**
 * Like `JSON.parse`, but an integer whose digits a number would change is a bigint. Whatever `JSON.stringify` has written
 * for a number is still a number.
 *
 * @param isExact every integer beyond 2^53 is a bigint
 */
export function parseJson(text: string, isExact = false): unknown {
  if (!hasLongDigits(text)) return JSON.parse(text);

  return JSON.parse(text, (_, value: unknown, { source = '' }: { source?: string } = {}) => {
    const isUnsafe = typeof value === 'number' && !Number.isSafeInteger(value) && integer.test(source);
    return isUnsafe && (isExact || !fitsNumber(source)) ? BigInt(source) : value;
  });
}

/** An integer beyond 2^53 has at least 16 digits. Other texts are parsed without a reviver, which is much faster. */
export function hasLongDigits(text: string): boolean {
  return /\d{16}/.test(text) && /(?<![\d."])\d{16}/.test(text);
}

/** Whether the number that these digits are read as is written with the same digits. */
export function fitsNumber(digits: string): boolean {
  return String(Number(digits)) === digits;
}

/** Whether the text may have an integer beyond 2^53 that `parseJson` reads as a number. */
export function hasUnsafeNumber(text: string): boolean {
  const candidates = text.match(/(?<![\d."])\d{16,}/g) ?? [];
  return candidates.some(digits => fitsNumber(digits) && !Number.isSafeInteger(Number(digits)));
}

/** The reverse of `parseJson`, for values that need no checks. */
export function stringifyJson(value: unknown): string {
  return JSON.stringify(value, (_, member: unknown) => (typeof member === 'bigint' ? rawInteger(member) : member));
}

export function rawInteger(value: bigint): object {
  return (JSON as unknown as { rawJSON(text: string): object }).rawJSON(String(value));
}
