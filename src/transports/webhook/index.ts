import { createHmac } from 'node:crypto';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { PermanentError, RetryAfterError } from '../../core/basics/handler-errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { withoutBaggage } from '../../core/telemetry/without-baggage.ts';

export interface Webhook {
  readonly url: string | URL;
  /** The receiver's signing secret: `whsec_` followed by the key in Base64. */
  readonly secret: string;
  /** An id that is the same for every retry, such as the job's id. Receivers deduplicate by it. */
  readonly id: string;
  readonly body: string;
  /** Pass the job's signal, so that the request is aborted together with the attempt. */
  readonly signal?: AbortSignal;
  /** Additional request headers. @default `content-type: application/json` */
  readonly headers?: Readonly<Record<string, string>>;
}

const known: ReadonlyArray<keyof Webhook> = ['url', 'secret', 'id', 'body', 'signal', 'headers'];
const secretPrefix = 'whsec_';
const maxExcerpt = 500;

/**
 * Sends a webhook from a job handler, signed according to Standard Webhooks (standardwebhooks.com). Resolves on a 2xx
 * response. Redirects aren't followed.
 *
 * @throws InvalidOptionError for an invalid option, before the request is sent
 * @throws PermanentError on 410 Gone
 * @throws RetryAfterError on 429 or 503 with a valid `Retry-After` header
 * @throws Error on any other response or a network error, so that the job is retried according to its retry policy
 */
export async function sendWebhook(webhook: Webhook): Promise<void> {
  const { url, secret, id, body, signal, headers } = checkKnown(webhook, known);
  const key = keyOf(secret);
  const timestamp = String(Math.floor(Date.now() / 1000));
  const signature = createHmac('sha256', key)
    .update(`${checkedId(id)}.${timestamp}.${body}`)
    .digest('base64');

  const response = await withoutBaggage(() =>
    fetch(checkedUrl(url), {
      method: 'POST',
      redirect: 'manual',
      signal: signal ?? null,
      headers: {
        'content-type': 'application/json',
        ...headers,
        'webhook-id': id,
        'webhook-timestamp': timestamp,
        'webhook-signature': `v1,${signature}`,
      },
      body,
    }),
  );
  if (response.ok) {
    await response.body?.cancel();
    return;
  }

  throw await refusalOf(response);
}

async function refusalOf(response: Response): Promise<Error> {
  const { status, headers } = response;
  const what = `The receiver of the webhook answered ${status}${await excerptOf(response)}`;
  if (status === 410) {
    return new PermanentError(what);
  }

  const retryAt = status === 429 || status === 503 ? instantOf(headers.get('retry-after')) : null;
  return retryAt === null ? new Error(what) : new RetryAfterError(retryAt, what);
}

/** The beginning of what it said, however much that is. */
async function excerptOf({ body }: Response): Promise<string> {
  if (body === null) {
    return '';
  }

  const decoder = new TextDecoder();
  let text = '';
  try {
    for await (const chunk of body as unknown as AsyncIterable<Uint8Array>) {
      text += decoder.decode(chunk, { stream: true });
      if (text.length >= maxExcerpt) {
        break;
      }
    }
  } catch {
    // The status says enough.
  }

  return text === '' ? '' : `: ${text.slice(0, maxExcerpt)}`;
}

/** Seconds, or a date. */
function instantOf(retryAfter: string | null): Date | null {
  if (retryAfter === null) {
    return null;
  }
  const at = /^\d+$/.test(retryAfter) ? Date.now() + Number(retryAfter) * 1000 : Date.parse(retryAfter);
  const instant = new Date(at);

  return Number.isNaN(instant.getTime()) ? null : instant;
}

function keyOf(secret: unknown): Buffer {
  const encoded =
    typeof secret === 'string' && secret.startsWith(secretPrefix) ? secret.slice(secretPrefix.length) : '';
  if (!/^[A-Za-z0-9+/]{8,}={0,2}$/.test(encoded)) {
    // Never with the value: errors are logged.
    throw new InvalidOptionError('secret', `be \`${secretPrefix}\` followed by Base64`, typeof secret);
  }

  return Buffer.from(encoded, 'base64');
}

function checkedId(id: unknown): string {
  // Anything else can't stand in a header.
  if (typeof id !== 'string' || !/^[\x21-\x7e]{1,255}$/.test(id)) {
    throw new InvalidOptionError('id', 'be 1 to 255 visible ASCII characters', id);
  }

  return id;
}

function checkedUrl(url: unknown): URL {
  const parsed = URL.canParse(String(url)) ? new URL(String(url)) : null;
  if (parsed === null || !['http:', 'https:'].includes(parsed.protocol)) {
    throw new InvalidOptionError('url', 'begin with `https://` or `http://`', url);
  }

  return parsed;
}
