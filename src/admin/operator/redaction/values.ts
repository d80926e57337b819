import type { JobDetails, StepSnapshot } from '../../../index.ts';
import type { RedactOptions } from './options.ts';
import { tokensOf } from './json-text.ts';
import { createRedactor, isSecretKey, redacted, type Redacted } from './secrets.ts';

/** Each value of a result is searched for each secret of the payload. More pairs than this would take seconds. */
const maxPairs = 5_000_000;

/**
 * A job's result as redacted JSON, or null if it has none.
 *
 * @param payload the job's redacted payload
 */
export function redactedResult(job: JobDetails, payload: Redacted, redact: RedactOptions['redact']): string | null {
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
function createValueRedactor(
  job: JobDetails,
  payload: Redacted,
  redact: RedactOptions['redact'],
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

/** Redacts the steps of one job on demand, because a job can have more values than a page has time for. */
export class StepRedactor {
  readonly #redactValue: (json: string) => string | null;
  readonly #redactText: (text: string) => string;
  readonly #masksByKey: boolean;

  /** @param payload the job's redacted payload */
  constructor(job: JobDetails, payload: Redacted, redact: RedactOptions['redact']) {
    this.#redactValue = createValueRedactor(job, payload, redact);
    this.#redactText = createRedactor({ redact }, payload.hidden.values());
    this.#masksByKey = redact !== 'none';
  }

  /** Redacts the suffix, which a handler may build from the payload. The rest comes from the definition. */
  name(name: string): string {
    return name.replace(/(?<=:).*/s, suffix => this.#redactText(suffix));
  }

  /** Redacts an error or a note, which may quote the payload. */
  text(text: string): string {
    return this.#redactText(text);
  }

  /** The value as JSON, redacted like a result, or null if there is none. The step's name counts as the value's key. */
  value({ name, valueText = null }: StepSnapshot): string | null {
    if (valueText === null) {
      return null;
    }

    return this.#masksByKey && isSecretKey(name) ? valueMask : (this.#redactValue(valueText) ?? valueMask);
  }
}

const valueMask = '"‹hidden value›"';
