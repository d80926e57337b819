import { TransactionContext, type EntityManager } from '@mikro-orm/core';
import { EntityManagerMismatchError, InvalidOptionError, TransactionRequiredError } from '../../core/basics/errors.ts';
import { assertNotAbortedInKysely } from './aborted-transaction.ts';
import { hasOpenTransaction, isWithinOpenTransaction } from './open-transaction.ts';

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
  otherwise: 'To enqueue a job without a transaction, use `submit()`.',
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
  { operation, call, otherwise }: TransactionUse = staging,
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
  if (ambient !== undefined && ambient !== em) {
    throw new EntityManagerMismatchError(
      `${operation} was given an EntityManager from outside the open transaction. Pass the one that ` +
        `\`transactional()\` passes to its callback: \`${call}\`.`,
    );
  }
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
