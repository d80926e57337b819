import {
  ReferenceKind,
  RequestContext,
  type EntityManager,
  type EntityMetadata,
  type EntityProperty,
} from '@mikro-orm/core';

type Hints = ReadonlyArray<{ readonly field: string; readonly children?: Hints }>;
type Listener = (relation: EntityProperty) => void;

/** The driver methods that MikroORM 6 and 7 have in common. */
interface Driver {
  /**
   * Gets the rows of every joined load, also those of a query builder, before they are hydrated. It is internal to
   * MikroORM, so its absence must not fail a job. Joined loads are then no longer reported, without a warning.
   */
  mergeJoinedResult?: (rows: unknown, meta: EntityMetadata, joined: Hints) => unknown;
  loadFromPivotTable(relation: EntityProperty, ...args: unknown[]): Promise<unknown>;
}

const listeners = new WeakMap<EntityManager, Listener>();
const patched = new WeakSet<object>();

/**
 * Calls `listener` before code in the request context of `em` loads collections of a many-to-many relation.
 *
 * Upstream: in MikroORM 6.6 to 7.2, such a load drops the unflushed changes of the collections that share an item with
 * it. No event precedes it, so this observes the driver. All calls pass through unchanged.
 *
 * @returns a function that removes the listener, so that a short-lived `em` is cheaper to collect
 */
export function beforeManyToManyLoad(em: EntityManager, listener: Listener): () => void {
  listeners.set(em, listener);
  if (!patched.has(em.getDriver())) {
    patched.add(em.getDriver());
    observe(em.getDriver() as unknown as Driver, em.name);
  }

  return () => listeners.delete(em);
}

function observe(driver: Driver, contextName: string): void {
  const report = (relation: EntityProperty) => listeners.get(RequestContext.getEntityManager(contextName)!)?.(relation);
  const loadFromPivotTable = driver.loadFromPivotTable.bind(driver);
  driver.loadFromPivotTable = (relation, ...args) => {
    report(relation);
    return loadFromPivotTable(relation, ...args);
  };

  const merge = driver.mergeJoinedResult?.bind(driver);
  // `mergeJoinedResult()` is recursive, and only its outermost call stands for a query.
  let depth = 0;
  driver.mergeJoinedResult &&= (rows, meta, joined) => {
    if (depth === 0) manyToManyIn(meta, joined).forEach(report);
    depth++;
    try {
      return merge!(rows, meta, joined);
    } finally {
      depth--;
    }
  };
}

function manyToManyIn(meta: EntityMetadata | undefined, hints: Hints): EntityProperty[] {
  return hints.flatMap(({ field, children = [] }) => {
    const relation = meta?.properties[field.split(':')[0]!];
    const nested = manyToManyIn(relation?.targetMeta, children);

    return relation?.kind === ReferenceKind.MANY_TO_MANY ? [relation, ...nested] : nested;
  });
}
