import { EntityManager } from '@mikro-orm/core';
import { EntityManagerMismatchError } from '../../core/basics/errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { ormConnectionOf } from '../drivers/mikro-orm.ts';
import { hasHiddenPool } from '../patches/native-client.ts';
import type { SqlDialect } from '../sql/dialect.ts';

/**
 * Rejects an ORM from a second copy of MikroORM. That copy has separate request and transaction contexts, so handlers
 * would have no context and calls inside a transaction would go undetected.
 *
 * @throws EntityManagerMismatchError if the library and the application load different copies
 */
export function assertSameOrmCopy(em: EntityManager): void {
  if (!(em instanceof EntityManager)) {
    throw new EntityManagerMismatchError(
      'This ORM was made with another copy of @mikro-orm/core than the one that mikro-orm-jobs loads. Install one version ' +
        'for both (`npm ls @mikro-orm/core` lists the copies), and let a bundler bundle both packages or neither. With Vite ' +
        "and Vitest, name 'mikro-orm-jobs' in `ssr.noExternal` where @mikro-orm/core is named.",
    );
  }
}

/** Warns of the faults of MikroORM 7.0 and 7.1 that the library can't work around. */
export function warnIfOrmOutdated(em: EntityManager, dialect: SqlDialect, logger: Logger): void {
  const connection = ormConnectionOf(em);
  if (connection.getClient === undefined || connection.getNativeClient || !connection.mapOptions) {
    return;
  }

  if (!dialect.hasOneWriter && !dialect.hasNotifications) {
    logger.warn(
      { event: 'orm_outdated', limitation: 'lost_connections' },
      "MikroORM 7.0 and 7.1 hide this driver's pool, so its size is unknown, and connections that are read-only or " +
        'held by an abandoned handler are not freed: upgrade MikroORM to 7.2',
    );
  } else if (!dialect.hasOneWriter && !hasHiddenPool(em)) {
    logger.warn(
      { event: 'orm_outdated', limitation: 'lost_connections' },
      'a connection that breaks inside a transaction is never returned to a pool that `driverOptions` provides: ' +
        'upgrade MikroORM to 7.2, and let it create the pool',
    );
  }
  if (dialect.canCancelStatements && !('getAbortOptions' in em)) {
    logger.warn(
      { event: 'orm_outdated', limitation: 'statement_cancellation' },
      "MikroORM 7.0 can't cancel the running statement of a job that times out: upgrade MikroORM to 7.2",
    );
  }
}
