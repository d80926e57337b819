import type { EntityManager, EventSubscriber, TransactionEventArgs, TransactionOptions } from '@mikro-orm/core';
import { TransactionRequiredError } from '../../core/basics/errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { blocksOtherQueries, warnIfBlocking } from '../connection/blocked-connection.ts';
import { interceptCommands } from '../patches/transaction-commands.ts';
import { assertNoSavepointConflict, joinEarly, recordFinalWrites, recordOutcome } from './state/pending-calls.ts';
import { asOwnTransaction } from './nested-transactions.ts';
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
  /** Prepares the new transaction, and takes the locks that must precede the application's statements. */
  begin(em: Em, guard: Guard): Promise<void>;
  work(): Promise<T>;
  /** Finishes what the callback and the final flush have left. It may run application code, unlike `writeOutcome`. */
  beforeOutcome(): Promise<void>;
  /** Writes the settlement, checkpoint or receipt. Its statement also detects a transaction that PostgreSQL has aborted. */
  writeOutcome(result: T): Promise<void>;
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
 */
export function guardedTransaction<Em extends EntityManager, T>(
  from: Em,
  given: GuardedTransaction<Em, T>,
): Promise<T> {
  const { kind, logger } = given;
  let boundary: Boundary | undefined;

  const inTransaction = async (em: Em) => {
    const guard = new TransactionGuard(em, kind);
    boundary = guard;
    try {
      joinEarly(guard.transaction);
      await given.begin(em, guard);
      acceptBatchCallbacks(em);
      // Hooks can block too, but those after the commit or rollback no longer hold the connection.
      if (blocksOtherQueries(em)) {
        void warnIfBlocking(logger, given.operation, given.logFields ?? {}, () =>
          Promise.race([guard.aboutToEnd(), ended.catch(() => {})]),
        );
      }

      const result = await given.work();
      if (guard.record.running !== undefined) await nestedEnded(guard.record);
      guard.check();
      // The commit checks this too, but in the testing kit the transaction is a savepoint of one that never commits.
      await assertNoSavepointConflict(guard.transaction);

      const { onCommit } = given;
      guard.afterFinalFlush({
        prepare: () => given.beforeOutcome(),
        write: () => given.writeOutcome(result),
        onCommit,
      });
      return result;
    } catch (error) {
      guard.allowRollback();
      // After a forced rollback, the callback's own error only reports that.
      if (!guard.record.isOpen && guard.contexts !== undefined) guard.check();
      throw error;
    }
  };

  // The testing kit's savepoint stands for a transaction, whose rollback also drops the pending changes of `job.em`.
  const options = asOwnTransaction({ ...given.options, flushBeforeNestedTransaction: false });
  // MikroORM begins, calls back, flushes and commits. It also modifies its options.
  const ended: Promise<T> = from.transactional(em => inTransaction(em as Em), options);
  // The driver's commit has told the boundary, unless it never began, or the transaction is the testing kit's savepoint.
  ended.then(
    () => boundary?.end(true),
    () => boundary?.end(false),
  );

  return ended;
}

interface Outcome {
  readonly prepare: () => Promise<void>;
  readonly write: () => Promise<void>;
  readonly onCommit: ((transaction: DriverTransaction) => void) | undefined;
}

/** Lets only the library end the transaction, and lets it commit only after the outcome. Savepoints are ignored. */
class TransactionGuard implements Guard, Boundary, EventSubscriber {
  readonly transaction: DriverTransaction;
  readonly record: TransactionRecord;
  contexts: JoinedContexts | undefined;
  isCommitting = false;
  ending: Boundary['ending'];
  readonly #em: EntityManager;
  readonly #kind: TransactionKind;
  #phase: 'callback' | 'flush' | 'outcome' | 'commit' | 'rollback' = 'callback';
  #failure: { readonly cause: unknown; readonly isRefusal?: boolean } | null = null;
  #outcome: Outcome | undefined;
  #onEnding: (() => void) | undefined;

  constructor(em: EntityManager, kind: TransactionKind) {
    if (!em.isInTransaction()) {
      throw new TransactionRequiredError(kind.name, 'transactions are disabled in this ORM.');
    }

    this.transaction = em.getTransactionContext<DriverTransaction>()!;
    this.record = recordOf(this.transaction);
    this.record.ownBoundary = this;
    interceptCommands(this.record);
    this.#em = em;
    this.#kind = kind;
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

  /** Resolves just before the COMMIT or ROLLBACK, unless MikroORM emits no event for it. */
  aboutToEnd(): Promise<void> {
    return new Promise(resolve => (this.#onEnding = resolve));
  }

  allowRollback(): void {
    this.#phase = 'rollback';
  }

  /** Schedules the outcome after the flush with which `em.transactional()` ends. */
  afterFinalFlush(outcome: Outcome): void {
    this.#phase = 'flush';
    this.#outcome = outcome;
    recordFinalWrites(this.transaction, this.#kind.outcomeName);
    if (this.#kind.outcomeEvent !== 'afterFlush') return;

    // Registered last, so that an error of the application's subscribers comes before the outcome. A flush that the
    // callback started and didn't await is past `beforeFlush`, so it doesn't count.
    let isFinal = false;
    this.#em.getEventManager().registerSubscriber({
      beforeFlush: ({ em }) => void (isFinal ||= em === this.#em),
      afterFlush: ({ em }) => (isFinal && this.#isOutcomeDue(em) ? this.#writeOutcome() : undefined),
    });
  }

  /** On SQLite, a second transaction would wait for the first forever. */
  beforeTransactionStart({ em }: TransactionEventArgs): void {
    if (em === this.#em && (this.#phase === 'callback' || this.#phase === 'flush')) this.#refuse('em.begin()');
  }

  /** Compares the transaction, because a fork with `keepTransactionContext` can commit it too. */
  beforeTransactionCommit({ em, transaction }: TransactionEventArgs): Promise<void> | void {
    if (transaction !== this.transaction) return;
    if (this.#phase === 'commit') {
      this.#outcome!.onCommit?.(this.transaction);
      return this.#onEnding?.();
    }
    if (this.#kind.outcomeEvent !== 'beforeTransactionCommit' || !this.#isOutcomeDue(em)) this.#refuse('em.commit()');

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
    await this.#outcome!.prepare();
    const write = () => recordOutcome(this.transaction, this.#kind.outcomeName, this.#outcome!.write);
    await (this.contexts === undefined ? write() : exclusively(this.record, write));
    this.#phase = 'commit';
  }

  #refuse(call: string): never {
    const error = this.#kind.controlError(call);
    this.fail(error);
    throw error;
  }
}
