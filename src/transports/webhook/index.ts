import type { Duration } from '../../core/basics/duration.ts';
import { PermanentError, retryNoEarlierThan } from '../../core/basics/handler-errors.ts';
import { withLinkedSignal } from '../../core/loops/linked-signal.ts';
import { withoutBaggage } from '../../core/telemetry/telemetry.ts';
import { postToPublic, type Reply } from './public-request.ts';
import { signedRequest, type SignedRequest, type Webhook } from './request.ts';

export type { Webhook };

const yearInMs = 365 * 86_400_000;
const maxExcerpt = 500;
/**
 * How much of an error response is read. More than the `maxExcerpt` characters that the error quotes, so that a
 * credential which begins within those is complete and can be redacted.
 */
const maxRead = 32_768;

/**
 * Sends a webhook from a job handler, signed according to Standard Webhooks (standardwebhooks.com). Resolves on a 2xx
 * response. Redirects aren't followed.
 *
 * An error quotes the start of the response, with the user name, password and secrets redacted. So are header values,
 * path segments and query values of four or more characters. Redaction recognizes percent-encoding and escaped slashes,
 * but no other encoding.
 *
 * @throws InvalidOptionError for an invalid option, before the request is sent
 * @throws PermanentError on 410 Gone. Without `allowPrivate`, also if the address isn't public, or `fetch` uses a proxy
 * @throws RetryAfterError on another status with a valid `Retry-After` header. The job is retried at that time or
 * after its backoff, whichever is later
 * @throws Error on any other response, a timeout or a network error, so that the job is retried by its retry policy
 */
export async function sendWebhook(webhook: Webhook): Promise<void> {
  const signed = signedRequest(webhook);
  const { timeoutMs, redact } = signed;
  const { signal, allowPrivate } = webhook;
  const post = allowPrivate ? postWithFetch : postToPublic;
  signal?.throwIfAborted();

  await withLinkedSignal([signal], async (linked, request) => {
    const timer = setTimeout(() => {
      request.abort(new Error(`The receiver of the webhook did not respond within ${timeoutMs} ms (\`timeout\`).`));
    }, timeoutMs);

    try {
      const reply = await withoutBaggage(() => post(signed, linked)).catch((error: unknown) => {
        if (error instanceof PermanentError) throw error;
        throw linked.aborted ? linked.reason : redacted(error, redact);
      });
      if (reply.status < 200 || reply.status > 299) {
        throw await refusalOf(reply, redact);
      }
      // The webhook has arrived, even if the rest of the response doesn't.
      await reply.close();
    } finally {
      clearTimeout(timer);
    }
  });
}

async function postWithFetch({ url, headers, body }: SignedRequest, signal: AbortSignal): Promise<Reply> {
  const response = await fetch(url, { method: 'POST', redirect: 'manual', signal, headers, body });

  return {
    status: response.status,
    retryAfter: response.headers.get('retry-after'),
    body: response.body as Reply['body'],
    close: () => response.body?.cancel().catch(() => {}),
  };
}

/** A copy of a network error with only its message and code. Other properties can hold raw bytes of the response. */
function redacted(error: unknown, redact: SignedRequest['redact']): Error {
  const { message, code } = Object((Object(error) as Error).cause ?? error) as NodeJS.ErrnoException;
  const cause = Object.assign(new Error(redact(String(message || code))), { code });

  return new TypeError('The request of the webhook failed', { cause });
}

async function refusalOf({ status, retryAfter, body }: Reply, redact: SignedRequest['redact']): Promise<Error> {
  const excerpt = redact(await readBodyStart(body)).slice(0, maxExcerpt);
  const message = `The receiver of the webhook answered ${status}${excerpt === '' ? '' : `: ${excerpt}`}`;
  if (status === 410) {
    return new PermanentError(message);
  }

  const retryAt = delayOf(retryAfter ?? '');
  return retryAt === null ? new Error(message) : retryNoEarlierThan(retryAt, message);
}

async function readBodyStart(body: Reply['body']): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  try {
    for await (const chunk of body ?? []) {
      text += decoder.decode(chunk, { stream: true });
      if (text.length >= maxRead) {
        break;
      }
    }
  } catch {
    // A body that broke off may end in half a credential, which can't be recognized.
    return '';
  }

  return text;
}

/** Parses `Retry-After`: seconds or an HTTP date. `Date.parse` alone would read `1.5` as a date in 2001. */
function delayOf(retryAfter: string): Duration | Date | null {
  // A duration counts on the clock that schedules the retry. The bound only keeps an absurd one valid.
  if (/^\d+(\.\d+)?$/.test(retryAfter)) return Math.min(Number(retryAfter) * 1000, yearInMs);

  const instant = new Date(retryAfter);
  return Number.isNaN(instant.getTime()) ? null : instant;
}
