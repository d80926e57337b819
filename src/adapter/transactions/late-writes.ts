import { ChangeSetType, DefaultLogger, type ChangeSet, type EntityManager } from '@mikro-orm/core';

const entityEvents = ['beforeCreate', 'afterCreate', 'beforeUpdate', 'afterUpdate'] as const;
/** The application's code for one of these would run although a late write fails, or send statements among them. */
export const flushEvents = ['beforeFlush', 'onFlush', 'afterFlush', ...entityEvents] as const;

/**
 * Call from `onFlush`. Returns the flush's changes if their writes can be answered before the server has them: nothing
 * reads their row counts, no hook runs between them, and `undoWrites` can reset their entities.
 */
export function lateChangesOf(em: EntityManager): ReadonlyArray<ChangeSet<object>> | undefined {
  const unitOfWork = em.getUnitOfWork(false);
  const changes = unitOfWork.getChangeSets() as Array<ChangeSet<object>>;
  const hasPivotRows = unitOfWork.getCollectionUpdates().some(each => each.property.pivotEntity || !each.getSnapshot());

  return changes.length > 0 && changes.every(isPlain) && !hasPivotRows && !logsQueries(em) ? changes : undefined;
}

function isPlain({ type, meta }: ChangeSet<object>): boolean {
  return (
    (type === ChangeSetType.CREATE || type === ChangeSetType.UPDATE) &&
    !meta.versionProperty &&
    meta.concurrencyCheckKeys.size === 0 &&
    !entityEvents.some(event => meta.hooks[event]?.length)
  );
}

/** The query log has each write's duration, row count and failure. */
function logsQueries(em: EntityManager): boolean {
  const logger = em.config.getLogger();

  return (
    Reflect.get(logger, 'logQuery') !== Reflect.get(DefaultLogger.prototype, 'logQuery') ||
    logger.isEnabled('query', em.getLoggerContext({ disableContextResolution: true })) ||
    (em.config.getAll() as { slowQueryThreshold?: number }).slowQueryThreshold != null
  );
}
