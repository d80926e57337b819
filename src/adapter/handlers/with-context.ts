import { RequestContext, type EntityManager } from '@mikro-orm/core';
import { LazyForks } from './lazy-forks.ts';
import { hasOpenTransaction } from '../transactions/open-transaction.ts';

/**
 * Runs `work` in the current request context, extended with a fork of each EntityManager in `context` whose ORM has
 * none there yet. If it has none for the ORM of `transaction`, it gets that one: `@EnsureRequestContext()` would otherwise
 * create a context outside the transaction.
 */
export function withContext<T>(transaction: EntityManager, context: readonly EntityManager[], work: () => T): T {
  const missing = context.filter(({ config, name }) => config.get('context')(name)?.global ?? true);
  const outer = RequestContext.currentRequestContext()?.map;
  const own = outer?.get(transaction.name);
  if (missing.length === 0 && own !== undefined) {
    return work();
  }

  return new InheritingForks(missing, outer, transaction).run(work);
}

/** Looks the other ORMs up in the enclosing context, whose forks may not have been created yet. */
class InheritingForks extends LazyForks {
  readonly #transaction: EntityManager;
  readonly #outer: ReadonlyMap<string, EntityManager> | undefined;

  constructor(
    origins: readonly EntityManager[],
    outer: ReadonlyMap<string, EntityManager> | undefined,
    transaction: EntityManager,
  ) {
    super(origins);
    this.#outer = outer;
    this.#transaction = transaction;
  }

  override get(name: string): EntityManager | undefined {
    // Work that outlives the transaction needs a context of its own.
    const isOwn = name === this.#transaction.name && hasOpenTransaction(this.#transaction);

    return this.#outer?.get(name) ?? (isOwn ? this.#transaction : super.get(name));
  }
}
