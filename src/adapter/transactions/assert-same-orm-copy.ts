import { EntityManager } from '@mikro-orm/core';
import { EntityManagerMismatchError } from '../../core/basics/errors.ts';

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
