import type { EntitySchema } from '@mikro-orm/core';
import { JobsError } from '../core/basics/errors.ts';

/** An entity of this library was passed to `em.remove()`. Nothing of that flush was written. */
export class ReadOnlyEntityError extends JobsError {
  readonly code = 'READ_ONLY_ENTITY';
  readonly entity: string;

  constructor(entity: string) {
    super(
      `${entity} is read-only and can't be removed with the EntityManager. Finished rows are pruned ` +
        'automatically after their retention period.',
    );
    this.entity = entity;
  }
}

/**
 * A `beforeDelete` hook: MikroORM's entity option `readonly` makes a flush ignore inserts and updates, but not deletes.
 */
export function throwOnRemoval({ meta }: { readonly meta: { readonly className: string } }): never {
  throw new ReadOnlyEntityError(meta.className);
}

/**
 * An entity's `class` and `name` options. MikroORM names an entity after its class, which a minifier renames differently
 * in each bundle. With a fixed name, one bundled copy of the library finds the entities that another has registered.
 */
export function namedClass<Class extends object>(entity: Class, name: string): { class: Class; name: string } {
  return { class: Object.defineProperty(entity, 'name', { value: name }), name };
}

/** The first metadata id: higher than any application's entity count. */
const first = 1_000_000_000;

/**
 * Gives the entities metadata ids that can't collide with the application's. MikroORM 7 looks up entities by an id that
 * each loaded copy of MikroORM counts from 0. If the application and the library load different copies, the library's
 * entities would replace the application's, and a schema diff would drop the application's tables.
 */
export function withReservedIds(schemas: EntitySchema[]): EntitySchema[] {
  for (const [index, { meta }] of schemas.entries()) {
    // Steps of 1000, because MikroORM derives further ids by adding small offsets to an entity's id.
    (meta as { _id: number })._id = first + 1000 * index;
  }

  return schemas;
}
