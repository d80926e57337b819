// The adapter's only file that replaces a `commit`, `rollback` or savepoint method of MikroORM, Kysely or knex. Each method
// is wrapped once, and the transaction's record says which of the wrapper's steps apply.
import type { EntityManager } from '@mikro-orm/core';
import { shortLived } from '../../core/basics/short-lived.ts';
import { TransactionEndedError } from '../../core/basics/errors.ts';
import { isKnexTransaction, type KnexTransaction } from '../drivers/knex.ts';
import type { KyselyCommand, KyselyTransaction } from '../drivers/kysely.ts';
import { ormConnectionOf, type BeginOptions, type OrmConnection } from '../drivers/mikro-orm.ts';
import { pendingCalls, serialize, writePendingMessages } from '../transactions/state/pending-calls.ts';
import {
  recordOf,
  type Boundary,
  type DriverTransaction,
  type TransactionRecord,
} from '../transactions/state/transaction-record.ts';

type Method = 'savepoint' | 'releaseSavepoint' | 'rollbackToSavepoint' | 'commit' | 'rollback';
type Send<T = unknown> = () => Promise<T>;

interface ConnectionWrappers {
  readonly begin?: (options: BeginOptions | undefined, send: Send<DriverTransaction>) => Promise<DriverTransaction>;
  readonly commit?: (record: TransactionRecord, send: Send<void>) => Promise<void>;
  readonly rollback?: (record: TransactionRecord, send: Send<void>) => Promise<void>;
}

const wrapped = new WeakSet<OrmConnection>();

/** Wraps methods of MikroORM's connection, which emit the transaction events and call the driver. Acts once per ORM. */
export function wrapConnection(em: EntityManager, wrappers: ConnectionWrappers): void {
  const connection = ormConnectionOf(em);
  if (wrapped.has(connection)) {
    return;
  }

  wrapped.add(connection);
  const { begin } = wrappers;
  if (begin !== undefined) {
    const original = connection.begin.bind(connection);
    connection.begin = options => begin(options, () => original(options));
  }
  for (const method of ['commit', 'rollback'] as const) {
    const wrapper = wrappers[method];
    const original = connection[method].bind(connection);
    if (wrapper !== undefined) {
      connection[method] = (transaction, ...rest) =>
        wrapper(recordOf(transaction), () => original(transaction, ...rest));
    }
  }
}

/** Wraps the methods of the driver's transaction or savepoint that send its commands. Acts once per object. */
export function interceptCommands(record: TransactionRecord): void {
  if (record.isIntercepted) {
    return;
  }

  record.isIntercepted = true;
  if (isKnexTransaction(record.transaction)) {
    interceptKnex(record);
  } else {
    interceptKysely(record);
  }
}

/** Makes the library see the end of a knex savepoint and its ancestors, for which MikroORM 6 emits no event. */
export function watchSavepoint(transaction: DriverTransaction): void {
  if (transaction.parentTransaction !== undefined) {
    interceptCommands(recordOf(transaction));
    watchSavepoint(transaction.parentTransaction);
  }
}

/** Both ends of a savepoint wait for the library's pending calls, which they would otherwise cut off between two statements. */
function interceptKnex(record: TransactionRecord): void {
  const transaction = record.transaction as KnexTransaction;
  const commit = transaction.commit.bind(transaction);
  if (record.parent === undefined) {
    transaction.commit = shortLived(value => sendCommit(record, () => commit(value)));
    return;
  }

  const rollback = transaction.rollback.bind(transaction);
  transaction.commit = async value => {
    await pendingCalls(transaction);
    return commit(value);
  };
  transaction.rollback = async error => {
    record.hasBegunRollback = true;
    await pendingCalls(transaction);
    return rollback(error);
  };
}

function interceptKysely(record: TransactionRecord): void {
  const transaction = record.transaction as Record<Method, (name: string) => KyselyCommand>;
  const wrap = (method: Method, wrapper: (record: TransactionRecord, send: Send, name: string) => Promise<unknown>) => {
    const command = transaction[method]?.bind(transaction);
    if (command !== undefined) {
      transaction[method] = shortLived((name: string) => ({
        execute: () => wrapper(record, () => command(name).execute(), name),
      }));
    }
  };

  wrap('savepoint', sendSavepoint);
  wrap('releaseSavepoint', sendRelease);
  if (record.isSavepoint) {
    wrap('rollbackToSavepoint', sendRollbackToSavepoint);
  } else {
    wrap('commit', sendCommit);
  }
}

/**
 * Kysely's savepoint commands run between the library's calls, and are reported to the savepoint log.
 *
 * Upstream: in every version of MikroORM 7, the rollback of a nested transaction silently undoes the writes of parallel
 * branches. Its events don't tell whether a statement ran before or after a savepoint command.
 */
function inTurn(record: TransactionRecord, command: Send): Promise<unknown> {
  return record.shared.savepointLog === undefined ? command() : serialize(record.transaction, command);
}

function sendSavepoint(record: TransactionRecord, send: Send, name: string): Promise<unknown> {
  const log = record.shared.savepointLog;

  return inTurn(record, async () => {
    assertNotLate(record);
    const savepoint = await send();
    log?.begin(name);

    return savepoint;
  });
}

function sendRelease(record: TransactionRecord, send: Send, name: string): Promise<unknown> {
  // The application can also release a savepoint that it has created through Kysely.
  const isOwn = name === record.transaction.savepointName;

  return inTurn(record, async () => {
    // If a callback calls `em.rollback()` and returns, MikroORM still releases its savepoint, which is empty by then.
    assertNotLate(record, isOwn && record.isRollbackRequested ? record.parent : record);
    const result = await send();
    if (isOwn) record.shared.savepointLog?.release(name);

    return result;
  });
}

function sendRollbackToSavepoint(record: TransactionRecord, send: Send, name: string): Promise<unknown> {
  if (name !== record.transaction.savepointName) {
    return inTurn(record, send);
  }

  return inTurn(record, async () => {
    const result = await sendRollback(record, send);
    // After the parent's rollback, nothing was sent.
    if (!record.parent?.isRolledBack) record.shared.savepointLog?.rollBackTo(name);

    return result;
  });
}

function sendCommit(record: TransactionRecord, send: Send): Promise<unknown> {
  const commit = () => record.shared.aroundCommit?.(send) ?? send();
  if (record.ownBoundary !== undefined) return sendOwnCommit(record.ownBoundary, commit);

  // Messages are left only if the application commits through the driver, which emits no event.
  const { transaction } = record;
  const fail = (error: unknown) =>
    isKnexTransaction(transaction) ? transaction.rollback(error) : Promise.reject(error as Error);
  return writePendingMessages(record)?.then(commit, fail) ?? commit();
}

/** The ORM's subscribers can await a joined context, so it leaves after the last of them, and learns the result before the next. */
async function sendOwnCommit(boundary: Boundary, commit: Send): Promise<unknown> {
  const { transaction } = boundary.record;
  try {
    if (boundary.contexts !== undefined) await boundary.contexts.leave();
    boundary.isCommitting = true;
    const writing = boundary.writeLateOutcome();
    if (writing !== undefined) await writing;
    const result = await commit();
    if (isKnexTransaction(transaction)) await transaction.executionPromise;
    boundary.end(true);

    return result;
  } catch (error) {
    boundary.end(false);
    if (!isKnexTransaction(transaction)) throw error;

    // MikroORM 6 ignores what `commit()` returns, and awaits `executionPromise`.
    return boundary.isCommitting ? undefined : transaction.rollback(error);
  }
}

async function sendRollback(record: TransactionRecord, send: Send): Promise<unknown> {
  if (!record.refusesLateStatements) {
    return send();
  }

  const { transaction, parent } = record;
  record.hasBegunRollback = true;
  // Kysely's rollback bypasses the queue, and could overtake a statement that has passed its check.
  await (transaction as KyselyTransaction).getExecutor().provideConnection(async () => {});

  // The connection's next transaction may have a savepoint of the same name.
  return parent?.isRolledBack ? transaction : send();
}

/**
 * Makes a transaction or savepoint reject further statements with `reason`. The commit of an abandoned handler that
 * resumes would otherwise seem to succeed.
 */
export function disconnect(transaction: KyselyTransaction, reason: unknown): void {
  const fail = () => {
    throw reason;
  };
  const skip = (): KyselyCommand => ({ execute: async () => {} });

  Object.assign(transaction.getExecutor(), { executeQuery: fail, stream: fail, withPlugin: fail });
  Object.assign(transaction, { savepoint: fail, releaseSavepoint: fail, commit: fail });
  Object.assign(transaction, { rollback: skip, rollbackToSavepoint: skip });
  // Hide the rollback: if `isRolledBack` were set, MikroORM would report a later commit as successful.
  Object.defineProperty(transaction, 'isRolledBack', { value: false });
}

/** @param within the transaction or savepoint whose rollback makes the command late */
function assertNotLate(record: TransactionRecord, within = record): void {
  if (record.refusesLateStatements) assertNotRolledBack(within);
}

export function assertNotRolledBack(record: TransactionRecord): void {
  if (record.isRolledBack) {
    throw rolledBackError();
  }
}

export function rolledBackError(): TransactionEndedError {
  return new TransactionEndedError('It was rolled back, so the statement was not executed.');
}
