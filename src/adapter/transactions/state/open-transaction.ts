import { TransactionContext, type EntityManager } from '@mikro-orm/core';
import {
  AmbientTransactionError,
  EntityManagerMismatchError,
  InvalidOptionError,
  TransactionEndedError,
  TransactionRequiredError,
} from '../../../core/basics/errors.ts';
import type { KyselyTransaction } from '../../drivers/kysely.ts';
import type { SqliteState } from '../../drivers/sqlite.ts';
import { flushesOfCaller } from './running-flushes.ts';
import { recordOf, type DriverTransaction, type JoinedContext } from './transaction-record.ts';

/** By the EntityManager that `@CreateRequestContext()` has created in a transaction of a job, step or unit of work. */
export const joinedContexts = new WeakMap<EntityManager, JoinedContext>();

/** The calling code's context, if it still shares a transaction of this ORM. */
export function joinedContextOf(own: EntityManager): JoinedContext | undefined {
  const em = TransactionContext.getEntityManager(own.name);
  const context = em?.getDriver() === own.getDriver() ? joinedContexts.get(em) : undefined;

  return context?.isAlone ? undefined : context;
}

/**
 * Whether this EntityManager has an open transaction. `isInTransaction()` is unreliable: the EntityManager created by
 * `transactional()` keeps its transaction context after the end, as does async code that outlives the callback. Kysely
 * sends statements on an ended savepoint to a connection that other code may be using by then.
 */
export function hasOpenTransaction(em: EntityManager): boolean {
  const transaction = em.getTransactionContext() as DriverTransaction | undefined;
  return transaction !== undefined && recordOf(transaction).isOpen;
}

/** Whether this EntityManager's root transaction is open, even if its own savepoint has ended. */
function isWithinOpenTransaction(em: EntityManager): boolean {
  const transaction = em.getTransactionContext() as DriverTransaction | undefined;
  return transaction !== undefined && recordOf(transaction).root.isOpen;
}

/** The texts with which the errors of `stagingTransaction` name the public method that was called. */
export interface TransactionUse {
  readonly operation: string;
  /** A sample call that shows how to pass the EntityManager. */
  readonly call: string;
  /** Advice for callers that have no transaction. */
  readonly otherwise: string;
}

const staging: TransactionUse = {
  operation: 'stage()',
  call: 'jobs.stage(em, …)',
  otherwise:
    'If your code only flushes, replace `em.flush()` with `jobs.stageAndFlush(em, …)`. ' +
    'To enqueue a job without a transaction, use `submit()`.',
};

/**
 * The EntityManager whose open transaction a call works in: the one given, or the one that its context resolves to.
 * Accepts `transactional()`, `begin()` on a fork, and the transaction of a running flush.
 *
 * @throws TransactionRequiredError when none is open, or only one on the global EntityManager
 * @throws EntityManagerMismatchError when it belongs to another ORM, or another transaction is open around the call
 */
export function stagingTransaction(
  given: EntityManager,
  own: EntityManager,
  use: TransactionUse = staging,
): EntityManager {
  const { operation, otherwise } = use;
  const em = callersEntityManager(given, own, use);
  if (!hasOpenTransaction(em)) {
    assertNotAbortedInKysely(em.getTransactionContext());
    throw new TransactionRequiredError(
      operation,
      em.config.get('disableTransactions')
        ? 'transactions are disabled in this ORM.'
        : `call it inside \`em.transactional(em => …)\`, after \`begin()\` on a fork, or in a lifecycle hook such as \`afterCreate\`. ${otherwise}`,
    );
  }
  if (em.global) {
    throw new TransactionRequiredError(
      operation,
      'a transaction on the global EntityManager is shared by the whole process; call `begin()` on `em.fork()`.',
    );
  }

  return em;
}

/**
 * The EntityManager that `given` resolves to, with or without a transaction.
 *
 * @throws EntityManagerMismatchError when it belongs to another ORM, or another transaction is open around the call
 */
export function callersEntityManager(
  given: EntityManager,
  own: EntityManager,
  { operation, call }: TransactionUse,
): EntityManager {
  if (typeof given?.getContext !== 'function') {
    throw new InvalidOptionError('em', 'be an EntityManager', given);
  }

  const em = given.getContext(false);
  if (em.getDriver() !== own.getDriver()) {
    throw new EntityManagerMismatchError(
      "The EntityManager belongs to another MikroORM instance than this `Jobs`, so jobs can't take part in its " +
        'transaction. Pass an EntityManager of the ORM in `new Jobs({ orm })`.',
    );
  }

  const ambient = ambientOf(em, own);
  // A joined context may use the EntityManager that it was passed, or a transaction of its own.
  if (ambient !== undefined && ambient !== em && !joinedContexts.has(ambient)) {
    throw new EntityManagerMismatchError(
      `${operation} was given an EntityManager from outside the open transaction. Pass the one that ` +
        `\`transactional()\` passes to its callback: \`${call}\`.`,
    );
  }

  return em;
}

/**
 * The EntityManager of the open transaction that encloses a call, even if the call isn't allowed to use it. Undefined
 * if none is open.
 */
export function enclosingTransaction(given: unknown, own: EntityManager): EntityManager | undefined {
  const em = (given as EntityManager | undefined)?.getContext?.(false);

  return em?.getDriver() === own.getDriver() && isWithinOpenTransaction(em) ? em : ambientOf(own, own);
}

function ambientOf(em: EntityManager, own: EntityManager): EntityManager | undefined {
  const ambient = TransactionContext.getEntityManager(em.name);
  return ambient && hasOpenTransaction(ambient) && ambient.getDriver() === own.getDriver() ? ambient : undefined;
}

/**
 * Whether the calling code is inside a transaction of this ORM: in `em.transactional()`, or after `em.begin()` on the
 * EntityManager that its context resolves to. It can't detect `begin()` on any other forked EntityManager, because only
 * that fork knows of the transaction.
 */
export function isInAmbientTransaction(em: EntityManager): boolean {
  const current = em.getContext(false);
  return isWithinOpenTransaction(current) && current.getDriver() === em.getDriver();
}

/** Also refuses the hooks of a flush that has a transaction. @throws AmbientTransactionError before any SQL */
export function assertNoAmbientTransaction(em: EntityManager, operation: string, advice: string): void {
  const isInFlush = (flushed: EntityManager) => flushed.getDriver() === em.getDriver() && hasOpenTransaction(flushed);
  if (isInAmbientTransaction(em) || flushesOfCaller().some(isInFlush)) {
    throw new AmbientTransactionError(operation, advice);
  }
}

const databases = new WeakMap<object, SqliteState>();

export function registerDatabase(em: EntityManager, database: SqliteState): void {
  databases.set(em.getConnection('write'), database);
}

/**
 * Throws if SQLite has aborted the transaction itself, for example because the disk is full. Every later statement
 * would then autocommit. Detectable with MikroORM 7. PostgreSQL rejects all statements after an error, so
 * it needs no check. Synchronous, so that the transaction can't end between the check and the statement.
 *
 * @throws TransactionEndedError
 */
export function assertNotAborted(em: EntityManager): void {
  const database = databases.get(em.getConnection('write'));
  if (database?.open && !database.inTransaction) {
    throw abortedError();
  }
}

/**
 * Throws if Kysely has ended the transaction because the database aborted it, as it does from 0.29.8 on. It then sets
 * `isRolledBack`, and only the error with which it refuses the connection tells that from a requested rollback.
 *
 * @throws TransactionEndedError
 */
export function assertNotAbortedInKysely(transaction: DriverTransaction | undefined): void {
  if (!transaction?.isRolledBack) {
    return;
  }

  try {
    const executor = (transaction as KyselyTransaction).getExecutor();
    void Promise.allSettled([executor.provideConnection(async () => {})]);
  } catch (error) {
    if ((error as Error).name === 'AbortedTransactionError') throw abortedError();
  }
}

function abortedError(): TransactionEndedError {
  return new TransactionEndedError(
    "The database aborted it. Don't catch the previous statement's error; let it propagate to the code that " +
      'began the transaction.',
  );
}
