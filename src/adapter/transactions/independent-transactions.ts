// With `REQUIRES_NEW` or `NOT_SUPPORTED`, MikroORM 6.6 to 7.3 take the outer EntityManager's transaction away until the
// callback ends, and flush its pending changes with the callback's. A retry of the job or message would repeat both.
import {
  helper,
  ReferenceKind,
  TransactionContext,
  type EntityManager,
  type TransactionOptions,
  type UnitOfWork,
} from '@mikro-orm/core';
import { permanentRefusal } from '../../core/basics/handler-errors.ts';
import { hasOwnChanges } from '../handlers/pending-changes.ts';
import { refuseFlushOf } from '../handlers/rolled-back-changes.ts';
import { SharedChanges } from '../handlers/shared-changes.ts';
import type { Callback, Handle, TransactionCall } from '../patches/intercept-orm.ts';
import { entitiesOf, isNew, isStored, rowKeyOf, targetsOf } from './state/entity-graph.ts';
import { ownSubscriber, type OwnSubscriber } from './state/own-subscribers.ts';
import type { Boundary } from './state/transaction-record.ts';
import { sendingAs } from './statement-hooks.ts';

/**
 * Runs such a call of a job, step or unit of work, so that it writes only its own changes.
 *
 * @param boundary undefined for a handler's EntityManager, which has no transaction yet
 */
export async function runIndependently(
  call: TransactionCall,
  { outer, boundary }: { readonly outer: EntityManager; readonly boundary: Boundary | undefined },
  callback: Callback,
  options: TransactionOptions,
  handle: Handle,
): Promise<unknown> {
  const changes = new SharedChanges(outer);
  const merge = call.mergeEntitiesToParent.bind(call);
  call.suspendTransaction = () => undefined;
  call.mergeEntitiesToParent = (fork, parent) => (dropCopies(fork, parent), merge(fork, parent));

  const inside: Callback = fork => {
    writeOnlyOwn(fork, changes, boundary);
    // MikroORM 6 creates no context for `NOT_SUPPORTED`, because it relies on the outer one having no transaction.
    return TransactionContext.create(fork, () => callback(fork));
  };
  try {
    const run = () => handle(inside, options);
    return await changes.during(() => (boundary === undefined ? run() : sendingAs(outer, { boundary }, run)));
  } catch (error) {
    refuseFlushOf(outer, [...changes.own], error);
    throw error;
  }
}

function writeOnlyOwn(fork: EntityManager, changes: SharedChanges, boundary: Boundary | undefined): void {
  const { own, foreign } = changes;
  const refuse = (problem: string, advice: string): never => {
    const error = permanentRefusal(
      `A callback with \`REQUIRES_NEW\` or \`NOT_SUPPORTED\` ${problem}, which must not commit with it. ${advice}.`,
    );
    boundary?.refuse(error);
    throw error;
  };
  const refuseMixed = (entity: object) =>
    refuse(
      `writes an entity ${nameOf(entity)} that has changes from outside it`,
      'Pass `clear: true`, and load and change the entity in the callback',
    );
  // A new entity that is passed in to be persisted is the callback's own.
  const takePersisted = (unitOfWork: UnitOfWork) =>
    unitOfWork
      .getPersistStack()
      .forEach(entity => (isStored(entity) && foreign.has(entity) ? refuseMixed(entity) : foreign.delete(entity)));

  fork.getUnitOfWork(false).getPersistStack().clear();
  fork.getUnitOfWork(false).getOrphanRemoveStack().clear();
  changes.filter(fork, entity => foreign.has(entity) && (!own.has(entity) || refuseMixed(entity)), takePersisted);
  const subscriber: OwnSubscriber = {
    [ownSubscriber]: true,
    onFlush: ({ uow }) => {
      const unwritten = referencedBy(uow).find(target => isNew(target) && foreign.has(target));
      if (unwritten !== undefined) {
        refuse(`refers to a new ${nameOf(unwritten)} from outside it`, 'Store its id without a foreign key');
      }
    },
  };
  fork.getEventManager().registerSubscriber(subscriber);
}

function referencedBy(flush: UnitOfWork): object[] {
  return flush.getChangeSets().flatMap(({ entity, meta }) => {
    const keys = meta.relations.filter(({ owner, kind }) => owner || kind === ReferenceKind.MANY_TO_ONE);
    return keys.flatMap(relation => targetsOf(entity as object, relation));
  });
}

/** The merge would overwrite the parent's pending changes with the values of another instance of the same row. */
function dropCopies(fork: EntityManager, parent: EntityManager): void {
  const changed = entitiesOf(parent).filter(entity => hasOwnChanges(parent, entity));
  const rows = new Set(changed.map(rowKeyOf));

  for (const entity of entitiesOf(fork)) {
    if (rows.has(rowKeyOf(entity))) fork.getUnitOfWork(false).getIdentityMap().delete(entity);
  }
}

function nameOf(entity: object): string {
  return helper(entity).__meta.className;
}
