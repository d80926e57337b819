import { nextTurn } from '../../core/loops/waiting.ts';
import { isRolledBack, rootOf, type DriverTransaction } from './open-transaction.ts';

/** The last queued call, keyed by root transaction because savepoints share its connection. */
const lastCalls = new WeakMap<DriverTransaction, Promise<unknown>>();

/**
 * Runs the library's calls on one transaction one at a time, in call order. A `jobs.stage()` call may take several
 * statements, and deletes its inserts if it fails. A second call in between could return one of those jobs.
 */
export function serialize<T>(transaction: DriverTransaction, work: () => Promise<T>): Promise<T> {
  const root = rootOf(transaction);
  const previous = lastCalls.get(root) ?? Promise.resolve();
  const result = previous.then(work, work);
  lastCalls.set(root, result);

  return result;
}

/** Resolves when all calls queued on the transaction have settled. */
export async function pendingCalls(transaction: DriverTransaction): Promise<void> {
  await lastCalls.get(rootOf(transaction))?.catch(() => {});
}

interface Rejection {
  readonly promise: TrackedPromise<unknown>;
  readonly transaction: DriverTransaction;
  readonly error: unknown;
}

interface Calls {
  /** Resolves when all calls that `trackCall` has tied to the transaction so far have settled. */
  settled: Promise<unknown>;
  /** The rejections of those calls. */
  readonly rejections: Rejection[];
  /** Once set, a rejection can no longer prevent the commit. */
  isCommitting: boolean;
}

/** Keyed by root transaction. */
const callsOf = new WeakMap<DriverTransaction, Calls>();

/**
 * Ties a call such as `jobs.stage()` to the transaction that it was made in. Code that awaits or catches the returned
 * promise handles a rejection itself. An unhandled rejection (a forgotten `await`) would crash the process while the
 * rest of the transaction commits, so `throwUnhandled` throws it before the commit instead.
 */
export function trackCall<T>(transaction: DriverTransaction, call: Promise<T>): Promise<T> {
  const promise = new TrackedPromise<T>(resolve => resolve(call));
  const calls = callsOf.get(rootOf(transaction)) ?? { settled: Promise.resolve(), rejections: [], isCommitting: false };
  const settled = promise.recordRejection(transaction, calls);
  calls.settled = calls.settled.then(() => settled);
  callsOf.set(rootOf(transaction), calls);

  return promise;
}

/**
 * Call this before a transaction or savepoint commits.
 *
 * @throws the first unhandled rejection of a call made in it
 */
export async function throwUnhandled(transaction: DriverTransaction): Promise<void> {
  const calls = callsOf.get(rootOf(transaction));
  if (calls === undefined) {
    return;
  }

  await calls.settled;
  if (calls.rejections.length > 0) {
    // Let the rejection propagate through chained `then` and `finally` calls.
    await nextTurn();
  }

  const isRoot = rootOf(transaction) === transaction;
  const unhandled = calls.rejections.find(({ promise, transaction: own }) => {
    return !promise.isHandled && !isRolledBack(own) && (isRoot || own === transaction);
  });
  if (unhandled !== undefined) {
    throw unhandled.error;
  }
  calls.isCommitting = isRoot;
}

/** A promise that records whether a handler was attached. Subclasses Promise so that `await` calls `then`. */
class TrackedPromise<T> extends Promise<T> {
  #isHandled = false;
  #trackChained: (next: TrackedPromise<unknown>) => void = () => {};

  get isHandled(): boolean {
    return this.#isHandled;
  }

  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#isHandled = true;
    const next = super.then(onFulfilled, onRejected) as TrackedPromise<A | B>;
    this.#trackChained(next);

    return next;
  }

  /** Records a rejection of this promise, or of one chained to it, in `calls`. Resolves when this one settles. */
  recordRejection(transaction: DriverTransaction, calls: Calls): Promise<unknown> {
    this.#trackChained = next => void next.recordRejection(transaction, calls);

    return super.then(null, error => {
      // Too late to prevent the commit, so let Node report the unhandled rejection.
      if (calls.isCommitting && !this.#isHandled) {
        throw error;
      }
      calls.rejections.push({ promise: this, transaction, error });
    });
  }
}
