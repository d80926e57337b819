import { TransactionContext, type EntityManager, type TransactionOptions } from '@mikro-orm/core';
import { TransactionControlError } from '../../core/basics/errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { PlainOutcome } from '../../core/contracts/executor-contract.ts';
import type { WriteLock } from '../connection/sessions.ts';
import { canCancel, makeCancellable } from '../patches/cancellable-statements.ts';
import { forgetDeleted, reloadRawValues, unschedule, withoutReferencesTo } from '../patches/entity-state.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { deletedBy, entitiesOf } from './state/entity-graph.ts';
import { ownSubscriber, type OwnSubscriber } from './state/own-subscribers.ts';
import { writePendingMessages } from './state/pending-calls.ts';
import { recordOf, type DriverTransaction } from './state/transaction-record.ts';
import { followRemovals, removalsCommitted } from '../handlers/inherited-removals.ts';
import { addedDuringFlush, changedIn } from '../handlers/pending-changes.ts';
import { guardedTransaction, type TransactionKind } from './transaction-boundary.ts';

/** The testing kit's savepoints need no options and no lock. */
interface SettledTransaction<Em, T> {
  readonly logger: Logger;
  readonly options?: TransactionOptions;
  readonly lock?: WriteLock | undefined;
  readonly plain?: PlainOutcome | undefined;
  /** Cancels the running statement, where the database and the driver can. */
  readonly signal: AbortSignal;
  readonly work: (transaction: Em) => Promise<T>;
  /** Stores the attempt's outcome or a step. @param commits whether COMMIT may follow in the same round trip */
  readonly write: (transaction: Em, result: T, commits: boolean) => Promise<void>;
}

const ofJob: TransactionKind = {
  name: 'job.transactional()',
  outcomeName: 'the outcome of the job or step',
  outcomeEvent: 'afterFlush',
  controlError: call => new TransactionControlError(call),
  rollbackError: cause => cause,
};

export const rawValues: OwnSubscriber = { [ownSubscriber]: true, afterFlush: reloadRawValues };

/**
 * Runs `work`, flushes, and stores the attempt's outcome or a step, all in one transaction. `em` outlives it, so this
 * also keeps a later flush of `em` from repeating or undoing its writes.
 */
export async function settledTransaction<Em extends EntityManager, T>(
  em: Em,
  { logger, options, lock, plain, signal, work, write }: SettledTransaction<Em, T>,
): Promise<T> {
  // Kysely rejects every statement that has an abort strategy which its dialect lacks.
  const cancels = sqlDialectOf(em).canCancelStatements && canCancel(em);
  const isCancellable = typeof cancels === 'boolean' ? cancels : await cancels;
  const cancelOptions: object = isCancellable ? { signal, inflightQueryAbortStrategy: 'cancel query' } : {};
  let transaction!: Em;

  const result = await guardedTransaction(em, {
    kind: ofJob,
    options: { ...options, ...cancelOptions },
    logger,
    operation: "a job's transaction",
    isFenced: plain !== undefined,
    begin: begun => {
      transaction = begun;
      followRemovals(em, transaction);
      transaction.getEventManager().registerSubscriber(rawValues);
      // Only SQLite has the lock, and it can't cancel.
      return isCancellable ? makeCancellable(transaction) : lock?.(transaction, signal);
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
      if (record.trackedCalls !== undefined) await record.trackedCalls;
      const writing = writePendingMessages(record);
      if (writing !== undefined) await writing;
    },
    writeOutcome: (value, commits) => write(transaction, value, commits),
    onCommit: committing => {
      if (recordOf(committing).shared.changedJobs.length === 0) plain?.onQuietCommit?.();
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
