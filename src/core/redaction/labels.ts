import type { Span } from './quoted-values.ts';

/** These may end a longer word, as in `accesstoken` or `PGPASSWORD`. A hyphen stands between two words of a key. */
const distinctWords =
  'pass(?:word|wd|phrase|code)|secret|token|authorization|cookie|credential|signature|credit-?card|' +
  '(?:api|private|access|account|signing|encryption)-?key|sess(?:ion)?-?id';
/** These count only as whole words, or `author`, `compass` and `spinner` would be secrets. */
const shortWords = 'pass|pwd|o?auth|jwt|t?otp|pin|sig|card|cvv|cvc|iban|ssn';
const secretWord = new RegExp(`(?:${distinctWords}|\\b(?:${shortWords}))(?:s|key|hash|number)?\\b`);
const distinctWord = new RegExp(distinctWords, 'i');
/** Names that describe a secret without holding one, such as `tokenCount`, `maxTokens` and `TokenExpiredError`. */
const description =
  /-(?:count|type|length|status|method|enabled|required|at|error|exception|failed|failure|denied|pending|(?:mis)?match)$|\b(?:max|total|input|output)-tokens$/;

/** Whether a key, a label or a parameter with this name has a secret value. */
export function isSecretKey(key: string): boolean {
  const words = (key.match(/[A-Z]+(?![a-z])|[A-Z]?[a-z]+/g) ?? []).join('-').toLowerCase();
  return secretWord.test(words) && !(isName(key) && description.test(words));
}

/** Whether an array's element is the name of the next, as in `['Cookie', 'a=1']`. `['card', 'cash']` is only a list. */
export function namesNextElement(element: string): boolean {
  return isName(element) && distinctWord.test(element) && isSecretKey(element);
}

function isName(text: string): boolean {
  return /^[\w.-]+$/.test(text);
}

/** The part before the value in `token=abc`, `"apiKey": "abc"`, `['Cookie', 'abc']` and `name: 'pin', value: 'abc'`. */
const label =
  /(?<![\w-])((?:api |access |private )?[\w-]{3,})((?:\\*["'\]])?\s*(?:=>|[:=])|\\*["'],(?:\s*(?:\\*["'])?value(?:\\*["'])?\s*:)?)\s*/gi;
/** The words that are excluded follow `Bearer` in a sentence or a challenge. */
const bearerToken = /\b(?:Bearer +(?!token\b|auth|realm=|error=)|bearer +(?=\S{16}))([\w.~+/=-]+)/dg;

/** Finds the secrets that a text labels as such, in linear time. */
export function labelledValues(text: string, isVisible: (rest: string) => boolean = () => false): Span[] {
  const spans: Span[] = [];

  // Every label is examined, because a value may itself be the label of a secret: `credentials: password: abc`.
  for (const { 0: found, 1: key = '', 2: separator = '', index } of text.matchAll(label)) {
    const start = index + found.length;
    if (start < (spans.at(-1)?.end ?? 0) || !isSecretKey(key)) continue;

    const [before, rest] = [text.slice(Math.max(index - 40, 0), index), text.slice(start)];
    const length = isLabel(before, key, separator, rest) && !isVisible(rest) ? valueLength(before, key, rest) : 0;
    if (length > 0) spans.push({ start, end: start + length });
  }
  for (const { indices } of text.matchAll(bearerToken)) {
    spans.push({ start: indices![1]![0], end: indices![1]![1] });
  }

  return spans;
}

function isLabel(before: string, key: string, separator: string, rest: string): boolean {
  if (separator.endsWith(',')) {
    return /\[\s*\\*["']$/.test(before) && namesNextElement(key);
  }

  // Neither `http://auth:8080` nor "invalid card: expired" reveals anything.
  const isHost = /(?:\/\/|@)$/.test(before) && /^\d{1,5}\b/.test(rest);
  return separator !== ':' || !(isHost || (/card$/i.test(key) && /^\w/.test(rest)) || isReason(before, key, rest));
}

/** Plain words, the first of which is no scheme of the `Authorization` header. */
const reason =
  /^(?!(?:basic|bearer|digest|token|negotiate|ntlm|bot|key|apikey)\b)[a-z_]{2,30}(?:$|[,;\n]|\.(?!\S)| \(| [a-z]+(?:$|[\s,;]))/i;

/** Whether the label is the subject of an error, as in `OAuth: invalid_grant` and `Payment authorization: declined`. */
function isReason(before: string, key: string, rest: string): boolean {
  const isInSentence = /^authorization$/i.test(key) && /[a-z](?<!headers?) $/i.test(before);
  return (isInSentence || /^o?auth$/i.test(key)) && reason.test(rest) && !/^\w+[A-Z]/.test(rest);
}

/** A cut may have replaced the middle of a value with an ellipsis. */
const bareValue = /^(?:bearer\s+|basic\s+)?(?:… )?[^\s"',;&)}\]]+(?: … [^\s"',;&)}\]]+)?/i;

/** The length of the value with which `rest` starts. */
function valueLength(before: string, key: string, rest: string): number {
  if (/^[[{]/.test(rest)) return bracketedLength(rest);
  if (/^\\*["'`]/.test(rest)) return quotedLength(rest);

  // A query's parameter, a connection string's, and a header with any scheme or number of cookies.
  const patterns = [
    /[?&]$/.test(before) && /^[^\s&"]*(?: … [^\s&"]+)?/,
    /; ?$/.test(before) && /^[^\r\n;"]*/,
    /authorization|cookie/i.test(key) && /^.*/,
    bareValue,
  ];
  return Math.max(...patterns.map(pattern => (pattern && pattern.exec(rest)?.[0].length) || 0));
}

/** An array or object that was cut takes the rest of the text. */
function bracketedLength(text: string): number {
  let depth = 0;
  for (const { 0: token, index } of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"?|[[\]{}]/g)) {
    if ('[{'.includes(token)) depth++;
    if (']}'.includes(token) && --depth === 0) return index + 1;
  }

  return text.length;
}

/**
 * Each quoting of JSON as a string doubles its backslashes and adds one to each quote, which tells a closing quote from
 * one within the value. A value whose closing quote was cut takes the rest of the line.
 */
function quotedLength(text: string): number {
  let opening: string | undefined;
  for (const { 0: quote, index } of text.matchAll(/(?<!\\)\\*["'`]|\n/g)) {
    if (quote === '\n') return index;
    if (opening === undefined) opening = quote;
    else if (quote.endsWith(opening) && (quote.length - opening.length) % (2 * opening.length) === 0) {
      return index + quote.length;
    }
  }

  return text.length;
}
