import type { EntityManager, EventSubscriber, TransactionEventArgs } from '@mikro-orm/core';
import type { NotifiedLane } from '../../core/contracts/claims.ts';
import { mergedLanes } from '../../core/stores/claim-rules.ts';
import { followHandlerOrphans, removalsCommitted } from '../handlers/inherited-removals.ts';
import { orderStatements, refuseAfterRollback } from '../patches/refuse-after-rollback.ts';
import { logSavepoints, watchSavepoint } from '../patches/savepoints.ts';
import type { Tables } from '../sql/tables.ts';
import type { PostCommitWork } from '../store/store-deps.ts';
import {
  isRolledBack,
  markEnded,
  markRolledBack,
  recordSavepoint,
  rootOf,
  type DriverTransaction,
} from '../transactions/open-transaction.ts';
import { assertNoSavepointConflict, pendingCalls, throwUnhandled } from '../transactions/pending-calls.ts';
import { runningSeriesOf } from './flush-series.ts';

/**
 * Does the post-commit work: notifies executors of due jobs and resolves job dependencies. Receives the tables that the
 * transaction wrote to, because a forked EntityManager may use a different schema.
 */
type OnCommit = (staged: PostCommitWork, tables: Tables) => Promise<void>;

/** Lets the notification of these lanes share the round trip of the transaction's commit. Must not reject. */
type BeforeCommit = (transaction: DriverTransaction, lanes: readonly NotifiedLane[]) => Promise<void> | undefined;

/** The post-commit work of each outermost transaction, by `Jobs` instance and by the tables that it wrote to. */
const workOf = new WeakMap<DriverTransaction, Map<CommitWatch, Map<Tables, PostCommitWork>>>();
/** The post-commit callbacks of each root transaction, each with the transaction or savepoint that added it. */
const callbacksOf = new WeakMap<DriverTransaction, CommitCallback[]>();
/** The transaction in which an EntityManager is opening a savepoint. */
const parents = new WeakMap<EntityManager, DriverTransaction>();
const watched = new WeakSet<object>();

/**
 * Runs callbacks after the outermost commit of a transaction, and not after a flush, a savepoint release or a rollback.
 *
 * It must see each savepoint begin, to record its parent. So it subscribes to the ORM's event manager, which forks
 * share and transactions copy, and extends the ORM's `subscribers` option for forks that get a fresh event manager.
 */
export class CommitWatch {
  readonly onCommit: OnCommit;
  readonly beforeCommit: BeforeCommit;

  constructor(em: EntityManager, onCommit: OnCommit, beforeCommit: BeforeCommit) {
    this.beforeCommit = beforeCommit;
    this.onCommit = onCommit;
    this.watch(em);
    const configured = [...em.config.get('subscribers')];
    if (!configured.includes(subscriber)) {
      em.config.set('subscribers', [...configured, subscriber]);
    }
  }

  /** Subscribes to this EntityManager's event manager, which may have been created before the first `Jobs`. */
  watch(em: EntityManager): void {
    // MikroORM 6.6.0 adds a subscriber again for each call.
    const events = em.getEventManager();
    if (!watched.has(events)) {
      watched.add(events);
      events.registerSubscriber(subscriber);
    }
  }

  /** Records post-commit work for this EntityManager's transaction. `onCommit` receives all of it, merged. */
  addPostCommitWork(em: EntityManager, tables: Tables, work: Partial<PostCommitWork>): void {
    const staged = { awaiting: [], ended: [], unmerged: [], released: [], lanes: [], ...work };
    this.watch(em);
    const root = rootOf(em.getTransactionContext() as DriverTransaction);
    const byWatch = workOf.get(root) ?? new Map<CommitWatch, Map<Tables, PostCommitWork>>();
    const byTables = byWatch.get(this) ?? new Map<Tables, PostCommitWork>();
    byTables.set(tables, merge(byTables.get(tables), staged));
    workOf.set(root, byWatch.set(this, byTables));
  }

  /**
   * Calls `callback` after the commit and before `onCommit`, unless the current savepoint is rolled back. `callback`
   * must not throw.
   */
  afterCommit(em: EntityManager, callback: () => void): void {
    this.watch(em);
    const transaction = em.getTransactionContext() as DriverTransaction;
    if (transaction.parentTransaction !== undefined) watchSavepoint(transaction);
    const root = rootOf(transaction);
    const all = callbacksOf.get(root) ?? [];
    all.push({ transaction, callback });
    callbacksOf.set(root, all);
  }
}

/** MikroORM can't remove a subscriber, so all `Jobs` instances share one, which refers to none of them. */
class TransactionSubscriber implements EventSubscriber {
  beforeTransactionStart({ em, transaction }: TransactionEventArgs): void {
    if (transaction) {
      parents.set(em, transaction as DriverTransaction);
      logSavepoints(transaction as DriverTransaction);
    } else {
      followHandlerOrphans(em);
    }
  }

  async afterTransactionStart({ em, transaction }: TransactionEventArgs): Promise<void> {
    const parent = parents.get(em);
    if (parent !== undefined && isSavepoint(transaction)) {
      recordSavepoint(transaction, parent);
    }
    await refuseAfterRollback(transaction as DriverTransaction);
    if (isSavepoint(transaction)) {
      logSavepoints(transaction);
    }
    await orderStatements(transaction as DriverTransaction);
  }

  async afterTransactionCommit({ em, transaction }: TransactionEventArgs): Promise<void> {
    if (isSavepoint(transaction)) {
      return markEnded(transaction);
    }

    removalsCommitted(em);
    for (const { transaction: addedIn, callback } of take(callbacksOf, transaction) ?? []) {
      if (!isRolledBack(addedIn)) {
        callback();
      }
    }
    for (const [watch, byTables] of take(workOf, transaction) ?? []) {
      for (const [tables, staged] of byTables) {
        await watch.onCommit(staged, tables);
      }
    }
  }

  /**
   * Waits for the library's unfinished calls in this transaction. Otherwise a `jobs.stage()` that wasn't awaited could
   * be half committed.
   */
  async beforeTransactionCommit({ em, transaction }: TransactionEventArgs): Promise<void> {
    const series = runningSeriesOf(em);
    if (series !== undefined) await series.committing();

    // Prepare the notification before `pendingCalls`, so that a call that begins meanwhile is waited for, too.
    for (const [watch, byTables] of workOf.get(transaction as DriverTransaction) ?? []) {
      const [work] = byTables.values();
      if (work !== undefined && work.lanes !== 'anywhere' && work.lanes.length > 0) {
        await watch.beforeCommit(transaction as DriverTransaction, work.lanes);
      }
    }

    await pendingCalls(transaction as DriverTransaction);
    await throwUnhandled(transaction as DriverTransaction);
    if (!isSavepoint(transaction)) {
      await assertNoSavepointConflict(transaction as DriverTransaction);
    }
  }

  /**
   * Rejects the library's further statements in this transaction and waits for pending ones. A statement sent after the
   * rollback would autocommit or run in an unrelated transaction.
   */
  async beforeTransactionRollback({ em, transaction }: TransactionEventArgs): Promise<void> {
    runningSeriesOf(em)?.rollingBack();
    markEnded(transaction as DriverTransaction);
    await pendingCalls(transaction as DriverTransaction);
  }

  afterTransactionRollback({ transaction }: TransactionEventArgs): void {
    if (isSavepoint(transaction)) {
      markRolledBack(transaction);
    }
  }
}

const subscriber = new TransactionSubscriber();

interface CommitCallback {
  readonly transaction: DriverTransaction;
  readonly callback: () => void;
}

/** Removes the entry, because MikroORM 6.6.0 calls a subscriber twice if a fork has both inherited and registered it. */
function take<T>(entries: WeakMap<DriverTransaction, T>, transaction: unknown): T | undefined {
  const entry = entries.get(transaction as DriverTransaction);
  entries.delete(transaction as DriverTransaction);

  return entry;
}

function merge(before: PostCommitWork | undefined, staged: PostCommitWork): PostCommitWork {
  if (before === undefined) {
    return staged;
  }

  const isKnown = before.lanes !== 'anywhere' && staged.lanes !== 'anywhere';
  return {
    awaiting: [...before.awaiting, ...staged.awaiting],
    ended: [...before.ended, ...staged.ended],
    unmerged: [...before.unmerged, ...staged.unmerged],
    released: [...before.released, ...staged.released],
    lanes: isKnown ? mergedLanes([...before.lanes, ...staged.lanes]) : 'anywhere',
  };
}

/** MikroORM 7 emits transaction events for savepoints, too. */
function isSavepoint(transaction: unknown): transaction is DriverTransaction {
  return (transaction as DriverTransaction).savepointName !== undefined;
}
