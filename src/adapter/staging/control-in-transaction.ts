import type { EntityManager } from '@mikro-orm/core';
import { jobControlOf, type JobControl } from '../../control/jobs/job-control.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { callInTransaction } from './call-in-transaction.ts';
import { storeInTransaction, type CallerDeps } from './caller-transaction.ts';
import { freeLostConnections } from '../connection/free-lost-connections.ts';
import { serialize } from '../transactions/serialize.ts';
import type { DriverTransaction } from '../transactions/open-transaction.ts';
import { stagingTransaction } from '../transactions/staging-transaction.ts';

/**
 * Implements `jobs.scope(…).in(em)`: job operations such as `cancel()` in the application's open transaction. Executors
 * and event listeners are notified after the outermost commit.
 */
export function controlInTransaction(callers: CallerDeps, given: EntityManager, scope: string): JobControl {
  const { em: own, parts, commits, events } = callers;
  const withStores: Parameters<typeof jobControlOf>[1] = async (operation, work) => {
    const em = stagingTransaction(given, own, {
      operation: `in(em).${operation}`,
      call: 'jobs.scope(…).in(em)',
      otherwise: 'Outside a transaction, omit `in(em)`.',
    });
    const jobs = storeInTransaction(parts, commits, em);
    const eventsAfterCommit = {
      isHeard: events.isHeard,
      emit: (event: Parameters<EventStream['emit']>[0]) => commits.afterCommit(em, () => events.emit(event)),
    };

    const transaction = em.getTransactionContext<DriverTransaction>()!;
    return serialize(transaction, async () => {
      await freeLostConnections(own, transaction);
      return work({ jobs, events: eventsAfterCommit });
    });
  };

  return jobControlOf(scope, (operation, work) => callInTransaction(callers, given, () => withStores(operation, work)));
}
