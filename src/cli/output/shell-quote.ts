/** Quotes a user-supplied string as one shell argument, for a command that the user may copy. */
export function shellQuote(text: string): string {
  return /^[\w.,:@/+-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}
