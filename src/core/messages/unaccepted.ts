/**
 * The name of the error for a message that a consumer has no handler for, or whose content its definition refuses. A dead
 * letter's `last_error` begins with it, and lets a consumer that accepts the message replay it, so it must never change.
 * Version 1.6 doesn't write it: its letters may have been overtaken, or settled by hand, and stay with the operator.
 */
const name = 'MessageNotAcceptedError';

/** How the stored error of such a message begins. */
export const unacceptedPrefix = `${name}: `;

export function asUnaccepted<E extends Error>(error: E): E {
  return Object.assign(error, { name });
}

export function isUnacceptedError(error: unknown): error is Error {
  return (error as Error | undefined)?.name === name;
}

/** Call it with what an accepted message's handler throws, which may come from a nested handler of another message. */
export function rethrowAsOwn(error: unknown): never {
  if (isUnacceptedError(error)) error.name = error.constructor.name;
  throw error;
}
