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
