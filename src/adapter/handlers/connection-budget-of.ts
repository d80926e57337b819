import type { EntityManager } from '@mikro-orm/core';
import { ConnectionBudget } from '../../core/loops/connection-budget.ts';
import { poolSizeOf } from '../patches/client-pool.ts';
import { assertOrmOpen } from '../connection/run.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { isInHandlerOf } from './lazy-forks.ts';

const budgets = new WeakMap<object, ConnectionBudget>();

/**
 * Returns the budget that divides the pool's connections among job handlers and message callbacks. There is one per
 * ORM, because all `Jobs` instances on an ORM share its pool.
 */
export function connectionBudgetOf(em: EntityManager, { hasOneWriter }: SqlDialect): ConnectionBudget {
  const size = async () => {
    // Asking for the pool would reopen a closed ORM.
    assertOrmOpen(em);
    return hasOneWriter ? 'single' : poolSizeOf(em);
  };
  const budget = budgets.get(em.getDriver()) ?? new ConnectionBudget({ size, isInHandler: () => isInHandlerOf(em) });
  budgets.set(em.getDriver(), budget);

  return budget;
}
