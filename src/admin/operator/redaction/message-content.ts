import type { JobDetails } from '../../../index.ts';
import type { Redact, RedactOptions } from './options.ts';
import { completed } from './json-text.ts';
import { isSecretKey, redacted, withoutSecrets, type Redacted } from './secrets.ts';
import { withoutCutUrl } from './url-passwords.ts';

const wholeMask = '‹hidden content›';

/** Masks a message's content like a payload. Content that isn't JSON has no keys or paths, so a doubt hides all of it. */
export function redactedContent(content: string, redact: RedactOptions['redact']): Redacted {
  if (isJson(content)) {
    return redacted(content, typeof redact === 'function' ? hidingOnError(redact) : redact, noJob());
  }

  if (redact !== 'none' && (redact !== 'secrets' || isSecretKey(content))) {
    return { text: wholeMask, hidden: new Map([[wholeMask, JSON.stringify(content)]]) };
  }

  return {
    // Lazy, because masking a long text is slow, and a list needs only `hidden`.
    get text() {
      return withoutSecrets(content, { redact });
    },
    hidden: new Map(),
  };
}

/** Content that isn't JSON may name a secret after its value, so this many characters before a cut aren't shown. */
const cutMargin = 10_000;

/** Like `redactedContent()`, for the beginning of a content. A function could decide by the rest, so it hides all. */
export function redactedHead(head: string, redact: RedactOptions['redact']): Redacted {
  const json = /^\s*["[{]/.test(head) ? completed(head, redact === 'none' ? text => text : withoutCutUrl) : '';
  const isOfJson = isJson(json);
  const content = redactedContent(isOfJson ? json : head, redact);

  return {
    get text() {
      const { text } = content;
      if (typeof redact === 'function' || text === wholeMask) return wholeMask;
      return isOfJson || redact === 'none' ? text : `${text.slice(0, -cutMargin)}…`;
    },
    hidden: content.hidden,
  };
}

/** No rule can find the secrets in a binary body, which may be compressed JSON, so any masking hides all of it. */
export function redactedBase64(content: string, redact: RedactOptions['redact']): Redacted {
  return { text: redact === 'none' ? content : '‹hidden binary content›', hidden: new Map() };
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function hidingOnError(redact: Redact): Redact {
  return (path, value, job) => {
    try {
      return redact(path, value, job);
    } catch {
      return true;
    }
  };
}

/** Throws on any use. A rule that depends on the job can't judge a message, and would show its secrets for a made-up job. */
function noJob(): JobDetails {
  const { proxy, revoke } = Proxy.revocable({} as JobDetails, {});
  revoke();

  return proxy;
}
