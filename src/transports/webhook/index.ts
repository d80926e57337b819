import { PermanentError, retryNoEarlierThan } from '../../core/basics/handler-errors.ts';
import { withLinkedSignal } from '../../core/loops/linked-signal.ts';
import { withoutBaggage } from '../../core/telemetry/telemetry.ts';
import { signedRequest, type SignedRequest, type Webhook } from './request.ts';

export type { Webhook };

const maxExcerpt = 500;
/**
 * How much of an error response is read. More than the `maxExcerpt` characters that the error quotes, so that a
 * credential which begins within those is complete and can be redacted.
 */
const maxRead = 32_768;
const throttlingStatuses = [429, 502, 503, 504];

/**
 * Sends a webhook from a job handler, signed according to Standard Webhooks (standardwebhooks.com). Resolves on a 2xx
 * response. Redirects aren't followed.
 *
 * An error quotes the start of the response, with the user name, password and secrets redacted. So are header values,
 * path segments and query values of four or more characters. Redaction recognizes percent-encoding and escaped slashes,
 * but no other encoding.
 *
 * @throws InvalidOptionError for an invalid option, before the request is sent
 * @throws PermanentError on 410 Gone
 * @throws RetryAfterError on 429, 502, 503 or 504 with a valid `Retry-After` header. The job is retried at that time or
 * after its backoff, whichever is later
 * @throws Error on any other response, a timeout or a network error, so that the job is retried by its retry policy
 */
export async function sendWebhook(webhook: Webhook): Promise<void> {
  const { url, headers, timeoutMs, redact } = signedRequest(webhook);
  const { body, signal } = webhook;
  signal?.throwIfAborted();

  await withLinkedSignal([signal], async (linked, request) => {
    const timer = setTimeout(() => {
      request.abort(new Error(`The receiver of the webhook did not respond within ${timeoutMs} ms (\`timeout\`).`));
    }, timeoutMs);

    try {
      const options = { method: 'POST', redirect: 'manual', signal: linked, headers, body } as const;
      const response = await withoutBaggage(() => fetch(url, options)).catch((error: unknown) => {
        throw linked.aborted ? linked.reason : redacted(error, redact);
      });
      if (!response.ok) {
        throw await refusalOf(response, redact);
      }
      // The webhook has arrived, even if the rest of the response doesn't.
      await response.body?.cancel().catch(() => {});
    } finally {
      clearTimeout(timer);
    }
  });
}

/** A copy of a network error with only its messages and code. Other properties can hold raw bytes of the response. */
function redacted(error: unknown, redact: SignedRequest['redact']): Error {
  const { message, cause } = Object(error) as Error;
  if (cause === undefined) {
    return new TypeError(redact(String(message)));
  }

  const { message: reason, code } = Object(cause) as NodeJS.ErrnoException;
  const copy = Object.assign(new Error(redact(String(reason || code))), { code });
  return new TypeError(redact(String(message)), { cause: copy });
}

async function refusalOf(response: Response, redact: SignedRequest['redact']): Promise<Error> {
  const { status, headers } = response;
  const excerpt = redact(await readBodyStart(response)).slice(0, maxExcerpt);
  const message = `The receiver of the webhook answered ${status}${excerpt === '' ? '' : `: ${excerpt}`}`;
  if (status === 410) {
    return new PermanentError(message);
  }

  const retryAt = throttlingStatuses.includes(status) ? instantOf(headers.get('retry-after') ?? '') : null;
  return retryAt === null ? new Error(message) : retryNoEarlierThan(retryAt, message);
}

async function readBodyStart({ body }: Response): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  try {
    for await (const chunk of (body ?? []) as unknown as AsyncIterable<Uint8Array>) {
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
function instantOf(retryAfter: string): Date | null {
  const isSeconds = /^\d+(\.\d+)?$/.test(retryAfter);
  const instant = new Date(isSeconds ? Date.now() + Number(retryAfter) * 1000 : Date.parse(retryAfter));

  return Number.isNaN(instant.getTime()) ? null : instant;
}
