import { createHmac } from 'node:crypto';
import { timerMs, type Duration } from '../../core/basics/duration.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnownRedacted } from '../../core/basics/known-options.ts';
import { sha256 } from '../../core/basics/text.ts';

/** The request that `sendWebhook()` signs and sends. */
export interface Webhook {
  /** A user name and password in the URL are sent as Basic authentication, unless `headers` has `authorization`. */
  readonly url: string | URL;
  /**
   * The receiver's signing secret: `whsec_` followed by the key in Base64. During a key rotation, pass the new and the
   * old secret: the request carries a signature for each.
   */
  readonly secret: string | readonly string[];
  /**
   * An id that is the same for every retry and unique across scopes, such as `${job.scope}:${job.id}`. Receivers
   * deduplicate by it. Unless it consists of 1 to 255 visible ASCII characters, it is sent as `msg_` followed by its
   * SHA-256.
   */
  readonly id: string;
  readonly body: string;
  /** Pass the job's signal, so that the request is aborted together with the attempt. */
  readonly signal?: AbortSignal;
  /** Additional request headers. @default `content-type: application/json` */
  readonly headers?: Readonly<Record<string, string>>;
  /** How long to wait for the response. @default '30s' */
  readonly timeout?: Duration;
  /**
   * Sends the request with the global `fetch`, and so through its proxy or dispatcher, without checking the address.
   * Set it only if you chose the URL, or if your proxy refuses internal addresses. @default false
   */
  readonly allowPrivate?: boolean;
}

export interface SignedRequest {
  /** Without user name and password, which `fetch` refuses with an error that quotes them. */
  readonly url: URL;
  readonly headers: Headers;
  readonly body: string;
  readonly timeoutMs: number;
  readonly redact: (text: string) => string;
}

const known: ReadonlyArray<keyof Webhook> = [
  'url',
  'secret',
  'id',
  'body',
  'signal',
  'headers',
  'timeout',
  'allowPrivate',
];
const secretPrefix = 'whsec_';

/** @throws InvalidOptionError, which never contains a value that may be a credential */
export function signedRequest(webhook: Webhook): SignedRequest {
  if (typeof webhook !== 'object' || webhook === null) {
    throw invalid('options', 'be an object with `url`, `secret`, `id` and `body`', webhook);
  }
  checkKnownRedacted(webhook, known);
  checkBody(webhook.body);
  if (typeof (webhook.allowPrivate ?? false) !== 'boolean') {
    throw new InvalidOptionError('allowPrivate', 'be a boolean', webhook.allowPrivate);
  }
  const keys = keysOf(webhook.secret);
  const id = headerIdOf(webhook.id);
  const url = checkedUrl(webhook.url);
  const timeoutMs = timerMs(webhook.timeout ?? '30s', 'timeout', 1);

  const headers = checkedHeaders(webhook.headers);
  if ((url.username !== '' || url.password !== '') && !headers.has('authorization')) {
    headers.set('authorization', `Basic ${decoded(`${url.username}:${url.password}`).toString('base64')}`);
  }
  const redact = redactorOf(url, [...keys, ...headers.values()]);
  url.username = '';
  url.password = '';

  const timestamp = String(Math.floor(Date.now() / 1000));
  const sign = (key: string) =>
    createHmac('sha256', Buffer.from(key, 'base64')).update(`${id}.${timestamp}.${webhook.body}`).digest('base64');
  headers.set('content-type', headers.get('content-type') ?? 'application/json');
  headers.set('webhook-id', id);
  headers.set('webhook-timestamp', timestamp);
  headers.set('webhook-signature', keys.map(key => `v1,${sign(key)}`).join(' '));

  return { url, headers, body: webhook.body, timeoutMs, redact };
}

/** A `Buffer` passes, because it is signed as the text that is sent. */
function checkBody(body: unknown): void {
  if (body === undefined || body === null || Object.prototype.toString.call(body) === '[object Object]') {
    throw invalid('body', 'be a string, such as `JSON.stringify(event)`', body);
  }
}

/** The signing keys in Base64: each secret without its `whsec_` prefix. */
function keysOf(secret: unknown): string[] {
  const secrets: unknown[] = Array.isArray(secret) ? [...(secret as unknown[])] : [secret];
  const keys = secrets.map(each =>
    typeof each === 'string' && each.startsWith(secretPrefix) ? each.slice(secretPrefix.length) : '',
  );
  if (keys.length === 0 || !keys.every(key => /^[A-Za-z0-9+/]{8,}={0,2}$/.test(key))) {
    throw invalid('secret', `be \`${secretPrefix}\` followed by Base64, or a non-empty array of such secrets`, secret);
  }

  return keys;
}

function headerIdOf(id: unknown): string {
  if (typeof id !== 'string' || id === '') {
    throw new InvalidOptionError('id', 'be a non-empty string', id);
  }

  return /^[\x21-\x7e]{1,255}$/.test(id) ? id : `msg_${sha256(id)}`;
}

function checkedUrl(url: unknown): URL {
  const parsed = URL.parse(String(url));
  if (parsed === null || !['http:', 'https:'].includes(parsed.protocol)) {
    throw invalid('url', 'be a valid URL that begins with `https://` or `http://`', url);
  }

  return parsed;
}

function checkedHeaders(given: Webhook['headers']): Headers {
  const headers = new Headers();
  try {
    Object.entries(given ?? {}).forEach(([name, value]) => headers.set(name, value));
  } catch {
    // The error of `Headers` quotes the value.
    throw invalid('headers', 'have valid HTTP header names, and Latin-1 values without line breaks', given);
  }

  return headers;
}

function invalid(option: string, rule: string, value: unknown): InvalidOptionError {
  const message = `Invalid option: \`${option}\` must ${rule}. The value (${typeof value}) isn't shown, because it may be secret.`;
  return new InvalidOptionError(option, rule, typeof value, { message });
}

/**
 * The shortest part of a URL or header that is redacted. Shorter ones would blank out ordinary words and numbers of a
 * response.
 */
const minLength = 4;

/**
 * Creates a function that removes a request's possible credentials from a text. Receivers quote requests in their error
 * pages, and many services keep their token in the path or query.
 */
function redactorOf(url: URL, values: readonly string[]): (text: string) => string {
  const query = url.search.slice(1).split('&');
  const ofUrl = [...url.pathname.split('/'), ...query.map(pair => pair.slice(pair.indexOf('=') + 1))];
  const parts = [
    ...ofUrl,
    ...url.searchParams.values(),
    ...values,
    ...values.flatMap(value => value.split(/[\s;,=]+/)),
  ];
  const credentials = [...parts.filter(({ length }) => length >= minLength), url.username, url.password]
    .flatMap(part => [part, decoded(part).toString()])
    .flatMap(part => [part, encodeURIComponent(part), part.replaceAll('/', '\\/')])
    .filter(part => part !== '');
  const longestFirst = [...new Set(credentials)].sort((a, b) => b.length - a.length);

  // No regular expression: one with a very long value throws an error that quotes all credentials.
  return text =>
    longestFirst.reduce((pieces, part) => pieces.flatMap(piece => piece.split(part)), [text]).join('[redacted]');
}

/** The bytes of a percent-encoded string. Unlike `decodeURIComponent`, it accepts a stray `%`. */
function decoded(text: string): Buffer {
  const parts = text.split(/%([0-9a-f]{2})/i);
  return Buffer.concat(parts.map((part, index) => Buffer.from(part, index % 2 === 1 ? 'hex' : 'utf8')));
}
