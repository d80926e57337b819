/**
 * Control characters, including bidirectional and invisible ones, and lone surrogates. A stored string may contain any
 * of them, and a terminal would interpret them.
 */
export const controlCharacters = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** Escapes control characters (`\u001b`), so that an untrusted string prints safely on one line. */
export function escapeControlCharacters(text: string): string {
  return text.replace(controlCharacters, character => shortEscapes[character] ?? escaped(character));
}

/** Serializes a value as JSON that is safe to print on a terminal and parses back to the same value. */
export function terminalSafeJson(value: unknown, space?: number): string {
  const text = JSON.stringify(value, null, space);
  // Any raw line feed is formatting, because `stringify` has already escaped those inside strings.
  return text.replace(controlCharacters, character => (character === '\n' ? character : escaped(character)));
}

function escaped(character: string): string {
  return Array.from({ length: character.length }, (_, index) => {
    return `\\u${character.charCodeAt(index).toString(16).padStart(4, '0')}`;
  }).join('');
}
