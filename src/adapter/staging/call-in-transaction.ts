import type { EntityManager } from '@mikro-orm/core';
import type { CallerDeps } from './caller-transaction.ts';
import { watchSavepoint } from '../patches/savepoints.ts';
import type { DriverTransaction } from '../transactions/open-transaction.ts';
import { enclosingTransaction } from '../transactions/staging-transaction.ts';
import { trackCall } from '../transactions/unhandled-rejections.ts';

/**
 * Runs a call such as `jobs.stage()` so that, if it rejects and nobody handles that (a forgotten `await`), the
 * enclosing transaction can't commit. This holds even if the call fails before any SQL.
 */
export function callInTransaction<T>(
  { em: own, commits }: CallerDeps,
  given: EntityManager,
  call: () => Promise<T>,
): Promise<T> {
  const em = enclosingTransaction(given, own);
  if (em === undefined) {
    return call();
  }

  commits.watch(em);
  const transaction = em.getTransactionContext<DriverTransaction>()!;
  watchSavepoint(transaction);

  return trackCall(transaction, call());
}
