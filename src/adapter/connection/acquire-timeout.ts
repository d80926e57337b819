import { ConnectionTimeoutError } from '../../core/basics/errors.ts';

/** How long to wait for a pooled connection, and the call (such as `submit()`) that the timeout error names. */
export interface AcquireTimeout {
  readonly ms: number;
  readonly operation: string;
  /** Schedules `onTimeout` after `ms` and returns a function that cancels it. @default a Node timer */
  readonly setTimer?: (ms: number, onTimeout: () => void) => () => void;
}

/**
 * Applies a timeout to acquiring a connection, but not to the work on it, such as a lock wait. Without it, a call would
 * wait forever while the application holds the only connection with `em.begin()` on a forked EntityManager, a
 * transaction that the library can't detect. `start` calls `onAcquired` as soon as it has its connection. After the
 * timeout `onAcquired` throws, so that no statement is sent for a call that has already been rejected.
 *
 * @throws ConnectionTimeoutError
 */
export function withAcquireTimeout<T>(
  { ms, operation, setTimer = setNodeTimer }: AcquireTimeout,
  start: (onAcquired: () => void) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let isAcquired = false;
    let timeoutError: ConnectionTimeoutError | null = null;
    const cancel = setTimer(ms, () => {
      if (!isAcquired) {
        timeoutError = new ConnectionTimeoutError(operation);
        reject(timeoutError);
      }
    });

    const onAcquired = () => {
      isAcquired = true;
      cancel();
      if (timeoutError !== null) {
        throw timeoutError;
      }
    };
    start(onAcquired).then(resolve, reject).finally(cancel);
  });
}

function setNodeTimer(ms: number, onTimeout: () => void): () => void {
  const timeout = setTimeout(onTimeout, ms);
  return () => clearTimeout(timeout);
}
