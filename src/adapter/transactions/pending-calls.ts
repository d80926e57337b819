import { SavepointConflictError } from '../../core/basics/errors.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { startingWith } from '../sql/statement-patterns.ts';
import { isRolledBack, parentOf, rootOf, type DriverTransaction } from './open-transaction.ts';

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
  const calls = callsOf.get(rootOf(transaction)) ?? { settled: Promise.resolve(), rejections: [], isCommitting: false };
  const settled = promise.recordRejection(transaction, calls);
  callsOf.set(rootOf(transaction), calls);

  return { promise, holdCommit: () => void (calls.settled = calls.settled.then(() => settled)) };
}

/** Resolves when the calls that `trackCall` has tied to the transaction so far have settled. */
export function trackedCalls(transaction: DriverTransaction): Promise<unknown> | undefined {
  return callsOf.get(rootOf(transaction))?.settled;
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

/** Something that a call has reported as stored. */
export interface Effect {
  /** Names it in an error. */
  readonly subject: string;
  /** Equal for calls that store the same row. */
  readonly key: string | symbol;
  /** False if the call found it stored already. */
  readonly isWritten: boolean;
}

interface Call {
  readonly transaction: DriverTransaction;
  effects: readonly Effect[];
  /** How many calls had begun when a rollback undid a write of this one. */
  undoneAt?: number;
}

interface KnexTransaction extends DriverTransaction {
  on?(event: 'query', listener: (query: { readonly sql?: string }) => void): unknown;
}

const knexSavepoint = startingWith(/(release |rollback to |)savepoint (trx\d+)/);
const writingVerb = new RegExp(
  `${startingWith(/(insert|update|delete)\s/).source}|([()]|\\*/)\\s*(insert|update|delete)\\s`,
  'i',
);
const libraryTable = /["`]durable_/;
/** Keyed by root transaction. */
const logs = new WeakMap<DriverTransaction, SavepointLog>();

/**
 * Mirrors the database's stack of savepoints, to tell which of the library's calls a rollback has undone. The database
 * undoes all that the connection has written since the savepoint, including the writes of parallel branches.
 */
class SavepointLog {
  readonly #savepoints: Array<{ readonly name: string; readonly writesBefore: number }> = [];
  readonly #calls: Call[] = [];
  /** The call of each write that hasn't been undone, in the order of execution. */
  readonly #writes: Call[] = [];
  /** knex reports each statement. With Kysely, a call counts as one write, because savepoints wait for its end. */
  readonly #seesStatements: boolean;
  #hasRollback = false;
  #running: Call | undefined;

  constructor(root: KnexTransaction) {
    this.#seesStatements = root.on !== undefined;
    root.on?.('query', ({ sql = '' }) => this.#onStatement(sql));
  }

  begin(name: string): void {
    this.#savepoints.push({ name, writesBefore: this.#writes.length });
  }

  release(name: string): void {
    this.#savepoints.length = Math.max(this.#indexOf(name), 0);
  }

  /** An unknown savepoint is older than the log, and so than all of its writes. */
  rollBackTo(name: string): void {
    this.#hasRollback = true;
    this.#savepoints.length = this.#indexOf(name) + 1;
    for (const call of this.#writes.splice(this.#savepoints.at(-1)?.writesBefore ?? 0)) {
      call.undoneAt ??= this.#calls.length;
    }
  }

  async record<T>(transaction: DriverTransaction, work: () => Promise<T>, effectsOf: EffectsOf<T>): Promise<T> {
    const call: Call = { transaction, effects: [] };
    this.#calls.push(call);
    this.#running = call;
    if (!this.#seesStatements) {
      this.#writes.push(call);
    }

    try {
      const result = await work();
      call.effects = effectsOf(result);
      return result;
    } finally {
      this.#running = undefined;
    }
  }

  expect(transaction: DriverTransaction, subject: string): void {
    const call = { transaction, effects: [{ subject, key: Symbol(), isWritten: true }] };
    this.#calls.push(call);
    this.#writes.push(call);
  }

  assertNoConflict(within: DriverTransaction): void {
    if (!this.#hasRollback) {
      return;
    }

    const writers = new Map<Effect['key'], Call>();
    const lost = new Map<Effect['key'], string>();

    for (const [index, call] of this.#calls.entries()) {
      if (!isWithin(call.transaction, within)) continue;

      const isWanted = !isRolledBack(call.transaction);
      for (const { key, subject, isWritten } of call.effects) {
        if (isWritten) writers.set(key, call);

        if (index < (writers.get(key)?.undoneAt ?? 0)) {
          if (isWanted) lost.set(key, subject);
        } else if (isWanted) {
          lost.delete(key);
        } else if (isWritten && !this.#seesStatements) {
          // knex runs siblings one after the other, so only Kysely can roll back to the wrong savepoint.
          throw new SavepointConflictError(subject, 'kept');
        }
      }
    }

    const [subject] = lost.values();
    if (subject !== undefined) {
      throw new SavepointConflictError(subject, 'undone');
    }
  }

  /** MikroORM 7 gives siblings the same name, and the database takes the latest. */
  #indexOf(name: string): number {
    return this.#savepoints.findLastIndex(savepoint => savepoint.name === name);
  }

  #onStatement(sql: string): void {
    const [, verb = '', name] = knexSavepoint.exec(sql) ?? [];
    if (name === undefined) {
      if (this.#running !== undefined && writingVerb.test(sql) && libraryTable.test(sql)) {
        this.#writes.push(this.#running);
      }
    } else if (verb === '') {
      this.begin(name);
    } else if (/release/i.test(verb)) {
      this.release(name);
    } else {
      this.rollBackTo(name);
    }
  }
}

export type EffectsOf<T> = (result: T) => readonly Effect[];

export function startSavepointLog(root: DriverTransaction): SavepointLog {
  return logs.get(root) ?? logs.set(root, new SavepointLog(root)).get(root)!;
}

export function savepointLogOf(transaction: DriverTransaction): SavepointLog | undefined {
  return logs.get(rootOf(transaction));
}

/** Runs a call, which must have its turn in `serialize`, and records its effects. */
export function recordCall<T>(
  transaction: DriverTransaction,
  work: () => Promise<T>,
  effectsOf: EffectsOf<T>,
): Promise<T> {
  return logForWrites(transaction)?.record(transaction, work, effectsOf) ?? work();
}

/** Records the writes that follow a callback. A nested transaction that the callback didn't await could undo them. */
export function recordFinalWrites(transaction: DriverTransaction, subject: string): void {
  logForWrites(transaction)?.expect(transaction, subject);
}

/** @throws SavepointConflictError if the transaction would commit without a call's write, or with a rolled-back one */
export async function assertNoSavepointConflict(transaction: DriverTransaction): Promise<void> {
  const log = savepointLogOf(transaction);
  if (log !== undefined) {
    // Queued, because a rollback may be in flight.
    await serialize(transaction, async () => log.assertNoConflict(transaction));
  }
}

/** With Kysely the log starts at the first savepoint. MikroORM 6 emits no event for that, so it starts at the first write. */
function logForWrites(transaction: DriverTransaction): SavepointLog | undefined {
  const root: KnexTransaction = rootOf(transaction);
  return root.on === undefined ? logs.get(root) : startSavepointLog(root);
}

function isWithin(transaction: DriverTransaction | undefined, ancestor: DriverTransaction): boolean {
  return transaction !== undefined && (transaction === ancestor || isWithin(parentOf(transaction), ancestor));
}
