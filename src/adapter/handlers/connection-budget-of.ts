import type { EntityManager } from '@mikro-orm/core';
import { ConnectionBudget } from '../../core/loops/connection-budget.ts';
import { clientPoolOf } from '../connection/client-pool.ts';
import { refuseClosed } from '../connection/refuse-closed.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { isInHandlerOf } from './forks-on-demand.ts';

const budgets = new WeakMap<object, ConnectionBudget>();

/** Returns one budget per ORM, because all `Jobs` instances on an ORM share its pool. */
export function connectionBudgetOf(em: EntityManager, { hasOneWriter }: SqlDialect): ConnectionBudget {
  const size = async () => {
    // Asking for the pool would reopen a closed ORM.
    refuseClosed(em);
    return hasOneWriter ? 'single' : ((await clientPoolOf(em))?.max ?? null);
  };
  const budget = budgets.get(em.getDriver()) ?? new ConnectionBudget({ size, isInHandler: () => isInHandlerOf(em) });
  budgets.set(em.getDriver(), budget);

  return budget;
}
