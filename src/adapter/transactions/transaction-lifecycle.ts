// What the library does, in order, when a transaction of the ORM begins, opens a savepoint, commits or rolls back.
//
// A call such as `jobs.stage()` writes its rows at once, on the transaction's connection, and leaves its events
// (`commitCallbacks`) and notifications (`changedJobs`) for the commit. Each transaction and savepoint has a
// `TransactionRecord`, and these lists are in `record.shared`, which a transaction shares with its savepoints. So are
// the outbox messages with a key (`pendingMessages`), which are inserted just before the commit.
//
// The library sees each end of a transaction at three depths, as here for a commit:
//
//   em.commit(), or the end of em.transactional() or em.flush(); MikroORM has flushed by then
//   └ connection.commit()               `afterInnerWork`, and with MikroORM 7 `aroundCommit`
//     ├ event beforeTransactionCommit   `beforeCommit`
//     ├ the driver sends COMMIT         `patches/transaction-commands.ts`, which appends PostgreSQL's NOTIFY
//     └ event afterTransactionCommit    `afterCommit`
//
// If the COMMIT fails, `afterCommit` doesn't run. If PostgreSQL turns it into a rollback, because the application has
// caught a statement's error, the job is rolled back with the other rows, and it is up to the driver to report that.
//
// A transaction that the library opens for a job, step or unit of work goes through all of this too, and
// `transactions/transaction-boundary.ts` adds its outcome. `nested-transactions.ts` has what happens around each callback.
import {
  DriverException,
  type EntityManager,
  type EventSubscriber,
  type FlushEventArgs,
  type TransactionEventArgs,
} from '@mikro-orm/core';
import { TransactionEndedError } from '../../core/basics/errors.ts';
import { isKnexTransaction } from '../drivers/knex.ts';
import { ormConnectionOf } from '../drivers/mikro-orm.ts';
import { followHandlerOrphans, removalsCommitted } from '../handlers/inherited-removals.ts';
import { beginGuarded } from '../patches/guard-transactions.ts';
import { orderStatements, refuseAfterRollback } from '../patches/refuse-after-rollback.ts';
import { interceptCommands, wrapConnection } from '../patches/transaction-commands.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { assertNotAbortedInKysely, joinedContexts } from './state/open-transaction.ts';
import {
  assertNoSavepointConflict,
  pendingCalls,
  startSavepointLog,
  throwUnhandled,
  writePendingMessages,
} from './state/pending-calls.ts';
import { recordOf, type DriverTransaction, type TransactionRecord } from './state/transaction-record.ts';
import { flushBegins } from './state/running-flushes.ts';
import { innerTurnEnded, savepointsEnded, turnToWrite } from './state/savepoint-turns.ts';
import { rollingBack } from './joined-contexts.ts';
import { observeNestedTransactions } from './nested-transactions.ts';
import { hasUnflushed } from '../handlers/pending-changes.ts';
import { refuseRolledBackChanges } from '../handlers/rolled-back-changes.ts';
import { runningSeriesOf } from './flush-series.ts';
import { ownSubscriber } from './state/own-subscribers.ts';

/** The transaction in which an EntityManager is opening a savepoint. */
const parents = new WeakMap<EntityManager, TransactionRecord>();

/** Called by `new Jobs()`. From then on, this file applies to every transaction of the ORM. */
export function observeTransactions(em: EntityManager, { mayEndTransaction, hasNotifications }: SqlDialect): void {
  const isMikroOrm7 = ormConnectionOf(em).getKnex === undefined;
  // `beginWith` would bypass a wrapper that the application has put on `begin()`.
  const mayPipeline = isMikroOrm7 && hasNotifications && !Object.hasOwn(ormConnectionOf(em), 'begin');
  const commit = mayEndTransaction === undefined ? aroundCommit : aroundMysqlCommit;

  wrapConnection(em, {
    // MySQL autocommits after a deadlock. The guard then refuses every statement, COMMIT included, until the rollback.
    ...(mayEndTransaction && { begin: (options, send) => beginGuarded(options, send, mayEndTransaction) }),
    ...(mayPipeline && { begin: (options, send) => options?.beginWith?.(options, send) ?? send() }),
    commit: (record, send) => afterInnerWork(record, () => (isMikroOrm7 ? commit(record, send) : send())),
    rollback: (record, send) => {
      const rollBack = isMikroOrm7 ? () => aroundRollback(record, send) : send;
      return record.ownBoundary === undefined ? rollBack() : rollingBack.run(record.ownBoundary, rollBack);
    },
  });
  observeNestedTransactions(em);

  // Forks share the ORM's event manager, and transactions copy it. A fork with a fresh one reads the option.
  subscribe(em);
  const configured = [...em.config.get('subscribers')];
  if (!configured.includes(subscriber)) {
    em.config.set('subscribers', [...configured, subscriber]);
  }
}

/** Subscribes to this EntityManager's event manager, which may have been created before the first `Jobs`. */
export function subscribe(em: EntityManager): void {
  em.getEventManager().registerSubscriber(subscriber);
}

/**
 * MikroORM can't remove a subscriber, so all `Jobs` instances share one, which refers to none of them.
 *
 * Only MikroORM 7 emits events for savepoints. With MikroORM 6, the library's first call in a savepoint makes its release
 * and rollback wait for pending calls (`watchSavepoint`), and the checks are left to the outermost commit.
 */
class TransactionSubscriber implements EventSubscriber {
  readonly [ownSubscriber] = true;

  beforeFlush({ em }: FlushEventArgs): Promise<void> | void {
    return beforeFlush(em);
  }

  onFlush({ em, uow }: FlushEventArgs): void {
    refuseRolledBackChanges(uow);
    const transaction = em.getTransactionContext<DriverTransaction>();
    const record = transaction && recordOf(transaction);
    record?.boundary?.contexts?.checkFlush(uow, record);
  }

  beforeTransactionStart(event: TransactionEventArgs): Promise<void> | void {
    return event.transaction ? beforeSavepoint(event.em, recordIn(event)) : beforeBegin(event.em);
  }

  afterTransactionStart(event: TransactionEventArgs): Promise<void> | void {
    const record = recordIn(event);
    return record.isSavepoint ? afterSavepoint(event.em, record) : afterBegin(record);
  }

  beforeTransactionCommit(event: TransactionEventArgs): Promise<void> {
    const record = recordIn(event);
    return record.isSavepoint ? beforeRelease(record) : beforeCommit(event.em, record);
  }

  afterTransactionCommit(event: TransactionEventArgs): Promise<void> | void {
    const record = recordIn(event);
    return record.isSavepoint ? afterRelease(record) : afterCommit(event.em, record);
  }

  beforeTransactionRollback(event: TransactionEventArgs): Promise<void> {
    return beforeRollback(event.em, recordIn(event));
  }

  afterTransactionRollback(event: TransactionEventArgs): void {
    afterRollback(recordIn(event));
  }
}

const subscriber = new TransactionSubscriber();

function recordIn({ transaction }: TransactionEventArgs): TransactionRecord {
  return recordOf(transaction as DriverTransaction);
}

/** A flush beside another branch's savepoint would take the changes of shared entities that may yet be rolled back. */
function beforeFlush(em: EntityManager): Promise<void> | void {
  flushBegins(em);
  const transaction = em.getTransactionContext<DriverTransaction>();
  const record = transaction && recordOf(transaction);
  if (record?.shared.turns.length && hasUnflushed(em)) return turnToWrite(record);
}

/** In a job handler, notes the orphan removals that the transaction inherits, so that `job.em` won't repeat them. */
function beforeBegin(em: EntityManager): Promise<void> | void {
  followHandlerOrphans(em);
  return joinedContexts.get(em)?.beforeBegin();
}

/** Keeps statements from escaping a later rollback, which MikroORM 6's `sqlite3` driver would allow. */
function afterBegin(record: TransactionRecord): Promise<void> | void {
  const { transaction } = record;
  record.emitsEvents = true;
  if (isKnexTransaction(transaction)) return orderStatements(transaction);
}

/** From the first savepoint on, savepoint commands take turns with the library's calls, and both are logged for the commit. */
function beforeSavepoint(em: EntityManager, parent: TransactionRecord): void {
  parents.set(em, parent);
  startSavepointLog(parent);
  interceptCommands(parent);
}

/** Links the savepoint to its parent, and makes it refuse writes after its rollback, which the parent would commit. */
async function afterSavepoint(em: EntityManager, savepoint: TransactionRecord): Promise<void> {
  savepoint.parent = parents.get(em);
  interceptCommands(savepoint);
  await refuseAfterRollback(savepoint);
}

/** Lets the savepoints end that began after the callback, or without one, and would be committed in part. */
function afterInnerWork(record: TransactionRecord, commit: () => Promise<void>): Promise<void> {
  const { turn } = record;
  if (!record.isOpen || (turn === undefined && !record.running?.size)) {
    return commit();
  }

  return Promise.resolve(savepointsEnded(record)).then(async () => {
    if (turn !== undefined) {
      await innerTurnEnded(record);
      turn.phase = 'released';
      record.boundary?.contexts?.update();
    }
    return commit();
  });
}

/** Waits for calls that weren't awaited. An unhandled rejection fails the release. */
async function beforeRelease(savepoint: TransactionRecord): Promise<void> {
  await pendingCalls(savepoint.transaction);
  await throwUnhandled(savepoint.transaction);
}

/** A release commits nothing, so events and notifications stay in the record until the outermost commit. */
function afterRelease(savepoint: TransactionRecord): void {
  savepoint.isClosed = true;
}

/** MikroORM 7's MySQL driver (seen up to 7.2.16) emits no events when it releases a savepoint. */
async function aroundMysqlCommit(record: TransactionRecord, commit: () => Promise<void>): Promise<void> {
  if (record.isSavepoint) await beforeRelease(record);
  await aroundCommit(record, commit);
  if (record.isSavepoint) afterRelease(record);
}

/**
 * Fails a commit or release whose writes are lost. If Kysely's `isRolledBack` is set, MikroORM 7 (seen up to 7.2.16)
 * reports success and emits no event, so that a callback can roll back and return. But Kysely 0.29.10 also sets it on the
 * savepoints of a transaction that was rolled back, and on a transaction that SQLite has aborted.
 */
async function aroundCommit(record: TransactionRecord, commit: () => Promise<void>): Promise<void> {
  if (record.transaction.isRolledBack && !record.isRollbackRequested) {
    if (record.isSavepoint) {
      throw new TransactionEndedError('The outer transaction was rolled back, so nothing was committed.');
    }
    // A transaction that never called the library keeps MikroORM's behaviour.
    if (record.shared.isJoined) assertNotAbortedInKysely(record.transaction);
  }

  try {
    await commit();
  } catch (error) {
    throw unconverted(error);
  }
}

/** MikroORM 7.3 copies any error of a COMMIT into a `DriverException`, even the library's refusal to send it. */
function unconverted(error: unknown): unknown {
  if (!(error instanceof DriverException) || error.code !== 'TRANSACTION_ENDED') return error;

  const { message, stack, cause } = error;
  return Object.assign(new TransactionEndedError('', cause === undefined ? {} : { cause }), { message, stack });
}

/**
 * An error here prevents the COMMIT. `em.transactional()` and `em.flush()` then roll back, and so must the caller of
 * `em.commit()`. If the transaction never called the library, no step has anything to do.
 *
 * Subscribers that were registered after `new Jobs()` run after these checks, so they must await their calls.
 */
async function beforeCommit(em: EntityManager, record: TransactionRecord): Promise<void> {
  const { transaction, shared } = record;

  // 1. If this is the transaction of a flush, insert the jobs that `stageAndFlush()` has tied to that flush.
  const series = runningSeriesOf(em);
  if (series !== undefined) await series.committing();

  // 2. Insert the ordered outbox messages and subscribers' jobs. A job, step or unit of work does that before its outcome.
  const writing = record.ownBoundary === undefined ? writePendingMessages(record) : undefined;
  if (writing !== undefined) await writing;

  // 3. On PostgreSQL, arrange that a NOTIFY of the due jobs follows the COMMIT in the same round trip. It is outside the
  //    transaction, and can't fail it. This precedes step 4, so that a call that begins meanwhile is waited for too.
  for (const changed of shared.changedJobs) {
    const preparing = changed.notifyWithCommit(transaction);
    if (preparing !== undefined) await preparing;
  }

  // 4. Wait for calls such as `jobs.stage()` that weren't awaited, which could otherwise be half committed.
  if (shared.lastCall !== undefined) await pendingCalls(transaction);

  // 5. Throw the error of a call that failed and that nobody awaited or caught, so that no row commits without its job.
  if (record.trackedCalls !== undefined) await throwUnhandled(transaction);

  // 6. Throw if a savepoint's rollback has undone a write made outside it, as in another branch of a `Promise.all()`.
  if (shared.savepointLog !== undefined || shared.hasLostWrite) await assertNoSavepointConflict(transaction);

  if (record.isOpen) record.commitState = 'checked';
}

/**
 * The application's commit waits for this, because it may close the ORM next. Nothing here throws. If the process dies
 * first, its events are lost, but polling finds the jobs and messages, and maintenance does the rest of step 3.
 */
async function afterCommit(em: EntityManager, record: TransactionRecord): Promise<void> {
  const { shared } = record;
  record.commitState = 'committed';

  // 1. In a job handler, take the removals that were written off the pending changes of `job.em`.
  removalsCommitted(em);

  // 2. Emit events such as `job_staged`, and announce outbox messages, cancellations and changed schedules.
  for (const { addedIn, callback } of shared.commitCallbacks.splice(0)) {
    if (!addedIn.isRolledBack) callback();
  }

  // 3. Wake this process's executors, and send the NOTIFY if it didn't follow the COMMIT. Then, in new statements, merge the
  //    jobs of `dedupe` keys and resolve dependencies, which must see what concurrent transactions have committed.
  for (const changed of shared.changedJobs.splice(0)) {
    await changed.afterCommit();
  }
}

/** Tells `aroundCommit` that the rollback was asked for. MikroORM emits no event if Kysely has rolled back already. */
function aroundRollback(record: TransactionRecord, rollBack: () => Promise<void>): Promise<void> {
  record.isRollbackRequested = true;
  return rollBack();
}

/** For transactions and savepoints. A statement sent after the rollback would autocommit, or join another transaction. */
async function beforeRollback(em: EntityManager, record: TransactionRecord): Promise<void> {
  // 1. MikroORM also rolls back if a subscriber throws after the COMMIT, and it then skips the library's subscriber.
  const hasSentCommit = record.commitState === 'checked' && !record.isClosed && record.hasEndedInDriver;
  if (hasSentCommit && (await hasCommitted(record))) await afterCommit(em, record);

  // 2. If this is the transaction of a flush, make sure that the `stageAndFlush()` calls that wait for it are rejected.
  runningSeriesOf(em)?.rollingBack();

  // 3. Refuse the library's further statements, and wait for those in flight.
  record.isClosed = true;
  await pendingCalls(record.transaction);
}

/** Call it before the first rollback: knex fulfils its promise for a rollback too. */
async function hasCommitted({ transaction }: TransactionRecord): Promise<boolean> {
  if (!isKnexTransaction(transaction)) return transaction.isCommitted === true;

  const [ending] = await Promise.allSettled([transaction.executionPromise]);
  return ending.status === 'fulfilled';
}

/** The commit ignores a rolled-back savepoint's events and rejections. A rolled-back transaction's record is just dropped. */
function afterRollback(record: TransactionRecord): void {
  // Already set, unless `refuseAfterRollback` has left this savepoint unpatched.
  if (record.isSavepoint) record.hasBegunRollback = true;
}
