/** Quotes a subject or a metadata value that wouldn't survive being copied from a page into a text field. */
export function quotedIfUnclear(text: string): string {
  return /^[\s"]|\s$|[\t\n\r]/.test(text) ? JSON.stringify(text) : text;
}

/** The content of a JSON string. Any other text is returned as it is. */
export function unquoted(text: string): string {
  return jsonString.test(text) ? (JSON.parse(text) as string) : text;
}

const jsonString = /^"(?:[^"\\\u0000-\u001f]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"$/;

/** A metadata entry as a job's page displays it, and as the search reads it: `orderId=77`. */
export function metadataLabel(key: string, value: string): string {
  const shownKey = /^$|=|^[[{'‘’“”„]/.test(key) ? JSON.stringify(key) : quotedIfUnclear(key);
  return `${shownKey}=${quotedIfUnclear(value)}`;
}
