import { escapeInvisible } from '../input/invisible-characters.ts';
import type { JobDetails } from '../job/snapshot.ts';
import { isJson, valuesIn, type JsonValue } from './json-text.ts';
import { isSecretKey, labelledValues, namesNextElement } from './labels.ts';
import { mask, minSecretLength, quotedValues, withMasks, type Span } from './quoted-values.ts';
import { urlPasswordEnds, urlPasswords } from './url-passwords.ts';
import type { RedactOptions } from './options.ts';

/** A payload with each secret replaced by a placeholder that names its path, so it can be edited and then restored. */
export interface Redacted {
  readonly text: string;
  /** The stored JSON of each hidden value, by the string that replaces it. */
  readonly hidden: ReadonlyMap<string, string>;
  /** The path of each, by the same string. */
  readonly paths: ReadonlyMap<string, string>;
  /** What to mask in other texts, as JSON: the hidden values, or only the secrets within them. */
  readonly secrets: readonly string[];
}

interface HiddenValue extends JsonValue {
  /** Whether it is a string that is hidden only for the secrets within it. */
  readonly isPartly?: boolean;
}

/** @param job only a `redact` function needs it */
export function redacted(text: string, redact: RedactOptions['redact'], job?: JobDetails): Redacted {
  const hidden = new Map<string, string>();
  const paths = new Map<string, string>();
  const secrets: string[] = [];
  const parts: string[] = [];
  const repeats = new Map<string, number>();
  let offset = 0;
  for (const { path, start, end, isPartly } of hiddenValues(text, redact, job)) {
    const string = isPartly ? stringAt(text, { start, end }) : '';
    const placeholder = placeholderFor(path, repeats);
    const shown = url.test(string) ? withMasks(string, secretSpans(string), placeholder) : placeholder;
    hidden.set(shown, text.slice(start, end));
    paths.set(shown, path);
    secrets.push(isPartly ? JSON.stringify(secretsIn(string)) : text.slice(start, end));
    parts.push(text.slice(offset, start), JSON.stringify(shown));
    offset = end;
  }
  parts.push(text.slice(offset));

  return { text: parts.join(''), hidden, paths, secrets };
}

/** A URL is shown around its secrets, so that a mistyped host can be seen. It is still restored only as a whole. */
const url = /^[a-z][\w+.:-]{0,40}:\/\/[!#-[\]-~]{1,2000}$/i;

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
 * @param hidden the values hidden in the payload
 * @param isVisible whether the user can read the text after a secret key elsewhere, so that it needs no mask
 */
export function createRedactor(
  { redact }: RedactOptions,
  hidden: Iterable<string> = [],
  isVisible?: (rest: string) => boolean,
): (text: string) => string {
  if (redact === 'none') {
    return text => text;
  }

  const values = [...new Set([...hidden].flatMap(spellingsOf).map(withoutColors))].filter(Boolean);
  if (values.length > maxValues) {
    return () => mask;
  }

  return original => {
    const text = withoutColors(original);
    // All rules read the same text, because one rule's mask could cover the key or the `@` that another looks for.
    const spans = [
      ...quotedValues(text, values),
      ...labelledValues(text, isVisible),
      ...urlPasswords(text, true),
      ...urlPasswordEnds(text),
    ];
    const masked = maskCutWords(withMasks(text, spans));

    return masked === text ? original : masked;
  };
}

/** Searching this much JSON for secrets takes tenths of a second, during which no other message is handled. */
const maxSearchedContent = 1_000_000;

/**
 * Masks a message's secrets in its error before that is stored. The content of a failing message stays in its broker, so
 * no page could find them later. An error that quotes none is unchanged, and any other keeps its classes, by which
 * consumers recognize it.
 */
export function withoutSecretsOf(content: string, error: string): string {
  if (content.length > maxSearchedContent || !isJson(content)) return error;

  const values = new Set(redacted(content, 'secrets').secrets.flatMap(spellingsOf).map(withoutColors));
  const text = withoutColors(error);
  const isQuoted = (value: string) => value !== '' && quotedValues(text, [value]).length > 0;
  const quoted = values
    .values()
    .filter(isQuoted)
    .take(maxValues + 1)
    .toArray();
  if (quoted.length === 0) return error;

  // All rules apply at once, because a masked value may be the label that marks another secret, as `Bearer` does.
  const redact = createRedactor({ redact: 'secrets' }, [JSON.stringify(quoted)]);
  const parts = error.split(/((?:^|\ncaused by: )\w*Error: )/);

  return parts.map((part, index) => (index % 2 === 1 || part === '' ? part : redact(part))).join('');
}

/** Removes ANSI color codes, raw or escaped, which would separate a key from its value. */
function withoutColors(text: string): string {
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
 * The most payload secrets that `createRedactor()` searches a string for. More would take seconds, so the whole string
 * is masked instead.
 */
const maxValues = 2000;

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
function hiddenValues(text: string, redact: RedactOptions['redact'], job?: JobDetails): readonly HiddenValue[] {
  const whole = [{ path: '', key: null, start: text.length - text.trimStart().length, end: text.trimEnd().length }];
  if (redact === 'none' || redact === 'all') {
    return redact === 'all' ? whole : [];
  }

  const found: HiddenValue[] = [];
  // A container is yielded after its children, which wait here for it.
  const waiting: JsonValue[] = [];
  let examined = 0;
  for (const value of valuesIn(text)) {
    const { path, key, start, end } = value;
    examined += redact === 'secrets' ? 0 : path.length + end - start;
    if (examined > maxExamined) {
      return whole;
    }
    const children = waiting.splice(waiting.findLastIndex(each => each.start < start) + 1);
    waiting.push(value);

    const isHidden =
      (redact !== 'secrets' && redact(path, JSON.parse(text.slice(start, end)), job!)) ||
      (key !== null && isSecretKey(key)) ||
      // Paths repeat keys, so an object with a secret in a key, which may be a URL, is hidden whole.
      children.some(child => child.key?.includes('/') && secretsIn(child.key).length > 0);
    for (const each of isHidden ? [value] : namedBySibling(text, children)) found.push(each);
    if (!isHidden && secretsIn(stringAt(text, value)).length > 0) found.push({ ...value, isPartly: true });
  }

  let offset = 0;
  // A string that its neighbor names is secret as a whole.
  found.sort((a, b) => a.start - b.start || Number(a.isPartly ?? 0) - Number(b.isPartly ?? 0));
  const outermost = found.filter(each => each.start >= offset && (offset = each.end));
  return outermost.reduce((sum, { path }) => sum + path.length, 0) > maxPaths ? whole : outermost;
}

/** The secret of `['Authorization', 'abc']` or of `{ name: 'Authorization', value: 'abc' }`. */
function namedBySibling(text: string, siblings: readonly JsonValue[]): JsonValue[] {
  const hasSecretName = siblings.some(
    each => /^(?:name|key|header)$/i.test(each.key ?? '') && isSecretKey(stringAt(text, each)),
  );

  return siblings.filter(({ key }, index) =>
    key === null
      ? index > 0 && namesNextElement(stringAt(text, siblings[index - 1]!))
      : hasSecretName && /^values?$/i.test(key),
  );
}

/** Empty for a value of another type. */
function stringAt(json: string, { start, end }: Span): string {
  return json[start] === '"' ? (JSON.parse(json.slice(start, end)) as string) : '';
}

/** The labelled values and URL passwords in a string of a payload. */
function secretsIn(value: string): string[] {
  if (!/[:=,]|bearer/i.test(value)) {
    return [];
  }

  const text = withoutColors(value);
  return secretSpans(text).map(({ start, end }) => text.slice(start, end).replace(/^\\*["'`](.*?)\\?["'`]$/, '$1'));
}

function secretSpans(text: string): Span[] {
  return [...labelledValues(text), ...urlPasswords(text)];
}

/** For a duplicate key, placeholders after the first get a numeric suffix. */
function placeholderFor(path: string, repeats: Map<string, number>): string {
  const count = (repeats.get(path) ?? 0) + 1;
  repeats.set(path, count);

  return `‹hidden ${path === '' ? 'payload' : path}›${count === 1 ? '' : count}`;
}

/** How a text may repeat the strings and numbers of a hidden JSON value, or the secrets within those strings. */
function spellingsOf(stored: string): string[] {
  const scalars = [...valuesIn(stored)]
    .map(value => (/[\d-]/.test(stored[value.start]!) ? stored.slice(value.start, value.end) : stringAt(stored, value)))
    .flatMap(text => [text, ...secretsIn(text)])
    .flatMap(text => (/^(?:basic|bearer|token) /i.test(text) ? [text, text.slice(text.indexOf(' ') + 1)] : text));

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

function escaped(text: string): string {
  return JSON.stringify(text).slice(1, -1);
}
