import type { JobKey } from '../basics/job-key.ts';
import { AsyncVariable } from '../loops/async-context.ts';

/**
 * The attempt whose handler has started the calling code, which may outlive it. It is set only for a job with a subject,
 * because only `cancelBySubject()` reads it.
 */
export const callingAttempt = new AsyncVariable<{ readonly attempt: JobKey; readonly isOver: boolean } | undefined>();
