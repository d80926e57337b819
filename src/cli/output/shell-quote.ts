import { controlCharacters } from './control-characters.ts';

/** Quotes a user-supplied string as one shell argument, for a command that the user may copy. */
export function shellQuote(text: string): string {
  if (text.search(controlCharacters) === -1) {
    return /^[\w.,:@/+-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
  }

  // Control characters can only be printed as escapes, which the shell reads only within $'…'.
  return `$'${text.replace(/['\\]/g, '\\$&').replace(controlCharacters, escapedBytes)}'`;
}

/** Bytes, because `\u` depends on the shell's version and locale. */
function escapedBytes(character: string): string {
  return Buffer.from(character).toString('hex').replace(/../g, '\\x$&');
}
