/** A value of a JSON text. Repeated keys make several with the same path. */
export interface JsonValue {
  /** A JSON pointer: `/lines/0/price`; '' is the whole text. */
  readonly path: string;
  /** Its own key; null for elements of lists, and for the whole. */
  readonly key: string | null;
  readonly start: number;
  readonly end: number;
}

interface Token {
  readonly text: string;
  readonly start: number;
}

/** A list or an object that is being read. */
interface Open {
  readonly path: string;
  readonly key: string | null;
  readonly start: number;
  readonly isObject: boolean;
  member: string | null;
  index: number;
}

/**
 * All values of a JSON text, outer ones after what is in them. The text isn't parsed into numbers and objects, so that each value
 * stands as it was written.
 *
 * @param text valid JSON
 */
export function* valuesIn(text: string): Generator<JsonValue> {
  const open: Open[] = [];

  for (const token of tokensOf(text)) {
    const inside = open.at(-1);
    switch (token.text) {
      case ',':
        if (inside !== undefined) {
          inside.member = null;
          inside.index++;
        }
        break;
      case ':':
        break;
      case ']':
      case '}':
        if (inside !== undefined) {
          open.pop();
          yield { path: inside.path, key: inside.key, start: inside.start, end: token.start + 1 };
        }
        break;
      default: {
        if (inside?.isObject && inside.member === null) {
          inside.member = JSON.parse(token.text) as string;
          break;
        }
        const place = placeIn(inside);
        if (token.text === '[' || token.text === '{') {
          open.push({ ...place, start: token.start, isObject: token.text === '{', member: null, index: 0 });
        } else {
          yield { ...place, start: token.start, end: token.start + token.text.length };
        }
      }
    }
  }
}

/**
 * Each value on a line of its own. Only whitespace between tokens changes.
 *
 * @param maxLength indentation can multiply the length by 80, so it stops at the first token that exceeds this length
 */
export function indented(text: string, maxLength = Infinity): string {
  let result = '';
  let depth = 0;
  let previous = '';

  for (const { text: token } of tokensOf(text)) {
    const isEnd = token === ']' || token === '}';
    depth -= isEnd ? 1 : 0;
    if (previous === ',' || (isEnd ? !isStart(previous) : isStart(previous))) {
      // Deeper ones stay there, or a text of nothing but brackets would fill the memory.
      result += `\n${'  '.repeat(Math.min(depth, 40))}`;
    }
    result += token === ':' ? ': ' : token;
    if (result.length > maxLength) {
      break;
    }
    depth += isStart(token) ? 1 : 0;
    previous = token;
  }

  return result;
}

/** Indented, unless that would be longer than `maxLength`. */
export function indentedWithin(text: string, maxLength: number): string {
  const result = indented(text, maxLength);
  return result.length > maxLength ? text : result;
}

/** Without any space between the values. */
export function compacted(text: string): string {
  return text.replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, '$1');
}

function* tokensOf(text: string): Generator<Token> {
  for (const found of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]|[^\s[\]{},:"]+/g)) {
    yield { text: found[0], start: found.index };
  }
}

function placeIn(inside: Open | undefined): { path: string; key: string | null } {
  if (inside === undefined) {
    return { path: '', key: null };
  }

  const key = inside.isObject ? inside.member : null;
  const step = (key ?? String(inside.index)).replaceAll('~', '~0').replaceAll('/', '~1');
  return { path: `${inside.path}/${step}`, key };
}

function isStart(token: string): boolean {
  return token === '[' || token === '{';
}
