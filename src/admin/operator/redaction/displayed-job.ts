import type { JobDetails } from '../../../index.ts';
import type { RedactOptions } from './options.ts';
import { valuesIn } from './json-text.ts';
import { createRedactor, redacted, type Redacted } from './secrets.ts';

/** A job with the masks of its own page. Only the payload tells which parts of its other fields are secret. */
export interface DisplayedJob {
  readonly stored: JobDetails;
  /** The redacted JSON. */
  readonly payload: string;
  readonly subject: string | undefined;
  readonly redact: (text: string) => string;
}

export function displayedJob(stored: JobDetails, options: RedactOptions): DisplayedJob {
  const payload = redacted(stored.repairedPayload ?? stored.payload, options.redact, stored);
  const redact = createRedactor(options, payload.hidden.values());

  return { stored, payload: payload.text, subject: maskedSubject(stored, options, payload), redact };
}

/**
 * `password-reset:42` reads like a labelled secret, so only the payload can tell that `42` is none. An edit doesn't
 * change the subject, so it may also repeat a secret of the original payload.
 *
 * @param payload the redacted current payload
 */
export function maskedSubject(job: JobDetails, options: RedactOptions, payload: Redacted): string | undefined {
  if (job.subject === undefined) {
    return undefined;
  }

  const original = job.repairedPayload === null ? payload : redacted(job.payload, options.redact, job);
  const secrets = new Set([...original.hidden.values(), ...payload.hidden.values()]);
  let words: ReadonlySet<string> | undefined;
  // Only the original payload counts, or a user could test guesses by editing them in.
  const isShown = (word: string) => (words ??= wordsOf(original.text)).has(word);

  return createRedactor(options, secrets, rest => isShown(rest) || rest.split(':').every(isShown))(job.subject);
}

/** What a subject may be built from: the strings and numbers of a payload, and the `user` of a key `user` or `userId`. */
function wordsOf(json: string): ReadonlySet<string> {
  const words = new Set<string>();
  for (const { key, start, end } of valuesIn(json)) {
    const text = json.slice(start, end);
    if (/^["\d-]/.test(text)) words.add(text.startsWith('"') ? (JSON.parse(text) as string) : text);
    if (key !== null) words.add(key.replace(/(?:Id|_id)$/, ''));
  }

  return words;
}
