import { helper, type EntityManager } from '@mikro-orm/core';
import { TransactionRequiredError } from '../../core/basics/errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { boundToCaller } from '../../core/loops/async-context.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { isNew } from '../transactions/state/entity-graph.ts';
import {
  callersEntityManager,
  stagingTransaction,
  type TransactionUse,
} from '../transactions/state/open-transaction.ts';
import { trackRejection } from '../transactions/state/pending-calls.ts';
import { seriesFor, type FlushSeries } from '../transactions/flush-series.ts';
import { callInTransaction, watchedTransaction, type CallerDeps } from './stage.ts';
import { subscribe } from '../transactions/transaction-lifecycle.ts';

export type StageIn<T> = (transaction: EntityManager) => Promise<T>;

export type FlushMethod = 'stageAndFlush' | 'outbox.addAndFlush';

/**
 * Implements `jobs.stageAndFlush()` and `jobs.outbox.addAndFlush()`: flushes, and stages jobs or messages in the
 * transaction that writes the flush's rows.
 *
 * @param prepare validates the arguments, and returns the function that stages them
 */
export function stageAndFlush<T>(
  callers: CallerDeps,
  given: EntityManager,
  method: FlushMethod,
  prepare: () => StageIn<T>,
): Promise<T> {
  const use: TransactionUse = {
    operation: `${method}()`,
    call: `jobs.${method}(em, …)`,
    otherwise:
      "It can't flush in `beforeFlush`, `onFlush` or `afterFlush`, or with the EntityManager of a transaction that has ended.",
  };

  try {
    const em = callersEntityManager(given, callers.em, use);
    // The flush may run in another caller's async context, whose trace the jobs must not get.
    const stageIn = boundToCaller(prepare());
    assertFlushIsAtomic(em, use);
    subscribe(em);

    return join(callers, em, seriesFor(em), stageIn, use);
  } catch (error) {
    return callInTransaction(callers, given, () => Promise.reject(error as Error));
  }
}

/** A fork's `disableTransactions`, as MikroORM 7 and 6 expose it. */
interface TransactionSwitch {
  isTransactionDisabled?(): boolean;
  readonly disableTransactions?: boolean;
}

function assertFlushIsAtomic(em: EntityManager, use: TransactionUse): void {
  const fork = em as unknown as TransactionSwitch;
  const isDisabled = fork.isTransactionDisabled?.() ?? fork.disableTransactions ?? em.config.get('disableTransactions');
  if (!em.isInTransaction() && (isDisabled || !em.config.get('implicitTransactions'))) {
    const option = isDisabled ? 'disableTransactions: true' : 'implicitTransactions: false';
    throw new TransactionRequiredError(
      use.operation,
      `with \`${option}\`, a flush can't commit rows and jobs or messages together.`,
    );
  }
}

function join<T>(
  callers: CallerDeps,
  em: EntityManager,
  series: FlushSeries,
  stageIn: StageIn<T>,
  use: TransactionUse,
): Promise<T> {
  let result: T;
  const { promise: outcome, resolve: settle } = Promise.withResolvers<T>();
  // The transaction may be that of a flush which this call waits for, so its commit can't wait for the whole call.
  // An explicit transaction flushes before it commits, and that flush is queued behind the call's inserts.
  const transaction = watchedTransaction(callers, em);
  const tracked = transaction && trackRejection(transaction, outcome);
  const settleBeforeCommit = (work: () => Promise<T>) => {
    tracked?.holdCommit();
    settle(work());
  };

  series.add({
    stage: async target => void (result = await stageIn(target)),
    stageInHook: () => {
      settleBeforeCommit(async () => {
        const target = stagingTransaction(em, callers.em, use);
        callers.commits.afterCommit(target, () => void warnOfUnwritten(series, use, callers.parts.logger));
        return stageIn(target);
      });
    },
    checkTransaction: () => void (em.isInTransaction() && stagingTransaction(em, callers.em, use)),
    // MikroORM would forget an entity that the caller persists before the series has ended.
    resolve: () => settle(series.ended.then(() => result)),
    reject: error => {
      settleBeforeCommit(async () => {
        // A later flush of the series may be waiting for this rejection.
        await Promise.race([series.ended, nextTurn()]);
        throw error;
      });
    },
  });

  return tracked?.promise ?? outcome;
}

/** A call in a hook can't refuse a pending entity, because a queued flush or the transaction's last one may write it. */
async function warnOfUnwritten(series: FlushSeries, { operation }: TransactionUse, logger: Logger): Promise<void> {
  await series.ended;
  const unwritten = series.unwritten.splice(0).filter(isNew);

  for (const entity of new Set(unwritten.map(each => helper(each).__meta.className))) {
    logger.warn(
      { event: 'unflushed_work', entity },
      `a new ${entity} was not committed with the writes of \`${operation}\`, which can't flush in an ORM hook; ` +
        'persist it in `beforeFlush`, or write it with `em.insert(entity)`',
    );
  }
}
