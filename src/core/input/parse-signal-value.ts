import { parseJson } from './parse-json.ts';

interface SignalValue {
  readonly value: unknown;
  /** Says what parsing has lost of the text, such as the last digits of a fraction. Null if nothing. */
  readonly loss: string | null;
}

const maxNamed = 5;

/** Parses the JSON that an operator has typed. A blank string is null. @returns the error if it isn't JSON */
export function parseSignalValue(text: string): SignalValue | SyntaxError {
  const json = text.trim() || 'null';
  let value: unknown;
  try {
    value = parseJson(json);
  } catch (error) {
    return error as SyntaxError;
  }

  const losses = [...new Set(lossesIn(json))];
  const rest = losses.length > maxNamed ? ` These are ${maxNamed} of ${losses.length} such problems.` : '';

  return { value, loss: losses.length === 0 ? null : losses.slice(0, maxNamed).join(' ') + rest };
}

/** In valid JSON without escapes: a string, with its colon if it is a key, a number, or a brace. */
const token = /("[^"]*")(\s*:)?|(-?\d[\d.e+-]*)|[{}]/gi;

function* lossesIn(json: string): Generator<string> {
  const keysByDepth: Array<Set<string>> = [];

  // Escapes are blanked first, because a pattern for them overflows the stack on a long string.
  for (const match of json.replace(/\\./g, '__').matchAll(token)) {
    const [text, string, colon, number] = match;
    if (text === '{') {
      keysByDepth.push(new Set());
    } else if (text === '}') {
      keysByDepth.pop();
    } else if (number !== undefined && !isPreserved(number)) {
      yield `The number ${number.slice(0, 100)} is read as ${Number(number)}. To keep its digits, put it in double quotes.`;
    } else if (colon !== undefined) {
      const key = JSON.parse(json.slice(match.index, match.index + string!.length)) as string;
      if (keysByDepth.at(-1)!.has(key)) {
        yield `The key ${JSON.stringify(key.slice(0, 100))} is repeated, and only its last value is read. Remove the others.`;
      }
      keysByDepth.at(-1)!.add(key);
    }
  }
}

/** Whether the number is stored with the same value, however it is spelt. */
function isPreserved(typed: string): boolean {
  if (/^-?\d+$/.test(typed)) return true;

  const number = Number(typed);
  // Programs in other languages print a fraction with 17 digits, as in 0.10000000000000001 for 0.1.
  const spellings = Number.isInteger(number) ? [String(number)] : [String(number), number.toPrecision(17)];

  return spellings.map(significantDigits).includes(significantDigits(typed));
}

function significantDigits(number: string): string {
  return /[1-9](\d*[1-9])?/.exec(number.replace(/e.*|\./gi, ''))?.[0] ?? '';
}
