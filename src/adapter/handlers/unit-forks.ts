import { RequestContext, TransactionContext, type EntityManager } from '@mikro-orm/core';
import { hasOpenTransaction } from '../transactions/state/open-transaction.ts';
import { recordOf, type DriverTransaction, type TransactionRecord } from '../transactions/state/transaction-record.ts';
import { LazyForks, without } from './lazy-forks.ts';

/** The transaction for which a request context is made. */
export interface ContextOwner {
  /** The context name of its ORM. */
  readonly name: string;
  /** Undefined until it has begun. */
  readonly transaction: EntityManager | undefined;
  /** Whether its work may run again without a counted failure, so that none of it may leave the transaction. */
  readonly mayRepeat?: () => boolean;
}

/**
 * Runs `work` in the current request context, extended with a fork of each EntityManager in `context` whose ORM has
 * none there yet. If it has none for the owner's ORM, it gets the transaction: `@EnsureRequestContext()` would otherwise
 * create a context outside it.
 */
export function withContext<T>(owner: ContextOwner, context: readonly EntityManager[], work: () => T): T {
  const missing = context.filter(({ config, name }) => config.get('context')(name)?.global ?? true);
  if (missing.length === 0 && RequestContext.getEntityManager(owner.name) !== undefined) {
    return work();
  }

  const forks = new UnitForks(missing, owner);
  for (const { name } of missing) {
    const existing = RequestContext.getEntityManager(name);
    if (existing !== undefined) forks.set(name, existing);
  }

  return forks.run(work);
}

/** Runs `work` in a new request context with a fork of each origin. Another ORM's open transaction stays in use. */
export function withNewContext<T>(owner: ContextOwner, origins: readonly EntityManager[], work: () => T): T {
  return without(TransactionContext, () => {
    const forks = new UnitForks(origins, owner);
    for (const origin of origins) {
      if (!origin.global && hasOpenTransaction(origin)) forks.set(origin.name, origin);
    }

    return forks.run(work);
  });
}

/** The EntityManager that `em` resolves to. Compares the drivers, because two ORMs may share a context name. */
export function currentOf<Em extends EntityManager>(em: Em): Em {
  const current = em.getContext(false);
  return current.getDriver() === em.getDriver() ? current : em;
}

/** The EntityManager of the calling code's context, or else `em`. Unlike `currentOf`, it finds it for a fork too. */
export function callerOf(em: EntityManager): EntityManager {
  const caller = TransactionContext.getEntityManager(em.name) ?? em.config.get('context')(em.name);
  return caller?.getDriver() === em.getDriver() ? caller : em;
}

/**
 * The origins for `withNewContext`: one EntityManager for each of these ORMs and for any other in the caller's context.
 * The caller's are copied, because it may select its next tenant before the unit of work begins.
 */
export function captureCallerEms(roots: readonly EntityManager[]): EntityManager[] {
  const inRequest = RequestContext.currentRequestContext()?.map.values() ?? [];
  const origins = new Map<string, EntityManager>();

  for (const em of [...roots, TransactionContext.currentTransactionContext()?.em, ...inRequest]) {
    if (em === undefined || origins.has(em.name)) continue;

    const current = currentOf(em);
    origins.set(em.name, hasOpenTransaction(current) ? current : current.fork({ disableContextResolution: true }));
  }

  return [...origins.values()];
}

export interface Savepoint {
  readonly em: EntityManager;
  readonly record: TransactionRecord;
}

/** The nested `transactional()` of `transaction` in which the calling code was started. It may have ended. */
export function currentSavepoint(transaction: EntityManager): Savepoint | undefined {
  const em = TransactionContext.getEntityManager(transaction.name);
  if (em === undefined || em === transaction) {
    return undefined;
  }

  const [inner, outer] = [em, transaction].map(each => each.getTransactionContext<DriverTransaction>());
  return inner && outer && recordOf(inner).root === recordOf(outer).root ? { em, record: recordOf(inner) } : undefined;
}

/** Looks further ORMs up in the enclosing context, whose forks may not have been created yet. */
class UnitForks extends LazyForks {
  readonly #outer = RequestContext.currentRequestContext()?.map;
  readonly #owner: ContextOwner;

  constructor(origins: readonly EntityManager[], owner: ContextOwner) {
    super(origins);
    this.#owner = owner;
  }

  override get(name: string): EntityManager | undefined {
    const fork = super.get(name) ?? this.#outer?.get(name);
    const { transaction, mayRepeat } = this.#owner;
    // Work that outlives the transaction needs a context of its own.
    if (name !== transaction?.name || !(hasOpenTransaction(transaction) || mayRepeat?.())) {
      return fork;
    }

    // A fork resolves to the transaction, except on MikroORM 6 inside a transaction of another ORM.
    const isHidden = TransactionContext.currentTransactionContext() && !TransactionContext.getEntityManager(name);
    if (fork !== undefined && !isHidden) {
      return fork;
    }

    const savepoint = currentSavepoint(transaction);
    return savepoint?.record.isOpen ? savepoint.em : transaction;
  }
}
