import type { Value } from '../statement.ts';

/** The characters that MikroORM escapes with a backslash, which `NO_BACKSLASH_ESCAPES` would read as text. */
const escaped = /[\0\b\t\n\r\x1a"'\\]/;

/** Makes MikroORM inline a value as SQL that means the same under every `sql_mode`. */
export function inlineValue(value: Value): unknown {
  return typeof value === 'string' && escaped.test(value) ? new TextLiteral(value) : value;
}

/** A class, because MikroORM would serialize a plain object as JSON. */
class TextLiteral {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }

  /**
   * Quotes are doubled, which every mode understands. Backslashes are doubled too, and the server undoes that unless its
   * parser has: the literal of two backslashes is read in the same way as those in the text.
   */
  toSqlString(): string {
    const quoted = `'${this.text.replaceAll("'", "''")}'`;
    const pair = String.raw`'\\'`;

    return quoted.includes('\\') ? `replace(${quoted.replaceAll('\\', '\\\\')}, ${pair}, left(${pair}, 1))` : quoted;
  }
}
