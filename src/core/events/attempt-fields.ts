import type { AttemptRef } from '../contracts/attempt.ts';
import type { EventAttempt } from './events.ts';

/**
 * The fields that identify an attempt in the log. The fencing token is omitted, so that a reader of the log can't
 * use it to write the attempt's outcome.
 */
export function attemptFields({ scope, id, attempt }: AttemptRef): { scope: string; id: string; attempt: number } {
  return { scope, id, attempt };
}

/** The fields that identify an attempt in an event, also without the fencing token. */
export function eventAttempt({ scope, id, name, version, queue, attempt }: EventAttempt): EventAttempt {
  return { scope, id, name, version, queue, attempt };
}
