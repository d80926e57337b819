import type { Options } from '@mikro-orm/core';
import { jobEntities } from '../../index.ts';

/** Only the library's entities are discovered, however many the application has. */
export function libraryEntities() {
  return { entities: [...jobEntities], entitiesTs: [...jobEntities] };
}

/**
 * Overrides of the application's options: none of its entities, hooks or caches, no implicit writes and no console
 * output.
 */
export function cliOverrides(): Partial<Options> {
  return {
    ...libraryEntities(),
    subscribers: [],
    filters: {},
    metadataCache: { enabled: false },
    resultCache: {},
    debug: false,
    // On MikroORM 6, MIKRO_ORM_DEBUG overrides `debug`, and the default logger writes to stdout.
    logger: () => {},
    connect: false,
    ensureDatabase: false,
    preferReadReplicas: false,
    allowGlobalContext: true,
  } as Partial<Options>;
}
