import type { EntityManager, UnitOfWork } from '@mikro-orm/core';
import { ownSubscriber, type OwnSubscriber } from '../transactions/state/own-subscribers.ts';
import { recordOf, type DriverTransaction } from '../transactions/state/transaction-record.ts';

interface Change {
  /** The transaction of a test, in which a flush is as final as outside one. */
  readonly base: unknown;
  isWritten: boolean;
}

const changesOf = new WeakMap<object, Change[]>();
/** By the unit of work that is flushing them, and then by the transaction that has yet to commit. */
const underWay = new WeakMap<object, Change[]>();

const subscriber: OwnSubscriber = {
  [ownSubscriber]: true,
  onFlush: ({ uow }) =>
    void underWay.set(
      uow,
      writtenBy(uow).flatMap(entity => changesOf.get(entity) ?? []),
    ),
  afterFlush: ({ em, uow }) => reached(em.getTransactionContext<DriverTransaction>(), underWay.get(uow)),
  afterTransactionCommit: ({ transaction }) => {
    const changes = underWay.get(transaction as object);
    if (changes !== undefined) reached(recordOf(transaction as DriverTransaction).parent?.transaction, changes);
  },
};

/** Returns whether the pending changes of these entities have been committed since. Their snapshots survive a rollback. */
export function followWrites(ems: readonly EntityManager[], entities: readonly object[]): () => boolean {
  for (const em of ems) em.getEventManager().registerSubscriber(subscriber);

  const changes = entities.map(entity => {
    const change = { base: ems[0]!.getTransactionContext<unknown>(), isWritten: false };
    changesOf.set(entity, [...(changesOf.get(entity) ?? []).filter(({ isWritten }) => !isWritten), change]);
    return change;
  });
  return () => changes.every(({ isWritten }) => isWritten);
}

function reached(transaction: object | undefined, changes: readonly Change[] = []): void {
  for (const change of changes) {
    if (!transaction || transaction === change.base) change.isWritten = true;
    else underWay.getOrInsert(transaction, []).push(change);
  }
}

function writtenBy(flush: UnitOfWork): object[] {
  return [
    ...flush.getChangeSets().map(({ entity }): object => entity),
    ...flush.getCollectionUpdates().map(({ owner }): object => owner),
  ];
}
