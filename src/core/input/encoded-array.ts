/** Encodes values as one opaque, URL-safe string, such as a cursor or a group's id. */
export function encodeArray(values: readonly unknown[]): string {
  return Buffer.from(JSON.stringify(values), 'utf8').toString('base64url');
}

/** The values are unchecked, and empty if `text` isn't an encoded array. */
export function decodeArray(text: string): readonly unknown[] {
  try {
    const values: unknown = JSON.parse(Buffer.from(text, 'base64url').toString('utf8'));
    return Array.isArray(values) ? values : [];
  } catch {
    // Each caller rejects missing values with its own error.
    return [];
  }
}
