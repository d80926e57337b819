import type { EntityManager, EventSubscriber, TransactionEventArgs } from '@mikro-orm/core';
import type { NotifiedLane } from '../../core/contracts/claims.ts';
import { mergedLanes } from '../../core/stores/claim-rules.ts';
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

/**
 * Does the post-commit work: notifies executors of due jobs and resolves job dependencies. Receives the tables that the
 * transaction wrote to, because a forked EntityManager may use a different schema.
 */
type OnCommit = (staged: PostCommitWork, tables: Tables) => Promise<void>;

/** Lets the notification of these lanes share the round trip of the transaction's commit. Must not reject. */
type BeforeCommit = (transaction: DriverTransaction, lanes: readonly NotifiedLane[]) => Promise<void> | undefined;

/**
 * Runs callbacks after the outermost commit of a transaction, and not after a flush, a savepoint release or a rollback.
 *
 * It must see each savepoint begin, to record its parent. So it subscribes to the ORM's event manager, which forks
 * share and transactions copy, and adds itself to the ORM's `subscribers` option for forks that get a fresh event
 * manager.
 */
export class CommitWatch implements EventSubscriber {
  readonly #onCommit: OnCommit;
  readonly #beforeCommit: BeforeCommit;
  /** What `onCommit` will receive for each outermost transaction, by the tables that it wrote to. */
  readonly #work = new WeakMap<DriverTransaction, Map<Tables, PostCommitWork>>();
  /** The post-commit callbacks of each root transaction, each with the transaction or savepoint that added it. */
  readonly #callbacks = new WeakMap<DriverTransaction, CommitCallback[]>();
  /** The transaction in which an EntityManager is opening a savepoint. */
  readonly #parents = new WeakMap<EntityManager, DriverTransaction>();
  readonly #watched = new WeakSet<object>();

  constructor(em: EntityManager, onCommit: OnCommit, beforeCommit: BeforeCommit) {
    this.#beforeCommit = beforeCommit;
    this.#onCommit = onCommit;
    this.watch(em);
    em.config.set('subscribers', [...em.config.get('subscribers'), this]);
  }

  /** Subscribes to this EntityManager's event manager, which may have been created before this subscriber. */
  watch(em: EntityManager): void {
    // MikroORM 6.6.0 adds a subscriber again for each call.
    const events = em.getEventManager();
    if (!this.#watched.has(events)) {
      this.#watched.add(events);
      events.registerSubscriber(this);
    }
  }

  /** Records post-commit work for this EntityManager's transaction. `onCommit` receives all of it, merged. */
  addPostCommitWork(em: EntityManager, tables: Tables, work: Partial<PostCommitWork>): void {
    const staged = { awaiting: [], ended: [], unmerged: [], released: [], lanes: [], ...work };
    this.watch(em);
    const root = rootOf(em.getTransactionContext() as DriverTransaction);
    const byTables = this.#work.get(root) ?? new Map<Tables, PostCommitWork>();
    this.#work.set(root, byTables.set(tables, merge(byTables.get(tables), staged)));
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
    const all = this.#callbacks.get(root) ?? [];
    all.push({ transaction, callback });
    this.#callbacks.set(root, all);
  }

  beforeTransactionStart({ em, transaction }: TransactionEventArgs): void {
    if (transaction) {
      this.#parents.set(em, transaction as DriverTransaction);
      logSavepoints(transaction as DriverTransaction);
    }
  }

  async afterTransactionStart({ em, transaction }: TransactionEventArgs): Promise<void> {
    const parent = this.#parents.get(em);
    if (parent !== undefined && isSavepoint(transaction)) {
      recordSavepoint(transaction, parent);
    }
    await refuseAfterRollback(transaction as DriverTransaction);
    if (isSavepoint(transaction)) {
      logSavepoints(transaction);
    }
    await orderStatements(transaction as DriverTransaction);
  }

  async afterTransactionCommit({ transaction }: TransactionEventArgs): Promise<void> {
    if (isSavepoint(transaction)) {
      return markEnded(transaction);
    }

    for (const { transaction: addedIn, callback } of take(this.#callbacks, transaction) ?? []) {
      if (!isRolledBack(addedIn)) {
        callback();
      }
    }
    for (const [tables, staged] of take(this.#work, transaction) ?? []) {
      await this.#onCommit(staged, tables);
    }
  }

  /**
   * Waits for the library's unfinished calls in this transaction. Otherwise a `jobs.stage()` that wasn't awaited could
   * be half committed.
   */
  async beforeTransactionCommit({ transaction }: TransactionEventArgs): Promise<void> {
    // Prepare the notification before `pendingCalls`, so that a call that begins meanwhile is waited for, too.
    const [work] = this.#work.get(transaction as DriverTransaction)?.values() ?? [];
    if (work !== undefined && work.lanes !== 'anywhere' && work.lanes.length > 0) {
      await this.#beforeCommit(transaction as DriverTransaction, work.lanes);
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
  async beforeTransactionRollback({ transaction }: TransactionEventArgs): Promise<void> {
    markEnded(transaction as DriverTransaction);
    await pendingCalls(transaction as DriverTransaction);
  }

  afterTransactionRollback({ transaction }: TransactionEventArgs): void {
    if (isSavepoint(transaction)) {
      markRolledBack(transaction);
    }
  }
}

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
