import { DriverException, IsolationLevel } from '@mikro-orm/core';
import type { RawConnection } from '../drivers/kysely.ts';
import type { BeginOptions } from '../drivers/mikro-orm.ts';
import type { ThreadCallback, ThreadClient } from '../drivers/mysql2.ts';
import { MysqlTransactionGuard, type MayEndTransaction, type Send } from '../transactions/state/mysql-guard.ts';
import { recordOf, type DriverTransaction, type TransactionRecord } from '../transactions/state/transaction-record.ts';

/** A pooled connection, and the transaction that it has or had last. */
interface Tap {
  readonly send: Send;
  latest?: Guarded;
}

interface Guarded {
  readonly record: TransactionRecord;
  readonly guard: MysqlTransactionGuard;
  /** The guard didn't see it begin. It may be an object that doesn't know of its end, as with Kysely's callback API. */
  readonly isAdopted: boolean;
}

const taps = new WeakMap<object, Tap>();

/**
 * Gives a transaction a `MysqlTransactionGuard` when it begins, because the application may swallow a deadlock
 * before its first call of the library. It intercepts the pooled connection, so it sees Kysely's and knex's queries too.
 * Neither knex 3 nor Kysely (seen up to 0.29.10) notices that MySQL has rolled a transaction back.
 */
export async function beginGuarded(
  options: BeginOptions | undefined,
  begin: () => Promise<DriverTransaction>,
  mayEndTransaction: MayEndTransaction,
): Promise<DriverTransaction> {
  const outer = options?.ctx && guardOf(options.ctx);
  // knex sends `savepoint` in the background, and would report the refusal as an unhandled rejection.
  outer?.assertNotAborted();
  const transaction = await begin();
  if (!options?.ctx) {
    const hasSnapshot = options?.isolationLevel !== IsolationLevel.READ_COMMITTED;
    await addGuard(transaction, mayEndTransaction, { hasSnapshot, isAdopted: false });
  } else if (outer) {
    recordOf(transaction).mysqlGuard = outer;
  }

  return transaction;
}

export function guardOf(transaction: DriverTransaction): MysqlTransactionGuard | undefined {
  const record = recordOf(transaction);
  return record.mysqlGuard ?? record.root.mysqlGuard;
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
    const { root } = recordOf(transaction);
    await (await addGuard(root.transaction, mayEndTransaction, { hasSnapshot: true, isAdopted: true })).verify();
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
  transaction: DriverTransaction,
  mayEndTransaction: MayEndTransaction,
  { hasSnapshot, isAdopted }: { readonly hasSnapshot: boolean; readonly isAdopted: boolean },
): Promise<MysqlTransactionGuard> {
  const tap = await (transaction.getExecutor
    ? transaction.getExecutor().provideConnection(async connection => tapOf(connection, tapKysely))
    : transaction.client!.acquireConnection().then(connection => tapOf(connection as ThreadClient, tapCallbacks)));
  const guard = new MysqlTransactionGuard(tap.send, mayEndTransaction, hasSnapshot);
  const record = recordOf(transaction);
  tap.latest = { record, guard, isAdopted };
  record.mysqlGuard = guard;

  return guard;
}

function tapOf<C extends object>(connection: C, create: (connection: C) => Tap): Tap {
  return taps.get(connection) ?? taps.set(connection, create(connection)).get(connection)!;
}

function tapKysely(connection: RawConnection): Tap {
  const executeQuery = connection.executeQuery.bind(connection);
  const tap: Tap = { send: sql => executeQuery({ sql, parameters: [] }) };

  connection.executeQuery = (query, options) => intercept(tap, query.sql as string, () => executeQuery(query, options));
  return tap;
}

function tapCallbacks(connection: ThreadClient): Tap {
  const original = connection.query.bind(connection);
  const execute = (query: Parameters<typeof original>[0], values?: unknown) =>
    new Promise<unknown[]>((resolve, reject) => {
      const callback: ThreadCallback = (error, ...results) => (error ? reject(error) : resolve(results));
      original(query, values, callback);
    });
  const tap: Tap = { send: sql => execute(sql, []) };

  connection.query = (...args) => {
    const [query, values] = args;
    const callback = args[2] as ThreadCallback | undefined;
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

  const { record, guard, isAdopted } = latest;
  const hasEnded = record.hasEndedInDriver || (isAdopted && guard.hasSeenEnd);

  return hasEnded ? guard.runAfterEnd(execute) : guard.run(sql, execute);
}

/** The library handles these itself, by looking up the stored row. */
function isUniqueViolation(error: unknown): boolean {
  return (error as { readonly errno?: unknown }).errno === 1062;
}
