import { TransactionContext, type EntityManager } from '@mikro-orm/core';
import type { Logger } from '../../core/basics/logger.ts';
import { recordOf, type DriverTransaction } from '../transactions/state/transaction-record.ts';

const maxCallSites = 1000;
const reportedCallSites = new WeakMap<Logger, Set<string>>();
let isPatched = false;

/**
 * Logs a warning if a method with `@CreateRequestContext()` runs in the transaction of `em`, which the library opened.
 *
 * Upstream: in every version of MikroORM 6 and 7, the decorator gives the method an EntityManager outside the
 * transaction. It emits no event, and the method may never flush, so this observes `TransactionContext.create()`. All
 * calls pass through unchanged.
 */
export function warnOfNewContext(em: EntityManager, logger: Logger): void {
  recordOf(em.getTransactionContext<DriverTransaction>()!).logger = logger;
  if (isPatched) {
    return;
  }

  isPatched = true;
  const create = TransactionContext.create.bind(TransactionContext);
  TransactionContext.create = function observed(fork, next) {
    const logger = loggerIfLeaving(fork);
    if (logger !== undefined && !create(fork, () => fork.isInTransaction())) {
      warnOnce(logger, callersOf(observed));
    }

    return create(fork, next);
  };
}

/** The decorator's fork resolves to the current context. The forks of `transactional()` resolve to themselves. */
function loggerIfLeaving(fork: EntityManager): Logger | undefined {
  const current = TransactionContext.getEntityManager(fork.name);
  if (current?.getDriver() !== fork.getDriver() || fork.getContext(false) === fork) {
    return undefined;
  }

  const transaction = current.getTransactionContext<DriverTransaction>();
  let record = transaction && recordOf(transaction);
  while (record !== undefined && record.logger === undefined) {
    record = record.parent;
  }

  return record?.isOpen ? record.logger : undefined;
}

/** Omits Node's own frames, which differ between calls from the same place. */
function callersOf(callee: (...args: never[]) => unknown): string {
  const trace = { stack: '' };
  Error.captureStackTrace(trace, callee);
  const frames = String(trace.stack).split('\n').slice(1);

  return frames
    .filter(frame => !/\bnode:|\(index \d+\)|\(<anonymous>\)/.test(frame))
    .slice(0, 4)
    .join('\n');
}

function warnOnce(logger: Logger, stack: string): void {
  const reported = reportedCallSites.get(logger) ?? new Set();
  if (reported.has(stack) || reported.size >= maxCallSites) {
    return;
  }

  reportedCallSites.set(logger, reported.add(stack));
  logger.warn(
    { event: 'context_outside_transaction', stack },
    'a method with `@CreateRequestContext()` left the transaction of a job, step or unit of work, so a retry repeats ' +
      'what it flushes, and what it does not flush is lost; use `@EnsureRequestContext()`, or remove the decorator',
  );
}
