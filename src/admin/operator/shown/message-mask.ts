import { errorKindText } from '../../../core/input/message-error-kind.ts';
import type { ContentHead } from '../../../core/internal-api/message-search.ts';
import type { JobDetails } from '../../../index.ts';
import type { Reader } from './reader.ts';
import type { Redact, RedactOptions } from '../../../core/redaction/options.ts';
import { mask } from '../../../core/redaction/quoted-values.ts';
import { isJson } from '../../../core/redaction/json-text.ts';
import { isSecretKey } from '../../../core/redaction/labels.ts';
import { createRedactor, redacted, withoutSecrets, type Redacted } from '../../../core/redaction/secrets.ts';

export type MessageMask = (text: string, kind: 'field' | 'error') => string;

/** What a user without `mayReadMessages` gets. */
export const restrictedMask: MessageMask = (text, kind) => (kind === 'error' ? errorKindText(text) : mask);

const tooLarge = '‹hidden: content too large›';
const reducedMask: MessageMask = (text, kind) => (kind === 'error' ? `${errorKindText(text)} ${tooLarge}` : mask);

/**
 * The one rule for the errors, key, correlation id and receipt of a message.
 *
 * @param contents none if the content isn't available. If one is cut, nothing can tell what is secret
 */
export function messageMask(reader: Reader, contents: readonly ContentHead[]): MessageMask {
  if (!mayShow(reader, contents)) return reader.mayReadMessages ? reducedMask : restrictedMask;

  const secrets = contents.flatMap(({ content }) => redactedContent(content, reader.redact).secrets);
  const redact = createRedactor(reader, secrets);
  return text => redact(text);
}

export function mayShow({ mayReadMessages, redact }: Reader, contents: readonly ContentHead[]): boolean {
  return mayReadMessages && (redact === 'none' || !contents.some(({ isCut }) => isCut));
}

const wholeMask = '‹hidden content›';

/** Masks a message's content like a payload. Content that isn't JSON has no keys or paths, so a doubt hides all of it. */
export function redactedContent(content: string, redact: RedactOptions['redact']): Pick<Redacted, 'text' | 'secrets'> {
  if (isJson(content)) {
    return redacted(content, typeof redact === 'function' ? hidingOnError(redact) : redact, noJob());
  }

  if (redact !== 'none' && (redact !== 'secrets' || isSecretKey(content))) {
    return { text: wholeMask, secrets: [JSON.stringify(content)] };
  }

  return {
    // Lazy, because masking a long text is slow, and a list needs only `secrets`.
    get text() {
      return withoutSecrets(content, { redact });
    },
    secrets: [],
  };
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
