import { ConnectionTimeoutError } from '../../core/basics/errors.ts';

/** The timeout for acquiring a connection, and the operation that the timeout error names. */
export interface ConnectionLimit {
  readonly ms: number;
  readonly operation: string;
  /** Schedules `ring` after `ms` and returns a function that cancels it. @default a Node timer */
  readonly ringAfter?: (ms: number, ring: () => void) => () => void;
}

/**
 * Applies a timeout to acquiring a connection, but not to the work on it, such as a lock wait. Without it, a call would
 * wait forever while a bare `begin()`, which only its own fork can see, holds the only connection. `start` calls
 * `begun` as soon as it has its connection. After the timeout `begun` throws, so that no statement is sent for a call
 * that has already been rejected.
 *
 * @throws ConnectionTimeoutError
 */
export function begunWithin<T>(
  { ms, operation, ringAfter = timer }: ConnectionLimit,
  start: (begun: () => void) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let hasBegun = false;
    let tooLate: ConnectionTimeoutError | null = null;
    const cancel = ringAfter(ms, () => {
      if (!hasBegun) {
        tooLate = new ConnectionTimeoutError(operation);
        reject(tooLate);
      }
    });

    const begun = () => {
      hasBegun = true;
      cancel();
      if (tooLate !== null) {
        throw tooLate;
      }
    };
    start(begun).then(resolve, reject).finally(cancel);
  });
}

function timer(ms: number, ring: () => void): () => void {
  const timeout = setTimeout(ring, ms);
  return () => clearTimeout(timeout);
}
