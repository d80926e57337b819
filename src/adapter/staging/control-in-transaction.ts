import type { EntityManager } from '@mikro-orm/core';
import type { TransactionControl } from '../../control/control.ts';
import { jobControlOf } from '../../control/jobs/job-control.ts';
import { recurringControlOf } from '../../control/recurring/recurring-control.ts';
import type { ControlStores, WithStores } from '../../control/with-stores.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { callInTransaction } from './call-in-transaction.ts';
import { storeInTransaction, transactionParts, type CallerDeps } from './caller-transaction.ts';
import { MikroOrmRecurringStore } from '../store/mikro-orm-recurring-store.ts';
import { queueCall } from './queue-call.ts';
import { stagingTransaction } from '../transactions/staging-transaction.ts';
import type { Effect } from '../transactions/savepoint-log.ts';

type WithTransactionStores = WithStores<Pick<ControlStores, 'jobs' | 'recurring' | 'events'>>;

/** The answers with which each operation reports a write. */
const writingAnswers: Readonly<Record<string, readonly unknown[]>> = {
  'cancel()': ['cancelled', 'requested'],
  'retry()': ['queued', 'awaiting'],
  'resurrect()': ['queued', 'awaiting'],
  'markSucceeded()': ['succeeded'],
  'repair()': ['repaired'],
  'reschedule()': ['rescheduled'],
  'runNow()': ['due'],
  'signal()': ['sent'],
  'recurring.upsert()': [undefined],
  'recurring.remove()': [true],
};

/**
 * Implements `jobs.scope(…).in(em)`: job operations such as `cancel()` in the application's open transaction. Executors
 * and event listeners are notified after the outermost commit.
 */
export function controlInTransaction(callers: CallerDeps, given: EntityManager, scope: string): TransactionControl {
  const { em: own, parts, commits, events } = callers;
  const inTransaction: WithTransactionStores = async (operation, work) => {
    const em = stagingTransaction(given, own, {
      operation: `in(em).${operation}`,
      call: 'jobs.scope(…).in(em)',
      otherwise: 'Outside a transaction, omit `in(em)`.',
    });
    const jobs = storeInTransaction(parts, commits, em);
    const recurring = new MikroOrmRecurringStore(transactionParts(parts, commits, em));
    const eventsAfterCommit = {
      isHeard: events.isHeard,
      emit: (event: Parameters<EventStream['emit']>[0]) => commits.afterCommit(em, () => events.emit(event)),
    };

    return queueCall(
      callers,
      em,
      () => work({ jobs, recurring, events: eventsAfterCommit }),
      answer => effectsOf(operation, answer),
    );
  };
  const withStores: WithTransactionStores = (operation, work) => {
    return callInTransaction(callers, given, () => inTransaction(operation, work));
  };
  const control = jobControlOf(scope, withStores);
  const all = recurringControlOf(control.scope, withStores, parts.clock);
  const recurring = Object.freeze({ upsert: all.upsert.bind(all), remove: all.remove.bind(all) });

  return Object.freeze({ ...control, recurring });
}

function effectsOf(operation: string, answer: unknown): Effect[] {
  return writingAnswers[operation]?.includes(answer)
    ? [{ subject: `the change of \`in(em).${operation}\``, key: Symbol(), isWritten: true }]
    : [];
}
