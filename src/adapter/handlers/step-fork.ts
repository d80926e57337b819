import {
  ChangeSetType,
  FlushMode,
  helper,
  Reference,
  Utils,
  type EntityManager,
  type EventSubscriber,
} from '@mikro-orm/core';
import type { StepTransaction } from '../../core/contracts/step-environment.ts';
import { StepError } from '../../core/job/steps/step-error.ts';
import { discardUnflushed } from './discard-unflushed.ts';
import { hasChangedColumn, hasUnflushed } from './has-unflushed.ts';

const stepForksOf = new WeakMap<EntityManager, EntityManager[]>();

/**
 * Runs a step's transaction on an empty fork of the handler's `em`, so that it reads current rows. With the option
 * `clear`, MikroORM would still merge the transaction's entities into `em`.
 */
export async function inStepFork<Em extends EntityManager, T>(
  em: Em,
  step: StepTransaction<Em, T>,
  transaction: (fork: Em, work: typeof step.work, checkpoint: typeof step.checkpoint) => Promise<T>,
): Promise<T> {
  const fork = em.fork({ keepTransactionContext: true }) as Em;
  const written = new Set<string>();
  // The changes in `em` may be those of a parallel step, which will flush them.
  const guarded = () => (step.hasParallelStep() ? stepForks(em) : withStepForks(em));

  const result = await transaction(
    fork,
    inner => {
      inner.getEventManager().registerSubscriber(writeTracker(em, written));
      inner.getEventManager().registerSubscriber(outsideUpdateGuard(em, step.name));
      return step.work(inner);
    },
    (store, value) => {
      if (guarded().some(hasUnflushed)) throw outsideChangeError(step.name);
      return step.checkpoint(store, value);
    },
  ).catch((error: unknown) => {
    guarded().forEach(discardUnflushed);
    throw error;
  });

  adoptRelated(em, fork).forEach(entity => written.delete(keyOf(entity)));
  // A lazy load through `fork` would bypass the transaction of a later step.
  const entities = entitiesOf(fork);
  entities.forEach(entity => (helper(entity).__em = em));
  if (!step.isPage && entities.length > 0 && !hasUnflushed(fork)) {
    stepForksOf.set(em, [...stepForks(em), fork]);
  }
  await reload(em, written);

  return result;
}

/** A handler's EntityManager and those of its completed steps, whose entities it may still hold. */
export function withStepForks(em: EntityManager): EntityManager[] {
  return [em, ...stepForks(em)];
}

function stepForks(em: EntityManager): EntityManager[] {
  return stepForksOf.get(em) ?? [];
}

/**
 * A flush also writes an outside entity that was persisted or is related to one of the step's. Its old values would
 * overwrite newer ones, even those of the step's own copy.
 */
function outsideUpdateGuard(em: EntityManager, name: string): EventSubscriber<object> {
  const outside = new Set(withStepForks(em).flatMap(entitiesOf));

  return {
    onFlush: ({ uow }) => {
      const isChanged = uow.getChangeSets().some(({ entity, type }) => {
        const isUpdate = type === ChangeSetType.UPDATE || type === ChangeSetType.UPDATE_EARLY;
        return isUpdate && outside.has(entity) && hasChangedColumn(em, entity);
      });
      // Refreshing an outside entity in the step replaces its one-to-one targets with copies, which orphans them.
      const isOrphaned = [...uow.getOrphanRemoveStack()].some(entity => outside.has(entity));
      if (isChanged || isOrphaned) throw outsideChangeError(name);
    },
  };
}

function writeTracker(em: EntityManager, written: Set<string>): EventSubscriber<object> {
  return {
    afterUpsert: ({ entity }) => void written.add(keyOf(entity)),
    afterFlush: ({ uow }) => {
      const deleted = new Set<object>();
      for (const { entity, type } of uow.getChangeSets()) {
        written.add(keyOf(entity));
        if (type === ChangeSetType.DELETE || type === ChangeSetType.DELETE_EARLY) deleted.add(entity);
      }
      if (deleted.size > 0) withStepForks(em).forEach(each => forget(each, deleted));
    },
  };
}

/** A flush would insert a deleted entity that is still in the identity map. */
function forget(em: EntityManager, deleted: ReadonlySet<object>): void {
  for (const entity of entitiesOf(em)) {
    if (deleted.has(entity)) em.getUnitOfWork(false).unsetIdentity(entity);
  }
}

/**
 * Setting a relation to an entity of `em` also puts the step's entity on the inverse side. If `em` loaded a second copy
 * of it, orphan removal would delete the row of the first.
 */
function adoptRelated(em: EntityManager, fork: EntityManager): object[] {
  const known = new Set(entitiesOf(em).map(keyOf));
  const related = new Set(entitiesOf(em).flatMap(relatedTo));
  const adopted = entitiesOf(fork).filter(entity => related.has(entity) && !known.has(keyOf(entity)));
  adopted.forEach(entity => em.getUnitOfWork(false).getIdentityMap().store(entity));

  return adopted;
}

function relatedTo(entity: object): object[] {
  return helper(entity).__meta.bidirectionalRelations.flatMap(({ name }) => {
    const value: unknown = Reflect.get(entity, name);
    if (Utils.isCollection<object>(value)) return value.getItems(false);
    return Utils.isEntity(value, true) ? [Reference.unwrapReference(value as object)] : [];
  });
}

/** Otherwise the handler could overwrite the step's writes with its older copies of those entities. */
async function reload(em: EntityManager, written: ReadonlySet<string>): Promise<void> {
  const outdated = entitiesOf(em).filter(entity => helper(entity).__initialized && written.has(keyOf(entity)));
  if (outdated.length === 0 || hasUnflushed(em)) {
    return;
  }

  const unitOfWork = em.getUnitOfWork(false);
  const relations = new Map(outdated.map(entity => [entity, relatedTo(entity)]));
  for (const entity of outdated) {
    if ((await refresh(em, entity)) === null) unitOfWork.getIdentityMap().delete(entity);
  }

  // A refresh also orphans the former target of a one-to-one relation and unsets its side, which must not be written.
  for (const [entity, before] of relations) {
    const current = new Set(relatedTo(entity));
    for (const former of before.filter(each => !current.has(each))) {
      unitOfWork.cancelOrphanRemoval(former);
      helper(former).__originalEntityData &&= em.getComparator().prepareEntity(former);
    }
  }

  // A refresh drops the lazy properties of eager relations from their snapshots, so a flush would write the old values.
  for (const entity of entitiesOf(em)) {
    const state = helper(entity);
    state.__originalEntityData &&= { ...em.getComparator().prepareEntity(entity), ...state.__originalEntityData };
  }
}

/** @returns null if the row is deleted */
async function refresh(em: EntityManager, entity: object): Promise<object | null> {
  const { __meta: meta, __schema: schema } = helper(entity);
  const lazy = meta.props.filter(prop => prop.lazy && Reflect.get(entity, prop.name) !== undefined);
  const populate = lazy.map(({ name }) => name) as never[];
  // An automatic flush would delete what the previous refresh has orphaned.
  const options = { refresh: true, flushMode: FlushMode.COMMIT, populate, schema };

  // Filters keep soft-deleted rows out of eager relations, but may hide the entity itself, or throw without parameters.
  const filtered = await em.findOne(meta.class, entity, { ...options }).catch(() => null);
  return filtered ?? em.findOne(meta.class, entity, { ...options, filters: false });
}

function entitiesOf(em: EntityManager): object[] {
  return em.getUnitOfWork(false).getIdentityMap().values();
}

function keyOf(entity: object): string {
  const state = helper(entity);
  return `${state.__meta.root.className} ${state.getSerializedPrimaryKey()}`;
}

function outsideChangeError(name: string): StepError {
  return new StepError(
    name,
    `The step "${name}" was rolled back, because an entity from outside it has unflushed changes. Load the entities ` +
      'that a step changes in its callback, and flush or clear `job.em` before it.',
  );
}
