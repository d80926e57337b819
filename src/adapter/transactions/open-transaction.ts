import type { EntityManager } from '@mikro-orm/core';

/** The driver's object for a transaction or savepoint: Kysely's with MikroORM 7, knex's with MikroORM 6. */
export interface DriverTransaction {
  /** Set by Kysely, but only on transactions, never on savepoints. */
  readonly isCommitted?: boolean;
  readonly isRolledBack?: boolean;
  /** Present in knex, on both transactions and savepoints. */
  isCompleted?(): boolean;
  readonly savepointName?: string;
  /** MikroORM 6 calls these to release or roll back a savepoint, and emits no event. */
  commit?(value?: unknown): unknown;
  rollback?(error?: unknown): unknown;
  /** The parent of a savepoint. Set by knex only. */
  readonly parentTransaction?: DriverTransaction;
}

/** State that Kysely's savepoints don't track themselves, recorded from MikroORM's events. */
const parents = new WeakMap<DriverTransaction, DriverTransaction>();
const ended = new WeakSet<DriverTransaction>();
const rolledBack = new WeakSet<DriverTransaction>();

export function recordSavepoint(savepoint: DriverTransaction, parent: DriverTransaction): void {
  parents.set(savepoint, parent);
}

export function markEnded(transaction: DriverTransaction): void {
  ended.add(transaction);
}

/** Undoes `markEnded` when the library rejects an `em.rollback()` by the application, so the transaction goes on. */
export function markOpen(transaction: DriverTransaction): void {
  ended.delete(transaction);
}

export function markRolledBack(transaction: DriverTransaction): void {
  ended.add(transaction);
  rolledBack.add(transaction);
}

/** Whether this savepoint or an ancestor was rolled back, so that its writes are lost even if the root commits. */
export function isRolledBack(transaction: DriverTransaction): boolean {
  const parent = parentOf(transaction);
  return rolledBack.has(transaction) || (parent !== undefined && isRolledBack(parent));
}

export function rootOf(transaction: DriverTransaction): DriverTransaction {
  const parent = parentOf(transaction);
  return parent === undefined ? transaction : rootOf(parent);
}

/**
 * Whether this EntityManager has an open transaction. `isInTransaction()` is unreliable: the EntityManager created by
 * `transactional()` keeps its transaction context after the end, as does async code that outlives the callback. Kysely
 * sends statements on an ended savepoint to a connection that other code may be using by then.
 */
export function hasOpenTransaction(em: EntityManager): boolean {
  const transaction = em.getTransactionContext() as DriverTransaction | undefined;
  return transaction !== undefined && isOpen(transaction);
}

/** Whether this EntityManager's root transaction is open, even if its own savepoint has ended. */
export function isWithinOpenTransaction(em: EntityManager): boolean {
  const transaction = em.getTransactionContext() as DriverTransaction | undefined;
  return transaction !== undefined && isOpen(rootOf(transaction));
}

export function isOpen(transaction: DriverTransaction): boolean {
  const { isCommitted, isRolledBack } = transaction;
  const hasEnded = isCommitted || isRolledBack || transaction.isCompleted?.() || ended.has(transaction);
  const parent = parentOf(transaction);

  return !hasEnded && (parent === undefined || isOpen(parent));
}

export function parentOf(transaction: DriverTransaction): DriverTransaction | undefined {
  return transaction.parentTransaction ?? parents.get(transaction);
}
