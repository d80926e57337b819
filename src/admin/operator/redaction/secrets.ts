import { escapeInvisible } from '../../../core/input/invisible-characters.ts';
import type { JobDetails } from '../../../index.ts';
import { valuesIn, type JsonValue } from './json-text.ts';
import { mask, minSecretLength, quotedValues, withMasks, type Span } from './quoted-values.ts';
import { urlPasswordEnds, urlPasswords, urlPasswordsInLiteral } from './url-passwords.ts';
import type { Redact, RedactOptions } from './options.ts';

/** The value of a key that contains one of these words is redacted. */
const secretWords: ReadonlySet<string> = new Set(
  [
    ['password', 'passwd', 'passphrase', 'secret', 'token', 'authorization', 'cookie', 'apikey', 'credential'],
    ['card', 'cvv', 'cvc', 'iban', 'ssn'],
  ]
    .flat()
    .flatMap(word => [word, `${word}s`]),
);

/** A payload with each secret replaced by a placeholder that names its path, so it can be edited and then restored. */
export interface Redacted {
  readonly text: string;
  /** The stored JSON of each hidden value or URL password, by placeholder. */
  readonly hidden: ReadonlyMap<string, string>;
}

export function redacted(text: string, redact: RedactOptions['redact'], job: JobDetails): Redacted {
  const hidden = new Map<string, string>();
  const parts: string[] = [];
  const repeats = new Map<string, number>();
  let offset = 0;
  for (const { path, start, end, isInUrl } of hiddenValues(text, redact, job)) {
    const stored = text.slice(start, end);
    const placeholder = placeholderFor(isInUrl ? passwordName(path) : path, repeats);
    hidden.set(placeholder, isInUrl ? `"${stored}"` : stored);
    parts.push(text.slice(offset, start), isInUrl ? escaped(placeholder) : JSON.stringify(placeholder));
    offset = end;
  }
  parts.push(text.slice(offset));

  return { text: parts.join(''), hidden };
}

/**
 * Redacts a string such as an error: values after a key like `password`, the passwords of URLs, and the values hidden
 * in the payload.
 */
export function withoutSecrets(text: string, options: RedactOptions, hidden?: Iterable<string>): string {
  return createRedactor(options, hidden)(text);
}

/**
 * Like `withoutSecrets()`, but reusable for several strings.
 *
 * @param hidden the values hidden in the payload. Omit it if the payload isn't loaded
 * @param isVisible whether the user can read the text after a secret key elsewhere, so that it needs no mask
 */
export function createRedactor(
  { redact }: RedactOptions,
  hidden?: Iterable<string>,
  isVisible: (rest: string) => boolean = () => false,
): (text: string) => string {
  if (redact === 'none') {
    return text => text;
  }

  const values = [...new Set([...(hidden ?? [])].flatMap(scalarsOf).map(withoutColors))].filter(Boolean);
  if (values.length > maxValues) {
    return () => mask;
  }

  return original => {
    const plain = withoutColors(original);
    const text = hidden === undefined ? plain.replace(stepSuffix, `$1${mask}`) : plain;
    // All rules read the same text, because one rule's mask could cover the key or the `@` that another looks for.
    const spans = [
      ...quotedValues(text, values),
      ...assignedValues(text, isVisible),
      ...urlPasswords(text, true),
      ...urlPasswordEnds(text),
    ];
    const masked = maskCutWords(withMasks(text, spans));

    return masked === plain ? original : masked;
  };
}

/** Removes ANSI color codes, raw or escaped, which would separate a key from its value. */
export function withoutColors(text: string): string {
  return text.replace(/(?:(?:\u001b|\\{1,4}(?:u001[bB]|x1[bB]|033))\[|\u009b)[\d;:]*[mK]/g, '');
}

/** The middle that a long message has lost may have held the key of the value with which the message continues. */
function maskCutWords(text: string): string {
  return text.replace(/ … [^\s"',;&)}\]]{16,}/g, (found, index: number) =>
    index < minCutOffset ? found : ` … ${mask}`,
  );
}

/** No message is cut before this offset, so an earlier ellipsis is the application's, or stands for a number in a group. */
const minCutOffset = 700;

/**
 * Finds the value after each secret key in free text, as in `token=abc`. Examines every key, because a value, masked or
 * not, may itself be the key of a secret: `credentials: password: abc`.
 */
function assignedValues(text: string, isVisible: (rest: string) => boolean): Span[] {
  const spans: Span[] = [];
  let offset = 0;

  for (const { 0: found, 1: key, index } of text.matchAll(assignedKey)) {
    const start = index + found.length;
    const isJsonKey = /[{,]\\?"$/.test(text.slice(Math.max(index - 3, 0), index));
    const isSecret = start >= offset && (isJsonKey ? isSecretKey(key!) : precedesSecret(key!));
    const length = isSecret && !isVisible(text.slice(start)) ? valueLength(text.slice(start)) : 0;
    if (length > 0) {
      spans.push({ start, end: start + length });
      offset = start + length;
    }
  }

  return spans;
}

/** The length of the value with which a text starts. A JSON array or object that was cut takes the rest of the text. */
function valueLength(text: string): number {
  if (!/^[[{][\s[{]*["\d]/.test(text)) {
    return assignedValue.exec(text)?.[0].length ?? 0;
  }

  let depth = 0;
  for (const { 0: token, index } of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"?|[[\]{}]/g)) {
    if ('[{'.includes(token)) depth++;
    if (']}'.includes(token) && --depth === 0) return index + 1;
  }

  return text.length;
}

/**
 * The most payload secrets that `createRedactor()` searches a string for. More would take seconds, so the whole string
 * is masked instead.
 */
const maxValues = 2000;

/** A quick test that every secret key passes. Splitting each key of a payload into words is much slower. */
const partOfSecretWord = new RegExp([...secretWords].map(word => [...word].join('[^a-z]*')).join('|'), 'i');

export function isSecretKey(key: string): boolean {
  if (!partOfSecretWord.test(key)) {
    return false;
  }

  const words = key.match(/[A-Z]+(?![a-z])|[A-Z]?[a-z]+/g)?.map(word => word.toLowerCase()) ?? [];
  return words.some((word, index) => secretWords.has(word) || secretWords.has(word + (words[index + 1] ?? '')));
}

/** Whether a key in free text precedes a secret. `card` doesn't: "invalid card: expired" reveals nothing. */
function precedesSecret(key: string): boolean {
  return isSecretKey(key.replace(/card/gi, '-'));
}

/** A step's name as the library's errors and stack frames quote it. Without the payload, any suffix may be a secret. */
const stepSuffix =
  /((?:\b(?:step|signal|batch|(?:page|cursor|members|error) of) |at job\.\w+\()"[^\s":]+:)(?:[^"\\\n]|\\.)+/g;
/** The part before the value in `token=abc`, `"apiKey": "abc"` and `Authorization: Bearer abc`. */
const assignedKey = /([\w-]{3,64})(?:\\?["'])?\s*[:=]\s*/g;
/**
 * A quoted or bare value. The quotes are escaped in JSON that is itself quoted as a string: `{\"token\":\"abc\"}`. A cut
 * may have removed the closing quote, or replaced the value's middle with an ellipsis.
 */
const assignedValue =
  /^(?:bearer\s+|basic\s+)?(?:\\".*?(?<!\\)\\"|"[^"\\\n]*(?:\\.[^"\\\n]*)*"|"[^"\n]*"|'[^'\n]*'|\\?["'][^\s,;)}\]].*|(?:… )?[^\s"',;&)}\]]+(?: … [^\s"',;&)}\]]+)?)/i;

/**
 * Limits per payload, in characters. `maxExamined`: all paths and values passed to a custom `redact` function.
 * `maxPaths`: all paths in placeholders.
 */
const maxExamined = 20_000_000;
const maxPaths = 4_000_000;

interface HiddenValue extends JsonValue {
  /** Whether it is only the password of a URL within the string at `path`. */
  readonly isInUrl?: boolean;
}

/**
 * The outermost hidden values, from left to right. Paths and nested values can add up to the square of the payload's
 * length, so a payload beyond `maxExamined` or `maxPaths` is hidden whole.
 */
function hiddenValues(text: string, redact: RedactOptions['redact'], job: JobDetails): readonly HiddenValue[] {
  const whole = [{ path: '', key: null, start: text.length - text.trimStart().length, end: text.trimEnd().length }];
  if (redact === 'none' || redact === 'all') {
    return redact === 'all' ? whole : [];
  }

  const found: HiddenValue[] = [];
  // The starts of the members whose key has a URL password. Paths repeat keys, so their object is hidden whole.
  const urlMembers: number[] = [];
  let examined = 0;
  for (const value of valuesIn(text)) {
    examined += redact === 'secrets' ? 0 : value.path.length + value.end - value.start;
    if (examined > maxExamined) {
      return whole;
    }
    const urlMembersBefore = urlMembers.findLastIndex(start => start < value.start) + 1;
    const hasUrlMember = urlMembers.splice(urlMembersBefore).length > 0;
    if (value.key?.includes('/') && urlPasswords(value.key).length > 0) {
      urlMembers.push(value.start);
    }

    if (isHidden(value, text, redact, job) || hasUrlMember) {
      // A container is yielded after its children, and replaces those that were found.
      while (found.length > 0 && found.at(-1)!.start >= value.start) {
        found.pop();
      }
      found.push(value);
    } else {
      for (const { start, end } of urlPasswordsInLiteral(text.slice(value.start, value.end))) {
        found.push({ ...value, start: value.start + start, end: value.start + end, isInUrl: true });
      }
    }
  }

  return found.reduce((sum, { path }) => sum + path.length, 0) > maxPaths ? whole : found;
}

function isHidden(
  { path, key, start, end }: JsonValue,
  text: string,
  redact: Redact | 'secrets',
  job: JobDetails,
): boolean {
  return redact === 'secrets'
    ? key !== null && isSecretKey(key)
    : redact(path, JSON.parse(text.slice(start, end)), job);
}

/** Differs from every path, so that a URL's password is never restored as a whole value, which would be displayed. */
export function passwordName(path: string): string {
  return path === '' ? 'password' : `password ${path}`;
}

/** For a duplicate key or several URLs in a string, placeholders after the first get a numeric suffix. */
export function placeholderFor(path: string, repeats: Map<string, number>): string {
  const count = (repeats.get(path) ?? 0) + 1;
  repeats.set(path, count);

  return `‹hidden ${path === '' ? 'payload' : path}›${count === 1 ? '' : count}`;
}

export function pathOf(placeholder: string): string {
  const [, name = ''] = /^‹hidden (.*)›\d*$/s.exec(placeholder) ?? [];
  return name === 'payload' ? '' : name;
}

/** The spellings of each string and number in a hidden JSON value that has at least `minSecretLength` characters. */
function scalarsOf(stored: string): string[] {
  const scalars: string[] = [];
  for (const { start, end } of valuesIn(stored)) {
    if (/["\d-]/.test(stored[start]!)) {
      const text = stored.slice(start, end);
      scalars.push(text.startsWith('"') ? (JSON.parse(text) as string) : text);
    }
  }

  // An error may quote a string as it is, escaped as in JSON, or as the library's own messages escape it. A logged
  // request whose body is JSON has it escaped twice. A client decodes the percent escapes of a URL's password.
  return scalars
    .filter(text => text.length >= minSecretLength)
    .flatMap(text => [text, escaped(text), escaped(escaped(text)), escapeInvisible(text), percentDecoded(text)]);
}

/** Unlike `decodeURIComponent()`, it accepts a stray `%`. */
function percentDecoded(text: string): string {
  return text.replace(/(?:%[\da-f]{2})+/gi, found => Buffer.from(found.replaceAll('%', ''), 'hex').toString());
}

export function escaped(text: string): string {
  return JSON.stringify(text).slice(1, -1);
}
