import { escapeInvisible } from '../../core/input/invisible-characters.ts';
import type { JobDetails } from '../../index.ts';
import { valuesIn, type JsonValue } from './json-text.ts';
import { mask, maskValues, minSecretLength } from './quoted-values.ts';
import type { CheckedOptions, Redact } from '../options.ts';
import { BadRequestError } from '../http/http-errors.ts';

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
  /** The stored JSON of each hidden value, by placeholder. */
  readonly hidden: ReadonlyMap<string, string>;
}

export function redacted(text: string, redact: CheckedOptions['redact'], job: JobDetails): Redacted {
  const hidden = new Map<string, string>();
  const parts: string[] = [];
  const repeats = new Map<string, number>();
  let offset = 0;
  for (const { path, start, end } of hiddenValues(text, redact, job)) {
    const stored = text.slice(start, end);
    const placeholder = placeholderFor(path, repeats);
    hidden.set(placeholder, stored);
    parts.push(text.slice(offset, start), JSON.stringify(placeholder));
    offset = end;
  }
  parts.push(text.slice(offset));

  return { text: parts.join(''), hidden };
}

/**
 * Replaces the placeholders with the stored values. A value is restored only at its original path, because it might not
 * be redacted at another.
 *
 * @param edited valid JSON
 * @throws BadRequestError
 */
export function restored(edited: string, hidden: Redacted['hidden']): string {
  const parts: string[] = [];
  let offset = 0;
  for (const { path, start, end } of valuesIn(edited)) {
    const text = edited.slice(start, end);
    const placeholder = text.startsWith('"') ? (JSON.parse(text) as string) : '';
    const stored = hidden.get(placeholder);
    if (stored !== undefined && pathOf(placeholder) === path) {
      parts.push(edited.slice(offset, start), stored);
      offset = end;
    } else if (isAltered(placeholder, hidden)) {
      throw new BadRequestError(
        `${placeholder} doesn’t match a stored value. Restore the original placeholder, or enter a new value.`,
      );
    }
  }
  parts.push(edited.slice(offset));

  const whole = parts.join('');
  const candidates = whole.includes('‹hidden ') ? [...hidden.keys()] : [];
  const left = candidates.find(placeholder => whole.includes(JSON.stringify(placeholder).slice(1, -1)));
  if (left !== undefined) {
    throw new BadRequestError(`${left} can’t be moved. Return it to its original position, or enter a new value.`);
  }

  return whole;
}

/** Detects an edited placeholder, which would otherwise be stored as the value. */
function isAltered(text: string, hidden: Redacted['hidden']): boolean {
  return hidden.size > 0 && text.startsWith('‹hidden ') && ![...hidden.keys()].some(known => text.includes(known));
}

/** Redacts a string such as an error: values after a key like `password`, and the values hidden in the payload. */
export function withoutSecrets(
  text: string,
  options: Pick<CheckedOptions, 'redact'>,
  hidden?: Iterable<string>,
): string {
  return createRedactor(options, hidden)(text);
}

/**
 * Like `withoutSecrets()`, but reusable for several strings.
 *
 * @param hidden the values hidden in the payload. Omit it if the payload isn't loaded
 */
export function createRedactor(
  { redact }: Pick<CheckedOptions, 'redact'>,
  hidden?: Iterable<string>,
): (text: string) => string {
  if (redact === 'none') {
    return text => text;
  }

  if (hidden === undefined) {
    return text => maskCutWords(maskAssignments(text.replace(stepSuffix, `$1${mask}`)));
  }

  const values = [...new Set([...hidden].flatMap(scalarsOf))];
  if (values.length > maxValues) {
    return () => mask;
  }

  return text => maskCutWords(maskAssignments(maskValues(text, values)));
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
 * Masks the value after each secret key in free text, as in `token=abc`. Examines every key, because a value, masked or
 * not, may itself be the key of a secret: `credentials: password: abc`.
 */
function maskAssignments(text: string): string {
  const parts: string[] = [];
  let offset = 0;

  for (const { 0: found, 1: key, index } of text.matchAll(assignedKey)) {
    const start = index + found.length;
    const isJsonKey = /[{,]\\?"$/.test(text.slice(Math.max(index - 3, 0), index));
    const isSecret = start >= offset && (isJsonKey ? isSecretKey(key!) : precedesSecret(key!));
    const length = isSecret ? valueLength(text.slice(start)) : 0;
    if (length > 0) {
      parts.push(text.slice(offset, start), mask);
      offset = start + length;
    }
  }

  return parts.join('') + text.slice(offset);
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

export function isSecretKey(key: string): boolean {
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

/**
 * The outermost hidden values, from left to right. Paths and nested values can add up to the square of the payload's
 * length, so a payload beyond `maxExamined` or `maxPaths` is hidden whole.
 */
function hiddenValues(text: string, redact: CheckedOptions['redact'], job: JobDetails): readonly JsonValue[] {
  const whole = [{ path: '', key: null, start: text.length - text.trimStart().length, end: text.trimEnd().length }];
  if (redact === 'none' || redact === 'all') {
    return redact === 'all' ? whole : [];
  }

  const found: JsonValue[] = [];
  let examined = 0;
  for (const value of valuesIn(text)) {
    examined += redact === 'secrets' ? 0 : value.path.length + value.end - value.start;
    if (examined > maxExamined) {
      return whole;
    }
    if (isHidden(value, text, redact, job)) {
      // A container is yielded after its children, and replaces those that were found.
      while (found.length > 0 && found.at(-1)!.start >= value.start) {
        found.pop();
      }
      found.push(value);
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

/** For a duplicate key, placeholders after the first get a numeric suffix. */
function placeholderFor(path: string, repeats: Map<string, number>): string {
  const count = (repeats.get(path) ?? 0) + 1;
  repeats.set(path, count);

  return `‹hidden ${path === '' ? 'payload' : path}›${count === 1 ? '' : count}`;
}

function pathOf(placeholder: string): string {
  const [, name = ''] = /^‹hidden (.*)›\d*$/s.exec(placeholder) ?? [];
  return name === 'payload' ? '' : name;
}

/** The strings and numbers in a JSON string, except the shortest. */
function scalarsOf(stored: string): string[] {
  const scalars: string[] = [];
  for (const { start, end } of valuesIn(stored)) {
    if (/["\d-]/.test(stored[start]!)) {
      const text = stored.slice(start, end);
      scalars.push(text.startsWith('"') ? (JSON.parse(text) as string) : text);
    }
  }

  // An error may quote a string as it is, escaped as in JSON, or as the library's own messages escape it. A logged
  // request whose body is JSON has it escaped twice.
  const escaped = (text: string) => JSON.stringify(text).slice(1, -1);
  return scalars
    .filter(text => text.length >= minSecretLength)
    .flatMap(text => [text, escaped(text), escaped(escaped(text)), escapeInvisible(text)]);
}
