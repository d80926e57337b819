import { TransactionContext, type EntityManager, type EventSubscriber, type TransactionOptions } from '@mikro-orm/core';
import { TransactionControlError } from '../../core/basics/errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { canCancel, makeCancellable } from '../patches/cancellable-statements.ts';
import { forgetDeleted, reloadRawValues, unschedule, withoutReferencesTo } from '../patches/entity-state.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { deletedBy, entitiesOf } from './state/entity-graph.ts';
import { trackedCalls, writePendingMessages } from './state/pending-calls.ts';
import { recordOf, type DriverTransaction } from './state/transaction-record.ts';
import { followRemovals, removalsCommitted } from '../handlers/inherited-removals.ts';
import { addedDuringFlush, changedIn } from '../handlers/pending-changes.ts';
import { guardedTransaction, type TransactionKind } from './transaction-boundary.ts';

/** What differs between an executor and the testing kit, whose savepoints need no options and no lock. */
interface TransactionParts<Store> {
  readonly logger: Logger;
  readonly storeIn: (transaction: EntityManager) => Store;
  readonly options?: TransactionOptions;
  readonly lock?: (transaction: EntityManager, signal: AbortSignal) => Promise<void>;
  /** Called just before the COMMIT, unless that adds jobs, or lets others start. */
  readonly onQuietCommit?: (() => void) | undefined;
}

const ofJob: TransactionKind = {
  name: 'job.transactional()',
  outcomeName: 'the outcome of the job or step',
  outcomeEvent: 'afterFlush',
  controlError: call => new TransactionControlError(call),
  rollbackError: cause => cause,
};

export const rawValues: EventSubscriber = { afterFlush: reloadRawValues };

/**
 * Runs `work`, flushes, and stores the attempt's outcome or a step (`settle`), all in one transaction. `em` outlives it,
 * so this also keeps a later flush of `em` from repeating or undoing its writes.
 *
 * @param signal cancels the running statement, where the database and the driver can
 */
export async function settledTransaction<Em extends EntityManager, Store, T>(
  em: Em,
  { logger, storeIn, options, lock, onQuietCommit }: TransactionParts<Store>,
  work: (em: Em) => Promise<T>,
  settle: (store: Store, result: T) => Promise<void>,
  signal: AbortSignal,
): Promise<T> {
  // Kysely rejects every statement that has an abort strategy which its dialect lacks.
  const isCancellable = sqlDialectOf(em).canCancelStatements && (await canCancel(em));
  const cancelOptions: object = isCancellable ? { signal, inflightQueryAbortStrategy: 'cancel query' } : {};
  let transaction!: Em;

  const result = await guardedTransaction(em, {
    kind: ofJob,
    options: { ...options, ...cancelOptions },
    logger,
    operation: "a job's transaction",
    begin: async begun => {
      transaction = begun;
      followRemovals(em, transaction);
      transaction.getEventManager().registerSubscriber(rawValues);
      if (isCancellable) await makeCancellable(transaction);
      if (lock !== undefined) await lock(transaction, signal);
    },
    work: () => work(transaction),
    beforeOutcome: async () => {
      const deleted = deletedBy(transaction.getUnitOfWork(false));
      unschedule(transaction, deleted);
      forgetDeleted(transaction, deleted);
      const changed = withoutReferencesTo(deleted, [
        ...changedIn(transaction),
        ...addedDuringFlush(transaction, deleted).keys(),
      ]);
      if (changed.length > 0) await flushHookChanges(transaction, changed);
      // A `stage()` that wasn't awaited must still find the job running, or it would take the job's `dedupe` key.
      const record = recordOf(transaction.getTransactionContext<DriverTransaction>()!);
      await trackedCalls(record.transaction);
      await writePendingMessages(record);
    },
    writeOutcome: value => settle(storeIn(transaction), value),
    onCommit: committing => {
      if (recordOf(committing).shared.changedJobs.length === 0) onQuietCommit?.();
    },
  });
  removalsCommitted(transaction);

  return result;
}

/** Writes what hooks have assigned or persisted during a flush. It takes a fork, because that flush is still running. */
async function flushHookChanges(em: EntityManager, changed: readonly object[]): Promise<void> {
  const fork = em.fork({ keepTransactionContext: true });
  entitiesOf(em).forEach(entity => fork.getUnitOfWork(false).getIdentityMap().store(entity));
  await TransactionContext.create(fork, () => fork.persist(changed).flush());
  entitiesOf(fork).forEach(entity => em.getUnitOfWork(false).getIdentityMap().store(entity));
}
