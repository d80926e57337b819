import { SavepointConflictError } from '../../../core/basics/errors.ts';
import { nextTurn } from '../../../core/loops/waiting.ts';
import { SavepointLog, type EffectsOf } from './savepoint-log.ts';
import { recordOf, type DriverTransaction, type TransactionRecord } from './transaction-record.ts';

/**
 * Runs the library's calls on one transaction one at a time, in call order. A `jobs.stage()` call may take several
 * statements, and deletes its inserts if it fails. A second call in between could return one of those jobs.
 */
export function serialize<T>(transaction: DriverTransaction, work: () => T | Promise<T>): Promise<T> {
  const { shared } = recordOf(transaction);
  const result = (shared.lastCall ?? Promise.resolve()).then(work, work);
  shared.lastCall = result;

  return result;
}

/** Resolves when all calls queued on the transaction have settled. */
export function pendingCalls(transaction: DriverTransaction): Promise<unknown> | undefined {
  return recordOf(transaction).shared.lastCall?.catch(() => {});
}

/**
 * Ties a call such as `jobs.stage()` to the transaction that it was made in. Code that awaits or catches the returned
 * promise handles a rejection itself. An unhandled rejection (a forgotten `await`) would crash the process while the
 * rest of the transaction commits, so `throwUnhandled` throws it before the commit instead.
 */
export function trackCall<T>(transaction: DriverTransaction, call: Promise<T>): Promise<T> {
  const { promise, holdCommit } = trackRejection(transaction, call);
  holdCommit();

  return promise;
}

/** Like `trackCall`, but the commit waits for the call only after `holdCommit()`. */
export function trackRejection<T>(
  transaction: DriverTransaction,
  call: Promise<T>,
): { readonly promise: Promise<T>; readonly holdCommit: () => void } {
  const promise = new TrackedPromise<T>(resolve => resolve(call));
  const record = recordOf(transaction);
  const settled = promise.recordRejection(record);
  holdEnd(record, undefined);

  return { promise, holdCommit: () => holdEnd(record, settled) };
}

/** A savepoint doesn't wait for the calls of other branches, because those wait for it. */
function holdEnd(record: TransactionRecord, settled: Promise<unknown> | undefined): void {
  record.trackedCalls = record.trackedCalls?.then(() => settled) ?? Promise.resolve(settled);
  if (record.parent !== undefined) holdEnd(record.parent, settled);
}

/** Resolves when the calls that `trackCall` has tied to the transaction so far have settled. */
export function trackedCalls(transaction: DriverTransaction): Promise<unknown> | undefined {
  return recordOf(transaction).trackedCalls;
}

/** Inserts the messages that `jobs.outbox.add()` has left for the commit, and makes later calls insert at once. */
export function writePendingMessages(record: TransactionRecord): Promise<void> | undefined {
  const { shared } = record;
  const write = shared.pendingMessages?.write;
  if (write === undefined || shared.addsAtOnce) {
    shared.addsAtOnce = true;
    return undefined;
  }

  // A call that wasn't awaited may still fail, and its message must not be written then.
  return Promise.resolve(record.trackedCalls).then(async () => {
    const written = write(record.transaction, 'all');
    shared.addsAtOnce = true;
    await written.catch((error: unknown) => {
      // A second `em.commit()` must fail too.
      shared.addsAtOnce = false;
      throw error;
    });
  });
}

/**
 * Call this before a transaction or savepoint commits.
 *
 * @throws the first unhandled rejection of a call made in it
 */
export async function throwUnhandled(transaction: DriverTransaction): Promise<void> {
  const record = recordOf(transaction);
  const { shared } = record;
  if (record.trackedCalls === undefined) {
    return;
  }

  await record.trackedCalls;
  if (shared.rejections.length > 0) {
    // Let the rejection propagate through chained `then` and `finally` calls.
    await nextTurn();
  }

  const isRoot = record.parent === undefined;
  const unhandled = shared.rejections.find(({ promise, madeIn }) => {
    return !promise.isHandled && !madeIn.isRolledBack && (isRoot || madeIn === record);
  });
  if (unhandled !== undefined) {
    throw unhandled.error;
  }
  shared.areRejectionsChecked = isRoot;
}

/** A promise that records whether a handler was attached. Subclasses Promise so that `await` calls `then`. */
class TrackedPromise<T> extends Promise<T> {
  #isHandled = false;
  #madeIn: TransactionRecord | undefined;

  get isHandled(): boolean {
    return this.#isHandled;
  }

  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#isHandled = true;
    const next = super.then(onFulfilled, onRejected) as TrackedPromise<A | B>;
    if (this.#madeIn !== undefined) void next.recordRejection(this.#madeIn);

    return next;
  }

  /** Records a rejection of this promise, or of one chained to it. Resolves when this one settles. */
  recordRejection(madeIn: TransactionRecord): Promise<unknown> {
    this.#madeIn = madeIn;

    return super.then(null, error => {
      // Too late to prevent the commit, so let Node report the unhandled rejection.
      if (madeIn.shared.areRejectionsChecked && !this.#isHandled) {
        throw error;
      }
      madeIn.shared.rejections.push({ promise: this, madeIn, error });
    });
  }
}

export function startSavepointLog({ root, shared }: TransactionRecord): SavepointLog {
  return (shared.savepointLog ??= new SavepointLog(root.transaction));
}

/** Runs a call, which must have its turn in `serialize`, and records its effects. */
export function recordCall<T>(
  transaction: DriverTransaction,
  work: () => Promise<T>,
  effectsOf: EffectsOf<T>,
): Promise<T> {
  const record = recordOf(transaction);
  return logForWrites(record)?.record(record, work, effectsOf) ?? work();
}

/** Records the writes that follow a callback. A nested transaction that the callback didn't await could undo them. */
export function recordFinalWrites(transaction: DriverTransaction, subject: string): void {
  const record = recordOf(transaction);
  // Only a root: MikroORM 6 doesn't report the rollback of the testing kit's savepoint.
  if (record.parent === undefined) logForWrites(record)?.expect(record, subject);
}

/** Like `recordFinalWrites`, but also covers a nested transaction that begins during `write`, which must open none. */
export function recordOutcome(
  transaction: DriverTransaction,
  subject: string,
  write: () => Promise<void>,
): Promise<void> {
  const record = recordOf(transaction);
  record.hasOutcome = true;

  return record.parent === undefined ? startSavepointLog(record).expectDuring(record, subject, write) : write();
}

/** @throws SavepointConflictError if the transaction would commit without a call's write, or with a rolled-back one */
export function assertNoSavepointConflict(transaction: DriverTransaction): Promise<void> | undefined {
  const record = recordOf(transaction);
  const { savepointLog: log, hasLostWrite } = record.shared;
  if (hasLostWrite) {
    return Promise.reject(new SavepointConflictError('a write', 'undone'));
  }

  // Queued, because a rollback may be in flight.
  return log && serialize(transaction, () => log.assertNoConflict(record));
}

/** Applies the checks of a commit to a transaction of the library's own from its beginning, and not from its first write. */
export function joinEarly(transaction: DriverTransaction): void {
  const record = recordOf(transaction);
  record.shared.isJoined = true;
  logForWrites(record);
}

/** With Kysely the log starts at the first savepoint. MikroORM 6 emits no event for that, so it starts at the first write. */
function logForWrites(record: TransactionRecord): SavepointLog | undefined {
  return 'on' in record.transaction ? startSavepointLog(record) : record.shared.savepointLog;
}
