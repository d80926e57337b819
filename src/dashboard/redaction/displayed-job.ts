import { setImmediate } from 'node:timers/promises';
import type { JobDetails, JobKey } from '../../index.ts';
import type { CheckedOptions } from '../options.ts';
import type { Context } from '../pages/page.ts';
import { createRedactor, redacted } from './secrets.ts';

/** A job with the masks of its own page. Only the payload tells which parts of its other fields are secret. */
export interface DisplayedJob {
  readonly stored: JobDetails;
  /** The redacted JSON. */
  readonly payload: string;
  readonly subject: string | undefined;
  readonly redact: (text: string) => string;
}

/** Returns null if the job has been deleted. */
export async function readDisplayedJob(
  { authorized, options }: Pick<Context, 'authorized' | 'options'>,
  { scope, id }: JobKey,
): Promise<DisplayedJob | null> {
  // SQLite is synchronous: yield to the event loop.
  await setImmediate();
  const stored = await authorized.in(scope).get(id, { payload: true });
  if (stored === null) {
    return null;
  }

  const { text, hidden } = redacted(stored.repairedPayload ?? stored.payload, options.redact, stored);
  const redact = createRedactor(options, hidden.values());
  return { stored, payload: text, subject: maskedSubject(stored, options, redact), redact };
}

/**
 * An edit doesn't change the subject, so it may also repeat a secret of the original payload.
 *
 * @param redact masks the secrets of the current payload
 */
export function maskedSubject(
  job: JobDetails,
  options: CheckedOptions,
  redact: DisplayedJob['redact'],
): string | undefined {
  if (job.subject === undefined || job.repairedPayload === null) {
    return job.subject && redact(job.subject);
  }

  const secrets = [job.payload, job.repairedPayload].flatMap(text => [
    ...redacted(text, options.redact, job).hidden.values(),
  ]);
  return createRedactor(options, secrets)(job.subject);
}
