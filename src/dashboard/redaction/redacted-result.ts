import type { JobDetails } from '../../index.ts';
import type { CheckedOptions } from '../options.ts';
import { tokensOf } from './json-text.ts';
import { createRedactor, redacted, type Redacted } from './secrets.ts';

/** Each value of a result is searched for each secret of the payload. More pairs than this would take seconds. */
const maxPairs = 5_000_000;

/**
 * A job's result as redacted JSON, or null if it has none.
 *
 * @param payload the job's redacted payload
 */
export function redactedResult(job: JobDetails, payload: Redacted, redact: CheckedOptions['redact']): string | null {
  return job.result === undefined ? null : (createValueRedactor(job, payload, redact)(job.result) ?? wholeMask);
}

const wholeMask = '"‹hidden result›"';

/**
 * Redacts JSON that a handler has returned, like a payload. Its keys and other values are redacted like an error,
 * because a handler may return a secret of the payload anywhere. The function returns null if all of the JSON must be
 * hidden. All its calls share `maxPairs`.
 *
 * @param payload the job's redacted payload
 */
export function createValueRedactor(
  job: JobDetails,
  payload: Redacted,
  redact: CheckedOptions['redact'],
): (json: string) => string | null {
  const secrets = [...payload.hidden.values()];
  // A comma precedes each further value of a hidden array or object.
  const secretCount = secrets.reduce((sum, stored) => sum + stored.split(',').length, 0);
  let redactText: ((text: string) => string) | undefined;
  let pairsLeft = maxPairs;

  return json => {
    const { text, hidden } = redacted(json, redact, job);
    const scalars = [...tokensOf(text)].filter(token => /^["\d-]/.test(token.text));
    if (hidden.has('‹hidden payload›') || scalars.length * secretCount > pairsLeft) {
      return null;
    }
    pairsLeft -= scalars.length * secretCount;
    redactText ??= createRedactor({ redact }, secrets);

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
  };
}
