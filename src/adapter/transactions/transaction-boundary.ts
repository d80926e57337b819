import type {
  ChangeSet,
  EntityManager,
  EventSubscriber,
  FlushEventArgs,
  TransactionEventArgs,
  TransactionOptions,
} from '@mikro-orm/core';
import { TransactionRequiredError } from '../../core/basics/errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { shortLived } from '../../core/basics/short-lived.ts';
import { blocksOtherQueries, warnIfBlocking } from '../connection/blocked-connection.ts';
import { undoWrites } from '../patches/entity-state.ts';
import type { TransactionCall } from '../patches/intercept-orm.ts';
import { interceptCommands } from '../patches/transaction-commands.ts';
import { assertNoSavepointConflict, joinEarly, recordFinalWrites, recordOutcome } from './state/pending-calls.ts';
import { flushEvents, lateChangesOf } from './late-writes.ts';
import type { OwnTransactionOptions } from './nested-transactions.ts';
import { ownSubscriber, type OwnSubscriber } from './state/own-subscribers.ts';
import { isInFlushOf } from './state/running-flushes.ts';
import { exclusively, nestedEnded } from './state/savepoint-turns.ts';
import {
  recordOf,
  type Boundary,
  type DriverTransaction,
  type JoinedContexts,
  type TransactionRecord,
} from './state/transaction-record.ts';
import { acceptBatchCallbacks } from '../handlers/batch-callbacks.ts';

/** What all transactions of jobs, or all units of work, have in common. */
export interface TransactionKind {
  /** These name the transaction and its outcome in errors. */
  readonly name: string;
  readonly outcomeName: string;
  /** The event in which the outcome is written, after the application's subscribers. */
  readonly outcomeEvent: 'afterFlush' | 'beforeTransactionCommit';
  /** The error that a call such as `em.commit()` throws. */
  controlError(call: string): Error;
  /** The error of the transaction, if the application has caught `cause`. */
  rollbackError(cause: unknown): unknown;
}

interface GuardedTransaction<Em, T> {
  readonly kind: TransactionKind;
  readonly options: TransactionOptions;
  readonly logger: Logger;
  /** These identify the transaction in the log. */
  readonly operation: string;
  readonly logFields?: object;
  /**
   * Whether the outcome is one statement with a fencing token, and nothing but that token decides whether the transaction
   * may commit once it is sent. COMMIT may then follow in its round trip, and take effect after the caller has given up.
   */
  readonly isFenced: boolean;
  /** Prepares the new transaction, and takes the locks that must precede the application's statements. */
  begin(em: Em, guard: Guard): Promise<void> | void;
  work(): Promise<T>;
  /** Finishes what the callback and the final flush have left. It may run application code, unlike `writeOutcome`. */
  beforeOutcome(): Promise<void> | void;
  /** Writes the settlement, checkpoint or receipt. Its statement also detects a transaction that PostgreSQL has aborted. */
  writeOutcome(result: T, commits: boolean): Promise<void>;
  /** For an outcome that is written in `afterFlush`: called after the ORM's subscribers, just before the COMMIT. */
  readonly onCommit?: (transaction: DriverTransaction) => void;
}

export interface Guard {
  /** Makes the transaction rollback-only, even if the error is caught. The first error is kept as the cause. */
  fail(cause: unknown): void;
  /** @throws if the transaction must not commit */
  check(): void;
}

/**
 * Runs application code in a transaction that commits only together with its outcome. It serves jobs, steps and pages
 * (`settledTransaction`), also in the testing kit, and units of work (`UnitTransactions`). They differ on purpose:
 *
 * - A job writes its outcome in `afterFlush`, before MikroORM merges the entities into `job.em`, and because MikroORM 6
 *   has no commit event for the testing kit's savepoint. A unit writes it later, so that commit hooks can add messages.
 * - A caught error of a flush or of `unit.stage()` rolls back a unit. A job may handle such an error and commit.
 * - A job flushes again what hooks have changed, and corrects its entities for later flushes. A unit flushes once, like
 *   `em.transactional()`, so its hooks run once.
 * - A job's signal cancels statements. A unit's callback decides itself where it stops, and is rolled back afterwards.
 *
 * Where the transaction shares round trips, and no subscriber of the application could tell, both write their outcome as
 * the very last step, together with the final flush's writes and the COMMIT.
 */
export async function guardedTransaction<Em extends EntityManager, T>(
  from: Em,
  given: GuardedTransaction<Em, T>,
): Promise<T> {
  let call: TransactionCall | undefined;
  let guard: TransactionGuard<T> | undefined;

  const inTransaction = async (em: EntityManager) => {
    guard = new TransactionGuard(em, given, call);
    try {
      joinEarly(guard.transaction);
      const beginning = given.begin(em as Em, guard);
      if (beginning !== undefined) await beginning;
      acceptBatchCallbacks(em);
      // Hooks can block too, but those after the commit or rollback no longer hold the connection.
      if (blocksOtherQueries(em)) {
        void warnIfBlocking(given.logger, given.operation, given.logFields ?? {}, () => guard!.aboutToEnd());
      }

      const result = await given.work();
      if (guard.record.running !== undefined) await nestedEnded(guard.record);
      guard.check();
      // The commit checks this too, but in the testing kit the transaction is a savepoint of one that never commits.
      const checking = assertNoSavepointConflict(guard.transaction);
      if (checking !== undefined) await checking;

      guard.afterFinalFlush(result);
      return result;
    } catch (error) {
      guard.allowRollback();
      // After a forced rollback, the callback's own error only reports that.
      if (!guard.record.isOpen && guard.contexts !== undefined) guard.check();
      throw error;
    }
  };

  const options = {
    ...given.options,
    // The testing kit's savepoint stands for a transaction, whose rollback also drops the pending changes of `job.em`.
    flushBeforeNestedTransaction: false,
    onOwnCall: own => void (call = own),
  } satisfies OwnTransactionOptions & { flushBeforeNestedTransaction: boolean };
  try {
    // MikroORM begins, calls back, flushes and commits. It also modifies its options.
    const result = await from.transactional(inTransaction, options);
    // The driver's commit has told the guard, unless the transaction is the testing kit's savepoint.
    guard?.end(true);
    return result;
  } catch (error) {
    guard?.end(false);
    throw guard === undefined ? error : guard.causeOf(error);
  }
}

/** Lets only the library end the transaction, and lets it commit only after the outcome. Savepoints are ignored. */
class TransactionGuard<T> implements Guard, Boundary, EventSubscriber {
  readonly [ownSubscriber] = true;
  readonly transaction: DriverTransaction;
  readonly record: TransactionRecord;
  contexts: JoinedContexts | undefined;
  isCommitting = false;
  ending: Boundary['ending'];
  readonly #em: EntityManager;
  readonly #kind: TransactionKind;
  readonly #given: GuardedTransaction<never, T>;
  readonly #call: TransactionCall | undefined;
  #phase: 'callback' | 'flush' | 'outcome' | 'commit' | 'rollback' = 'callback';
  #failure: { readonly cause: unknown; readonly isRefusal?: boolean } | null = null;
  #result!: T;
  #onEnding: (() => void) | undefined;
  /** Whether the outcome is left for `writeLateOutcome()`. */
  #isLate = false;
  #mayWriteLate = false;
  #lateChanges: ReadonlyArray<ChangeSet<object>> | undefined;
  #lateFailure: { readonly error: unknown } | undefined;
  #merge: (() => void) | undefined;
  /** MikroORM's own subscriber, which tells the parent of deletions. */
  readonly #ofOrm: EventSubscriber | undefined;

  constructor(em: EntityManager, given: GuardedTransaction<never, T>, call: TransactionCall | undefined) {
    const { kind } = given;
    if (!em.isInTransaction()) {
      throw new TransactionRequiredError(kind.name, 'transactions are disabled in this ORM.');
    }

    this.transaction = em.getTransactionContext<DriverTransaction>()!;
    this.record = recordOf(this.transaction);
    this.record.ownBoundary = this;
    interceptCommands(this.record);
    this.#em = em;
    this.#kind = kind;
    this.#given = given;
    this.#call = call;
    const last = this.record.pipeline && [...em.getEventManager().getSubscribers()].at(-1);
    this.#ofOrm = last && Object.keys(last).join() === 'afterFlush' ? last : undefined;
    // No need to unsubscribe: a transaction's EntityManager has its own event manager, which is discarded with it.
    em.getEventManager().registerSubscriber(this);
  }

  fail(cause: unknown): void {
    this.#failure ??= { cause };
  }

  refuse(error: Error): Error {
    this.#failure ??= { cause: error, isRefusal: true };
    return error;
  }

  end(isCommitted: boolean): void {
    this.ending ??= isCommitted ? 'committed' : 'rolledBack';
    this.contexts?.end();
    this.#onEnding?.();
  }

  /** The error to report for the transaction's failure. MikroORM 7.3 converts those of a commit. */
  causeOf(error: unknown): unknown {
    const ofWrite = this.record.pipeline?.lateWriteError;
    if (ofWrite === undefined) return this.#lateFailure ? this.#lateFailure.error : error;

    undoWrites(this.#lateChanges!);
    return this.#em.getDriver().convertException(ofWrite);
  }

  check(): void {
    if (this.#em.getTransactionContext() !== this.transaction) {
      this.fail(this.#kind.controlError('em.begin(), em.commit() or em.rollback()'));
    }
    if (this.#failure !== null) {
      const { cause, isRefusal } = this.#failure;
      throw isRefusal ? cause : this.#kind.rollbackError(cause);
    }
  }

  /** Resolves just before the COMMIT or ROLLBACK, or afterwards if MikroORM emits no event for it. */
  aboutToEnd(): Promise<void> {
    return new Promise(resolve => (this.#onEnding = resolve));
  }

  allowRollback(): void {
    this.#phase = 'rollback';
  }

  /** Schedules the outcome after the flush with which `em.transactional()` ends. */
  afterFinalFlush(result: T): void {
    this.#phase = 'flush';
    this.#result = result;
    recordFinalWrites(this.transaction, this.#kind.outcomeName);
    const { pipeline, shared } = this.record;
    if (pipeline && this.#given.isFenced && !this.contexts && !shared.savepointLog) this.#leaveForCommit();
    if (this.#kind.outcomeEvent !== 'afterFlush') return;

    // Registered last, so that an error of the application's subscribers comes before the outcome. A flush that the
    // callback started and didn't await is past `beforeFlush`, so it doesn't count.
    let isFinal = false;
    const last: OwnSubscriber = {
      [ownSubscriber]: true,
      beforeFlush: ({ em }) => void (isFinal ||= em === this.#em),
      afterFlush: ({ em }) => (isFinal && this.#isOutcomeDue(em) ? this.#writeOutcome() : undefined),
    };
    this.#em.getEventManager().registerSubscriber(last);
  }

  #leaveForCommit(): void {
    const subscribers = [...this.#em.getEventManager().getSubscribers()];
    const ofApplication = subscribers.filter(each => !(ownSubscriber in each) && each !== this.#ofOrm);
    const call = this.#call;
    if (call === undefined || ofApplication.some(each => 'beforeTransactionCommit' in each)) return;

    this.#isLate = true;
    this.#mayWriteLate = !ofApplication.some(each => flushEvents.some(event => event in each));
    // The parent must not get the entities of a transaction whose writes or outcome then fail.
    const merge = call.mergeEntitiesToParent.bind(call);
    call.mergeEntitiesToParent = shortLived((fork, parent) => void (this.#merge = merge.bind(null, fork, parent)));
  }

  onFlush({ em }: FlushEventArgs): void {
    if (!this.#mayWriteLate || em !== this.#em) return;

    this.#mayWriteLate = false;
    this.#lateChanges = lateChangesOf(em);
    // A write that the callback didn't await may arrive meanwhile, and needs its row count.
    if (this.#lateChanges) this.record.pipeline!.isLateWrite = isInFlushOf.bind(null, em);
  }

  afterFlush({ em }: FlushEventArgs): void {
    if (this.#lateChanges && em === this.#em) this.record.pipeline!.isLateWrite = undefined;
  }

  writeLateOutcome(): Promise<void> | undefined {
    return this.#isLate ? this.#writeWithCommit() : undefined;
  }

  async #writeWithCommit(): Promise<void> {
    const pipeline = this.record.pipeline!;
    try {
      this.check();
      await this.#write(true);
      if (!pipeline.hasCommitted) await assertNoSavepointConflict(this.transaction);
    } catch (error) {
      // An abort or a refused call that comes after the COMMIT was sent is too late.
      if (!pipeline.hasCommitted) throw (this.#lateFailure = { error }).error;
    }
    this.#merge?.();
  }

  /** On SQLite, a second transaction would wait for the first forever. */
  beforeTransactionStart({ em }: TransactionEventArgs): void {
    if (em === this.#em && (this.#phase === 'callback' || this.#phase === 'flush')) this.#refuse('em.begin()');
  }

  /** Compares the transaction, because a fork with `keepTransactionContext` can commit it too. */
  beforeTransactionCommit({ em, transaction }: TransactionEventArgs): Promise<void> | void {
    if (transaction !== this.transaction) return;
    if (this.#phase === 'commit') {
      if (!this.#isLate) this.#given.onCommit?.(this.transaction);
      return this.#onEnding?.();
    }
    if (this.#kind.outcomeEvent !== 'beforeTransactionCommit' || !this.#isOutcomeDue(em)) this.#refuse('em.commit()');

    if (this.#isLate) return this.#writeOutcome();

    // The check that every commit gets has run already.
    return this.#writeOutcome()
      .then(() => assertNoSavepointConflict(this.transaction))
      .then(this.#onEnding);
  }

  beforeTransactionRollback({ em }: TransactionEventArgs): void {
    if (em !== this.#em) return;
    if (this.#phase === 'callback') {
      // The rollback's first subscriber has marked it as closed.
      this.record.isClosed = false;
      this.#refuse('em.rollback()');
    }
    this.#onEnding?.();
  }

  #isOutcomeDue(em: EntityManager): boolean {
    return em === this.#em && this.#phase === 'flush';
  }

  async #writeOutcome(): Promise<void> {
    this.#phase = 'outcome';
    this.check();
    const preparing = this.#given.beforeOutcome();
    if (preparing !== undefined) await preparing;
    if (!this.#isLate) await this.#write(false);
    this.#phase = 'commit';
  }

  #write(commits: boolean): Promise<void> {
    const outcome = () => this.#given.writeOutcome(this.#result, commits);
    const write = () => recordOutcome(this.transaction, this.#kind.outcomeName, outcome);

    return this.contexts === undefined ? write() : exclusively(this.record, write);
  }

  #refuse(call: string): never {
    const error = this.#kind.controlError(call);
    this.fail(error);
    throw error;
  }
}
