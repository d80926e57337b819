import type { JobDetails } from '../../index.ts';
import type { CheckedOptions } from '../options.ts';
import { tokensOf } from './json-text.ts';
import { createRedactor, redacted, type Redacted } from './secrets.ts';

/** Each value of a result is searched for each secret of the payload. More pairs than this would take seconds. */
const maxPairs = 5_000_000;
const wholeMask = '"‹hidden result›"';

/**
 * A job's result as JSON, redacted like a payload. Its keys and other values are redacted like an error, because a
 * handler may return a secret of the payload anywhere. Null if the job has no result.
 *
 * @param payload the job's redacted payload
 */
export function redactedResult(job: JobDetails, payload: Redacted, redact: CheckedOptions['redact']): string | null {
  if (job.result === undefined) {
    return null;
  }

  const { text, hidden } = redacted(job.result, redact, job);
  const scalars = [...tokensOf(text)].filter(token => /^["\d-]/.test(token.text));
  const secrets = [...payload.hidden.values()];
  // A comma precedes each further value of a hidden array or object.
  const secretCount = secrets.reduce((sum, stored) => sum + stored.split(',').length, 0);
  if (hidden.has('‹hidden payload›') || scalars.length * secretCount > maxPairs) {
    return wholeMask;
  }

  const redactText = createRedactor({ redact }, secrets);
  const parts: string[] = [];
  let offset = 0;
  for (const { start, text: token } of scalars) {
    const value = token.startsWith('"') ? (JSON.parse(token) as string) : token;
    const masked = redactText(value);
    if (masked !== value) {
      parts.push(text.slice(offset, start), JSON.stringify(masked));
      offset = start + token.length;
    }
  }

  return parts.join('') + text.slice(offset);
}
