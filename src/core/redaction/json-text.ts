/** The position of a value in a JSON string. Duplicate keys produce several values with the same path. */
export interface JsonValue {
  /** A JSON pointer, such as `/lines/0/price`. `''` is the root. */
  readonly path: string;
  /** The value's key; null for array elements and for the root. */
  readonly key: string | null;
  readonly start: number;
  readonly end: number;
}

interface Token {
  readonly text: string;
  readonly start: number;
}

/** An array or object whose closing bracket hasn't been read yet. */
interface OpenContainer {
  readonly path: string;
  readonly key: string | null;
  readonly start: number;
  readonly isObject: boolean;
  member: string | null;
  index: number;
}

/**
 * Yields every value of a JSON string, children before their container. It yields positions instead of parsed numbers
 * and objects, so that each value keeps its source text.
 *
 * @param text valid JSON
 */
export function* valuesIn(text: string): Generator<JsonValue> {
  const open: OpenContainer[] = [];

  for (const token of tokensOf(text)) {
    const container = open.at(-1);
    switch (token.text) {
      case ',':
        if (container !== undefined) {
          container.member = null;
          container.index++;
        }
        break;
      case ':':
        break;
      case ']':
      case '}':
        if (container !== undefined) {
          open.pop();
          yield { path: container.path, key: container.key, start: container.start, end: token.start + 1 };
        }
        break;
      default: {
        if (container?.isObject && container.member === null) {
          container.member = JSON.parse(token.text) as string;
          break;
        }
        const position = positionIn(container);
        if (token.text === '[' || token.text === '{') {
          open.push({ ...position, start: token.start, isObject: token.text === '{', member: null, index: 0 });
        } else {
          yield { ...position, start: token.start, end: token.start + token.text.length };
        }
      }
    }
  }
}

/**
 * Pretty-prints JSON, one value per line. Only whitespace between tokens changes.
 *
 * @param maxLength each line may gain up to 80 spaces of indentation, so output stops at the first token beyond this
 * length
 */
export function indented(text: string, maxLength = Infinity): string {
  let result = '';
  let depth = 0;
  let previous = '';

  for (const { text: token } of tokensOf(text)) {
    const isEnd = token === ']' || token === '}';
    depth -= isEnd ? 1 : 0;
    if (previous === ',' || (isEnd ? !isStart(previous) : isStart(previous))) {
      // Limit the indentation, or deeply nested brackets would exhaust memory.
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

/** Removes all whitespace between JSON tokens. */
export function compacted(text: string): string {
  return Array.from(tokensOf(text), token => token.text).join('');
}

/** A string without its closing quote takes the rest of the text. */
export function* tokensOf(text: string): Generator<Token> {
  const pattern = /["[\]{},:]|[^\s[\]{},:"]+/g;

  for (let found = pattern.exec(text); found !== null; found = pattern.exec(text)) {
    if (found[0] === '"') pattern.lastIndex = stringEnd(text, found.index) ?? text.length;
    yield { text: text.slice(found.index, pattern.lastIndex), start: found.index };
  }
}

/** Not a regular expression, which overflows its stack on a string with millions of escapes. */
function stringEnd(text: string, start: number): number | undefined {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let before = at - 1;
    while (text[before] === '\\') before--;
    if ((at - before) % 2 === 1) return at + 1;
  }

  return undefined;
}

function positionIn(container: OpenContainer | undefined): { path: string; key: string | null } {
  if (container === undefined) {
    return { path: '', key: null };
  }

  const key = container.isObject ? container.member : null;
  const step = (key ?? String(container.index)).replaceAll('~', '~0').replaceAll('/', '~1');
  return { path: `${container.path}/${step}`, key };
}

function isStart(token: string): boolean {
  return token === '[' || token === '{';
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
