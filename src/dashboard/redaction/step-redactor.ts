import type { JobDetails, StepSnapshot } from '../../index.ts';
import type { CheckedOptions } from '../options.ts';
import { createValueRedactor } from './redacted-result.ts';
import { createRedactor, isSecretKey, type Redacted } from './secrets.ts';

/** Redacts the steps of one job on demand, because a job can have more values than a page has time for. */
export class StepRedactor {
  readonly #redactValue: (json: string) => string | null;
  readonly #redactText: (text: string) => string;
  readonly #masksByKey: boolean;

  /** @param payload the job's redacted payload */
  constructor(job: JobDetails, payload: Redacted, redact: CheckedOptions['redact']) {
    this.#redactValue = createValueRedactor(job, payload, redact);
    this.#redactText = createRedactor({ redact }, payload.hidden.values());
    this.#masksByKey = redact === 'secrets';
  }

  /** Redacts the suffix, which a handler may build from the payload. The rest comes from the definition. */
  name(name: string): string {
    return name.replace(/(?<=:).*/s, suffix => this.#redactText(suffix));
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
