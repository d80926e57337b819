import { nextTurn } from '../../core/loops/next-turn.ts';
import { isRolledBack, rootOf, watchRollbacks, type DriverTransaction } from './open-transaction.ts';

interface Refusal {
  readonly answer: Answer<unknown>;
  readonly transaction: DriverTransaction;
  readonly error: unknown;
}

interface Calls {
  /** Resolves when all calls made so far have settled. */
  ended: Promise<unknown>;
  /** The rejections of those calls. */
  readonly refusals: Refusal[];
  /** Once set, a rejection can no longer prevent the commit. */
  isCommitting: boolean;
}

/** Keyed by root transaction. */
const callsOf = new WeakMap<DriverTransaction, Calls>();

/**
 * Ties an application call to a transaction. Code that awaits or catches the returned promise handles a rejection
 * itself. An unhandled rejection (a forgotten `await`) would crash the process while the rest of the transaction
 * commits, so `refuseUnheard` throws it before the commit instead.
 */
export function heard<T>(transaction: DriverTransaction, call: Promise<T>): Promise<T> {
  // MikroORM 6 emits no event for a savepoint rollback, so the savepoint must record it.
  watchRollbacks(transaction);
  const answer = new Answer<T>(resolve => resolve(call));
  const calls = callsOf.get(rootOf(transaction)) ?? { ended: Promise.resolve(), refusals: [], isCommitting: false };
  const ended = answer.keepRefusal(transaction, calls);
  calls.ended = calls.ended.then(() => ended);
  callsOf.set(rootOf(transaction), calls);

  return answer;
}

/**
 * Call this before a transaction or savepoint commits.
 *
 * @throws the first unhandled rejection of a call made in it
 */
export async function refuseUnheard(transaction: DriverTransaction): Promise<void> {
  const calls = callsOf.get(rootOf(transaction));
  if (calls === undefined) {
    return;
  }

  await calls.ended;
  if (calls.refusals.length > 0) {
    // Let the rejection propagate through chained `then` and `finally` calls.
    await nextTurn();
  }

  const isRoot = rootOf(transaction) === transaction;
  const unheard = calls.refusals.find(({ answer, transaction: own }) => {
    return !answer.isHeard && !isRolledBack(own) && (isRoot || own === transaction);
  });
  if (unheard !== undefined) {
    throw unheard.error;
  }
  calls.isCommitting = isRoot;
}

/** A promise that records whether a handler was attached. Subclasses Promise so that `await` calls `then`. */
class Answer<T> extends Promise<T> {
  #isHeard = false;
  #keepRefusalOf: (next: Answer<unknown>) => void = () => {};

  get isHeard(): boolean {
    return this.#isHeard;
  }

  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#isHeard = true;
    const next = super.then(onFulfilled, onRejected) as Answer<A | B>;
    this.#keepRefusalOf(next);

    return next;
  }

  /** Records a rejection of this promise, or of one chained to it, in `calls`. Resolves when this one settles. */
  keepRefusal(transaction: DriverTransaction, calls: Calls): Promise<unknown> {
    this.#keepRefusalOf = next => void next.keepRefusal(transaction, calls);

    return super.then(null, error => {
      // Too late to prevent the commit, so let Node report the unhandled rejection.
      if (calls.isCommitting && !this.#isHeard) {
        throw error;
      }
      calls.refusals.push({ answer: this, transaction, error });
    });
  }
}
