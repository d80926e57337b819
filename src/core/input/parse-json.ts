const integer = /^-?\d+$/;

/**
 * Like `JSON.parse`, but an integer literal beyond 2^53 is a bigint. The library writes such a number with an exponent.
 *
 * @param keepsNumbers digits that `JSON.stringify` may have written for a number are read as that number
 */
export function parseJson(text: string, keepsNumbers = false): unknown {
  if (!hasLongDigits(text)) return JSON.parse(text);

  return JSON.parse(text, (_, value: unknown, { source = '' }: { source?: string } = {}) => {
    const isUnsafe = typeof value === 'number' && !Number.isSafeInteger(value) && integer.test(source);
    return isUnsafe && !(keepsNumbers && fitsNumber(source)) ? BigInt(source) : value;
  });
}

/** An integer beyond 2^53 has at least 16 digits. Other texts are parsed without a reviver, which is much faster. */
function hasLongDigits(text: string): boolean {
  return /\d{16}/.test(text) && /(?<![\d."])\d{16}/.test(text);
}

/** Whether the number that these digits are read as is written with the same digits. */
function fitsNumber(digits: string): boolean {
  return String(Number(digits)) === digits;
}

/** The digits that may be a bigint or a number. 1152921504606847000 is a 64-bit id, and how JavaScript writes 2 ** 60. */
export function ambiguousIntegers(text: string): string[] {
  const candidates = (hasLongDigits(text) && text.match(/(?<![\d."])\d{16,}/g)) || [];
  return candidates.filter(digits => fitsNumber(digits) && !Number.isSafeInteger(Number(digits)));
}

/**
 * Versions before 2.0 stored results, signals and the values of steps with `JSON.stringify`, so their ambiguous integers
 * are numbers. A leading space, which that never writes, says that they are bigints.
 */
export function markedAsExact(text: string): string {
  return ambiguousIntegers(text).length > 0 ? ` ${text}` : text;
}

/** Rewrites a text that `markedAsExact` hasn't marked, so that `parseJson` returns its numbers. */
export function asExact(text: string): string {
  return text.startsWith(' ') || ambiguousIntegers(text).length === 0 ? text : stringifyJson(parseJson(text, true));
}

/** The reverse of `parseJson`, for values that need no checks. */
export function stringifyJson(value: unknown): string {
  return JSON.stringify(value, (_, member: unknown) => exactMember(member));
}

/** Whether `JSON.stringify` would write this number with digits that `parseJson` reads as a bigint. */
export function needsExponent(value: number): boolean {
  return Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < 1e21;
}

/** What a replacer returns, so that `parseJson` restores a bigint or a large number. */
export function exactMember(member: unknown): unknown {
  if (typeof member === 'bigint') return rawJson(String(member));
  return typeof member === 'number' && needsExponent(member) ? rawJson(member.toExponential()) : member;
}

function rawJson(text: string): object {
  return (JSON as unknown as { rawJSON(text: string): object }).rawJSON(text);
}
