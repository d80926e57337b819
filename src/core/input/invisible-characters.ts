/**
 * Control characters, including bidirectional and invisible ones, and lone surrogates. A stored string may contain any
 * of them, and a terminal would interpret them.
 */
export const controlCharacters = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** Escapes control characters (`\u001b`), so that an untrusted string prints safely on one line. */
export function escapeControlCharacters(text: string): string {
  return text.replace(controlCharacters, character => shortEscapes[character] ?? unicodeEscape(character));
}

/** Also escapes characters that only look like a space, because they may be the reason why a value is invalid. */
export function escapeInvisible(text: string): string {
  return escapeControlCharacters(text).replace(/[^\S ]/g, unicodeEscape);
}

export function unicodeEscape(character: string): string {
  return Array.from({ length: character.length }, (_, index) => {
    return `\\u${character.charCodeAt(index).toString(16).padStart(4, '0')}`;
  }).join('');
}

/** Whether a string begins or ends with whitespace or an invisible character, as pasted text often does. */
export function isPadded(text: string): boolean {
  return /^[\s\p{Cf}]|[\s\p{Cf}]$/u.test(text);
}
