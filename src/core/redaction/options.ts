import type { JobDetails } from '../job/snapshot.ts';

/**
 * Returns `true` to redact a value of a payload or a result.
 *
 * @param path a JSON pointer, such as `/lines/0/price`
 */
export type Redact = (path: string, value: unknown, job: JobDetails) => boolean;

export interface RedactOptions {
  readonly redact: 'secrets' | 'all' | 'none' | Redact;
}
