/** White space or a comment. Tracing agents and `onQuery` hooks add comments before or after any statement. */
const filler = String.raw`\s|/\*(?:[^*]|\*(?!/))*\*/|(?:--|#)[^\n]*(?:\n|$)`;

/** Matches a statement that starts with `words`, in any case and after any comments. */
export function startingWith(words: RegExp): RegExp {
  return new RegExp(`^(?:${filler})*(?:${words.source})`, 'i');
}

/** Matches a statement that consists of `words`, in any case and between any comments. */
export function consistingOf(words: RegExp): RegExp {
  return startingWith(new RegExp(`(?:${words.source})(?:;|${filler})*$`));
}

/** Matches the first statement of a transaction, as Kysely and knex send it. */
export const beginsTransaction = startingWith(/(begin|start transaction|set transaction)\b/);

/** Matches a statement that names one of the library's tables. */
export const libraryTable = /["`]durable_/;
