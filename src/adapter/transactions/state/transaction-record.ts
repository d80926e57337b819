import { Attached } from '../../../core/basics/short-lived.ts';
import type { UnitOfWork } from '@mikro-orm/core';
import type { KnexTransaction } from '../../drivers/knex.ts';
import type { KyselyTransaction } from '../../drivers/kysely.ts';
import type { MysqlTransactionGuard } from './mysql-guard.ts';
import type { PendingMessages } from './pending-messages.ts';
import type { SavepointLog } from './savepoint-log.ts';

/** The driver's object for a transaction or savepoint: Kysely's with MikroORM 7, knex's with MikroORM 6. */
export type DriverTransaction = Partial<KyselyMembers & KnexMembers>;
type KyselyMembers = Pick<KyselyTransaction, 'isCommitted' | 'isRolledBack' | 'savepointName' | 'getExecutor'>;
type KnexMembers = Pick<KnexTransaction, 'isCompleted' | 'parentTransaction' | 'client' | 'on'>;

const records = new Attached<DriverTransaction, TransactionRecord>();

export function recordOf(transaction: DriverTransaction): TransactionRecord {
  return records.get(transaction) ?? records.set(transaction, new TransactionRecord(transaction));
}

/**
 * All that the library knows about one transaction or savepoint of the driver. `transactions/transaction-lifecycle.ts` shows
 * when each part is used.
 */
export class TransactionRecord {
  readonly transaction: DriverTransaction;
  /** The parent of a savepoint. Kysely doesn't know it, so there it is taken from MikroORM's events. */
  parent: TransactionRecord | undefined;
  /** The nested `transactional()` calls in it that haven't ended, each with whether it opens a savepoint. */
  running: Map<Promise<unknown>, boolean> | undefined;
  /** Resolves when all calls that `trackCall` has tied to it, or to a savepoint in it, have settled. */
  trackedCalls: Promise<unknown> | undefined;
  /** Set for a savepoint that was opened in turn. */
  turn: Turn | undefined;
  /** The library sends no more statements in it. Reset if the library rejects the application's `em.rollback()`. */
  isClosed = false;
  /** MikroORM was asked to roll it back, as opposed to a rollback by Kysely or the database. */
  isRollbackRequested = false;
  /** The driver has begun to roll it back. Recorded where the driver's own state doesn't tell. */
  hasBegunRollback = false;
  /** An outermost transaction has passed the library's checks while it was open, or has `committed`. */
  commitState: 'checked' | 'committed' | undefined;
  /** The library has begun to write the outcome of a job, step or unit of work, so the commit is next. */
  hasOutcome = false;
  /** MikroORM has reported its beginning, and so will report its commit. It doesn't for one of Kysely or knex. */
  emitsEvents = false;
  /** `interceptCommands` has replaced its methods. */
  isIntercepted = false;
  /** A savepoint in which the library refuses statements after its rollback, because Kysely would send them. */
  refusesLateStatements = false;
  /** MySQL and MariaDB. Read it with `guardOf`, because a savepoint may have only that of its root. */
  mysqlGuard: MysqlTransactionGuard | undefined;
  /** Set if the library opened it for a job, step or unit of work. */
  ownBoundary: Boundary | undefined;
  /** Set if it shares round trips. */
  pipeline: Pipeline | undefined;
  #shared: SharedState | undefined;

  constructor(transaction: DriverTransaction) {
    this.transaction = transaction;
    this.parent = transaction.parentTransaction && recordOf(transaction.parentTransaction);
  }

  /** The outermost transaction. */
  get root(): TransactionRecord {
    return this.parent?.root ?? this;
  }

  get shared(): SharedState {
    return (this.root.#shared ??= new SharedState());
  }

  /** The innermost transaction of a job, step or unit of work that this one is part of. */
  get boundary(): Boundary | undefined {
    return this.ownBoundary ?? this.parent?.boundary;
  }

  get isSavepoint(): boolean {
    return this.transaction.savepointName !== undefined;
  }

  /** Whether the driver itself reports a commit or rollback. */
  get hasEndedInDriver(): boolean {
    const { transaction } = this;
    return Boolean(transaction.isCommitted || transaction.isRolledBack || transaction.isCompleted?.());
  }

  get isOpen(): boolean {
    return !this.isClosed && !this.hasBegunRollback && !this.hasEndedInDriver && (this.parent?.isOpen ?? true);
  }

  /** Whether this savepoint or an ancestor was rolled back, so that its writes are lost even if the root commits. */
  get isRolledBack(): boolean {
    return this.hasBegunRollback || (this.parent?.isRolledBack ?? false);
  }
}

/** The part of the record that a transaction shares with its savepoints, which have its connection and its commit. */
class SharedState {
  /** The library has opened the transaction, or sent a statement in it. */
  isJoined = false;
  /** The last call that `serialize` has queued. */
  lastCall: Promise<unknown> | undefined;
  /** The rejections of the calls that `trackCall` has tied to the transaction or its savepoints. */
  readonly rejections: Rejection[] = [];
  /** Once set, a rejection can no longer prevent the commit. */
  areRejectionsChecked = false;
  savepointLog: SavepointLog | undefined;
  /** The open turns, outermost first. */
  readonly turns: Turn[] = [];
  /** A savepoint's rollback has undone a write of another branch. */
  hasLostWrite = false;
  /** MySQL and MariaDB: the unique key hashes that the transaction has tried to insert, and so holds a lock on. */
  lockedKeys: Set<string> | undefined;
  /** PostgreSQL: wraps the driver's commit, to send a notification in its round trip. */
  aroundCommit: ((commit: () => Promise<unknown>) => Promise<unknown>) | undefined;
  pendingMessages: PendingMessages | undefined;
  /** `jobs.outbox.add()` inserts at once, because the final flush is over, or the testing kit runs jobs in the transaction. */
  addsAtOnce = false;
  readonly commitCallbacks: CommitCallback[] = [];
  readonly changedJobs: ChangedJobs[] = [];
}

/** The connection of a transaction that shares round trips. See `connection/pipelined-connection.ts`. */
export interface Pipeline {
  /** While it returns true, an insert or update without `returning` is answered at once, and sent with the next statement. */
  isLateWrite: (() => boolean) | undefined;
  /** The driver's error, if such a write has failed. The transaction can't commit then. */
  readonly lateWriteError: Error | undefined;
  /** COMMIT has succeeded in the round trip of the outcome. */
  readonly hasCommitted: boolean;
  /** The connection was lost before the server had answered BEGIN. */
  readonly wasDead: boolean;
}

/** One branch's use of the connection's stack of savepoints. See `savepoint-turns.ts`. */
export interface Turn {
  readonly root: TransactionRecord;
  /** The turn in which it was asked for. */
  readonly parent: Turn | undefined;
  readonly ended: Promise<void>;
  /** How long other branches wait for it. */
  readonly patienceMs: number;
  phase: 'preparing' | 'draining' | 'open' | 'released' | 'failed';
  /** Its savepoint, once that has begun. */
  record?: TransactionRecord;
  /** Another branch has stopped waiting, and has written in the savepoint. */
  hasForeignWrite?: boolean;
  hasForeignSavepoint?: boolean;
}

/** A transaction that the library has opened for application code. See `transaction-boundary.ts`. */
export interface Boundary {
  readonly record: TransactionRecord;
  /** Set by the first method with `@CreateRequestContext()`. */
  contexts: JoinedContexts | undefined;
  /** The driver is sending the COMMIT, or has sent it. */
  isCommitting: boolean;
  readonly ending: 'committed' | 'rolledBack' | undefined;
  /** Call when nothing else can prevent the COMMIT. Writes the outcome, if that was left until now, and may commit. */
  writeLateOutcome(): Promise<void> | undefined;
  end(isCommitted: boolean): void;
  /** Makes the transaction fail with this error, even if it is caught. @returns the error */
  refuse(error: Error): Error;
  /** @throws if the transaction must not commit */
  check(): void;
}

/** The contexts that have joined a `Boundary`. See `joined-contexts.ts`. */
export interface JoinedContexts {
  /** One of them has changed or locked rows. */
  holdsLocks: boolean;
  /** Gives each EntityManager the transaction that it now belongs to. */
  update(): void;
  /** Call from `onFlush`. @throws if the flush would overwrite the update of another instance of a row */
  checkFlush(unitOfWork: UnitOfWork, record: TransactionRecord): void;
  /** Call just before the COMMIT. @throws if the transaction must not commit */
  leave(): Promise<void>;
  end(): void;
}

export interface JoinedContext {
  readonly record: TransactionRecord;
  /** The transaction has committed, so the context is like any other. */
  readonly isAlone: boolean;
  /** Runs one of the two, and makes the commit wait for `inside`. @throws TransactionEndedError after a rollback */
  run<T>(inside: () => Promise<T>, alone: () => Promise<T>): Promise<T>;
  /** @throws for a level that the transaction can't give a savepoint */
  checkIsolation(level: string | undefined): void;
  /** @throws while the context is in the transaction */
  beforeBegin(): Promise<void>;
}

interface Rejection {
  readonly promise: { readonly isHandled: boolean };
  readonly madeIn: TransactionRecord;
  readonly error: unknown;
}

/** Emits an event or sends a notification after the commit. Must not throw. */
interface CommitCallback {
  readonly addedIn: TransactionRecord;
  readonly callback: () => void;
}

/** The jobs that one `Jobs` instance has changed in one schema. Neither method rejects. */
export interface ChangedJobs {
  /** Lets the notification of due jobs share the round trip of the commit. Returns nothing if it can't. */
  notifyWithCommit(transaction: DriverTransaction): Promise<void> | undefined;
  /** Wakes executors, merges the jobs of `dedupe` keys, and resolves dependencies. */
  afterCommit(): Promise<void>;
}
