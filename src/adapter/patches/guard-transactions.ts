import { DriverException, IsolationLevel, type EntityManager } from '@mikro-orm/core';
import { consistingOf, startingWith } from '../sql/statement-patterns.ts';
import { markEnded, rootOf, type DriverTransaction } from '../transactions/open-transaction.ts';
import { pendingCalls, throwUnhandled } from '../transactions/pending-calls.ts';
import { TransactionEndedError } from '../../core/basics/errors.ts';

type MayEndTransaction = (error: unknown) => boolean;

interface OrmConnection {
  begin(options?: { readonly ctx?: Transaction; readonly isolationLevel?: string }): Promise<Transaction>;
  commit(transaction: Transaction, ...rest: unknown[]): Promise<void>;
}

interface Transaction extends DriverTransaction {
  /** MikroORM 7 */
  getExecutor?(): { provideConnection<T>(use: (connection: KyselyConnection) => Promise<T>): Promise<T> };
  /** MikroORM 6 */
  readonly client?: { acquireConnection(): Promise<CallbackConnection> };
}

interface KyselyConnection {
  executeQuery(query: { readonly sql: string; readonly parameters: unknown[] }, options?: unknown): Promise<unknown>;
}

/** A connection of `mysql2` or `mariadb`, as knex calls it. A stream has no callback. */
interface CallbackConnection {
  query(query: string | { readonly sql: string }, values?: unknown, callback?: Callback): unknown;
}

type Callback = (error: unknown, ...results: unknown[]) => void;

/** A pooled connection, and the transaction that it has or had last. */
interface Tap {
  readonly send: Send;
  latest?: Guarded;
}

interface Guarded {
  readonly transaction: DriverTransaction;
  readonly guard: MysqlTransactionGuard;
  /** The guard didn't see it begin. It may be an object that doesn't know of its end, as with Kysely's callback API. */
  readonly isAdopted: boolean;
}

/** By transaction or savepoint. */
const guards = new WeakMap<DriverTransaction, MysqlTransactionGuard>();
const taps = new WeakMap<object, Tap>();
const guardedOrms = new WeakSet<OrmConnection>();

/**
 * Gives each transaction of the ORM a `MysqlTransactionGuard` when it begins, because the application may swallow a deadlock
 * before its first call of the library. It intercepts the pooled connection, so it sees Kysely's and knex's queries too.
 * Neither knex 3 nor Kysely (seen up to 0.29.10) notices that MySQL has rolled a transaction back.
 */
export function guardTransactions(em: EntityManager, mayEndTransaction: MayEndTransaction): void {
  const connection = em.getConnection('write') as unknown as OrmConnection;
  if (guardedOrms.has(connection)) {
    return;
  }

  guardedOrms.add(connection);
  const begin = connection.begin.bind(connection);
  connection.begin = async options => {
    const outer = options?.ctx && guardOf(options.ctx);
    // knex sends `savepoint` in the background, and would report the refusal as an unhandled rejection.
    outer?.assertNotAborted();
    const transaction = await begin(options);
    if (!options?.ctx) {
      const hasSnapshot = options?.isolationLevel !== IsolationLevel.READ_COMMITTED;
      await addGuard(transaction, mayEndTransaction, { hasSnapshot, isAdopted: false });
    } else if (outer) {
      guards.set(transaction, outer);
    }

    return transaction;
  };
  awaitCallsBeforeRelease(connection);
}

/**
 * Does what `CommitWatch` does on other drivers: MikroORM 7's MySQL driver (seen up to 7.2.16) emits no events when it
 * releases a savepoint.
 */
function awaitCallsBeforeRelease(connection: OrmConnection): void {
  const commit = connection.commit.bind(connection);

  connection.commit = async (transaction, ...rest) => {
    if (transaction.getExecutor === undefined || transaction.savepointName === undefined) {
      return commit(transaction, ...rest);
    }

    await pendingCalls(transaction);
    await throwUnhandled(transaction);
    await commit(transaction, ...rest);
    markEnded(transaction);
  };
}

export function guardOf(transaction: DriverTransaction): MysqlTransactionGuard | undefined {
  return guards.get(transaction) ?? guards.get(rootOf(transaction));
}

/**
 * Runs a call such as `jobs.stage()`, and aborts the transaction if the call fails with one of its statements.
 * Otherwise a caller who catches a lock timeout could commit half of the call, or a business row without its job.
 */
export async function guardCall<T>(
  transaction: DriverTransaction,
  mayEndTransaction: MayEndTransaction,
  call: () => Promise<T>,
): Promise<T> {
  if (guardOf(transaction) === undefined) {
    await (await addGuard(rootOf(transaction), mayEndTransaction, { hasSnapshot: true, isAdopted: true })).verify();
  }

  const guard = guardOf(transaction)!;
  const errorBefore = guard.lastError;
  try {
    return await call();
  } catch (error) {
    // The call may report another error than the statement's, for example if it can't undo its inserts.
    if (error instanceof DriverException || (guard.lastError !== errorBefore && !isUniqueViolation(guard.lastError))) {
      guard.abort(error);
    }
    throw error;
  }
}

async function addGuard(
  transaction: Transaction,
  mayEndTransaction: MayEndTransaction,
  { hasSnapshot, isAdopted }: { readonly hasSnapshot: boolean; readonly isAdopted: boolean },
): Promise<MysqlTransactionGuard> {
  const tap = await (transaction.getExecutor
    ? transaction.getExecutor().provideConnection(async connection => tapOf(connection, tapKysely))
    : transaction.client!.acquireConnection().then(connection => tapOf(connection, tapCallbacks)));
  const guard = new MysqlTransactionGuard(tap.send, mayEndTransaction, hasSnapshot);
  tap.latest = { transaction, guard, isAdopted };
  guards.set(transaction, guard);

  return guard;
}

function tapOf<C extends object>(connection: C, create: (connection: C) => Tap): Tap {
  return taps.get(connection) ?? taps.set(connection, create(connection)).get(connection)!;
}

function tapKysely(connection: KyselyConnection): Tap {
  const executeQuery = connection.executeQuery.bind(connection);
  const tap: Tap = { send: sql => executeQuery({ sql, parameters: [] }) };

  connection.executeQuery = (query, options) => intercept(tap, query.sql, () => executeQuery(query, options));
  return tap;
}

function tapCallbacks(connection: CallbackConnection): Tap {
  const original = connection.query.bind(connection);
  const execute = (query: Parameters<typeof original>[0], values?: unknown) =>
    new Promise<unknown[]>((resolve, reject) => {
      original(query, values, (error, ...results) => (error ? reject(error as Error) : resolve(results)));
    });
  const tap: Tap = { send: sql => execute(sql, []) };

  connection.query = (...args) => {
    const [query, values, callback] = args;
    if (callback === undefined) {
      return original(...args);
    }

    const sql = typeof query === 'string' ? query : query.sql;
    return void intercept(tap, sql, () => execute(query, values)).then(results => callback(null, ...results), callback);
  };
  return tap;
}

function intercept<T>({ latest }: Tap, sql: string, execute: () => Promise<T>): Promise<T> {
  if (latest === undefined) {
    return execute();
  }

  const { transaction, guard, isAdopted } = latest;
  const hasEnded =
    transaction.isCommitted ||
    transaction.isRolledBack ||
    transaction.isCompleted?.() ||
    (isAdopted && guard.hasSeenEnd);

  return hasEnded ? guard.runAfterEnd(execute) : guard.run(sql, execute);
}

/** The library handles these itself, by looking up the stored row. */
function isUniqueViolation(error: unknown): boolean {
  return (error as { readonly errno?: unknown }).errno === 1062;
}

/** Sends SQL on the transaction's connection, past the guard. */
type Send = (sql: string) => Promise<unknown>;

const commit = startingWith(/commit\b/);
const rollback = startingWith(/rollback\b/);
const end = consistingOf(/commit|rollback/);
const rollbackToSavepoint = startingWith(/rollback\s+(work\s+)?to\b/);

/**
 * Makes a transaction fail as it would on PostgreSQL, on a database that goes on after errors. There a deadlock rolls
 * the transaction back and later statements autocommit, and other errors undo only their statement. Once the
 * transaction is aborted, the guard refuses every statement but a rollback, whoever sends it.
 */
class MysqlTransactionGuard {
  /** Whether plain reads miss what was committed after the transaction's first read. */
  readonly hasSnapshot: boolean;
  /** The latest error of any statement. */
  lastError: unknown;
  /** Whether a `commit` or `rollback` has succeeded. */
  hasSeenEnd = false;
  readonly #send: Send;
  readonly #mayEndTransaction: (error: unknown) => boolean;
  #abort: { readonly cause: unknown; readonly isRolledBack: boolean } | null = null;
  #last: Promise<unknown> = Promise.resolve();
  #pending = 0;

  constructor(send: Send, mayEndTransaction: (error: unknown) => boolean, hasSnapshot: boolean) {
    this.#send = send;
    this.#mayEndTransaction = mayEndTransaction;
    this.hasSnapshot = hasSnapshot;
  }

  /** Sends one statement at a time: one that the driver had queued behind a deadlock would autocommit. */
  run<T>(sql: string, execute: () => Promise<T>): Promise<T> {
    return this.#inTurn(async () => {
      const result = await (this.#abort === null ? this.#watch(execute) : this.#whileAborted(sql, execute));
      this.hasSeenEnd ||= end.test(sql);
      return result;
    });
  }

  /**
   * Sends a statement of the connection's next user. knex returns a connection to the pool if its rollback takes five
   * seconds, and a `begin` that overtook the rollback would commit the transaction.
   */
  runAfterEnd<T>(execute: () => Promise<T>): Promise<T> {
    return this.#pending === 0 ? execute() : this.#inTurn(execute);
  }

  /** Refuses statements until the transaction, or a savepoint that is open now, is rolled back. */
  abort(cause: unknown): void {
    this.#abort ??= { cause, isRolledBack: false };
  }

  /** Asks the database whether the transaction is still open, for a guard that didn't see it begin. */
  verify(): Promise<void> {
    return this.#inTurn(() => this.#probe(undefined));
  }

  /** @throws TransactionEndedError */
  assertNotAborted(): void {
    if (this.#abort !== null) {
      throw this.#refusal();
    }
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    const leave = () => void this.#pending--;
    this.#pending++;
    this.#last = result.then(leave, leave);

    return result;
  }

  async #watch<T>(execute: () => Promise<T>): Promise<T> {
    try {
      return await execute();
    } catch (error) {
      this.lastError = error;
      if (this.#mayEndTransaction(error)) {
        await this.#probe(error);
      }
      throw error;
    }
  }

  /** Outside a transaction, a savepoint is gone before it can be released. */
  async #probe(cause: unknown): Promise<void> {
    try {
      await this.#send('savepoint durable_job_probe');
      await this.#send('release savepoint durable_job_probe');
    } catch (error) {
      this.#abort = { cause: cause ?? error, isRolledBack: true };
    }
  }

  async #whileAborted<T>(sql: string, execute: () => Promise<T>): Promise<T> {
    const { cause, isRolledBack } = this.#abort!;
    if (rollbackToSavepoint.test(sql)) {
      // If the savepoint is gone, the error about that would hide the cause.
      const result = await (isRolledBack ? (this.#send('do 0') as Promise<T>) : execute());
      this.#abort = isRolledBack ? this.#abort : null;
      return result;
    }
    if (rollback.test(sql)) {
      return execute();
    }
    if (commit.test(sql)) {
      // After a failed commit, knex returns the connection to the pool without a rollback.
      this.#abort = { cause, isRolledBack: true };
      await this.#send('rollback');
    }

    throw this.#refusal();
  }

  #refusal(): TransactionEndedError {
    const { cause, isRolledBack } = this.#abort!;
    const why = isRolledBack ? 'It was rolled back after an error, such as a deadlock.' : 'A call in it has failed.';

    return new TransactionEndedError(
      `${why} Don't catch that error; let it propagate to the code that began the transaction, and repeat it there.`,
      { cause },
    );
  }
}
