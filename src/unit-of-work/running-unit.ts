import type { EntityManager, EventSubscriber, FlushEventArgs, TransactionEventArgs } from '@mikro-orm/core';
import type { Session } from '../adapter/sql/session.ts';
import { sql } from '../adapter/sql/statement.ts';
import {
  assertSameMessage,
  assertStorable,
  writeMessages,
  type PendingMessage,
  type SendingDialect,
} from '../adapter/store/write-messages.ts';
import { markOpen, type DriverTransaction } from '../adapter/transactions/open-transaction.ts';
import { assertNoSavepointConflict, recordFinalWrites } from '../adapter/transactions/pending-calls.ts';
import type { CreationClock } from '../core/basics/clock.ts';
import { TransactionRequiredError } from '../core/basics/errors.ts';
import { freezeMessage, type Message, type OutboxOptions } from '../core/messages/message.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';
import { UnitControlError, UnitRolledBackError } from './errors.ts';

/**
 * The last write before the COMMIT, with which `consume()` marks its message as processed. Resolves with whether it
 * sent a statement; rejects to roll back.
 */
export type LastWrite = (transaction: Session) => Promise<boolean>;

/**
 * The state of one `jobs.unitOfWork` transaction (a unit), shared by the outermost `execute()` and all nested calls.
 */
export class RunningUnit<Em extends EntityManager> {
  readonly em: Em;
  readonly #signal: AbortSignal;
  readonly #lastWrite: LastWrite;
  readonly #session: Session;
  readonly #messages: PendingMessages;
  readonly #guard: UnitTransactionGuard;
  readonly #transaction: DriverTransaction;
  readonly #calls = new Set<Promise<unknown>>();
  #failure: { readonly cause: unknown } | null = null;
  #phase: 'working' | 'saving' | 'committing' | 'ended' = 'working';
  #hasReturned = false;
  #isComplete = false;
  #hasMessages = false;

  /** @param session runs statements in the transaction */
  constructor(em: Em, signal: AbortSignal, session: Session, messages: PendingMessages, lastWrite: LastWrite) {
    if (!em.isInTransaction()) {
      throw new TransactionRequiredError('A unit of work', 'transactions are disabled in this ORM.');
    }

    this.em = em;
    this.#signal = signal;
    this.#session = session;
    this.#lastWrite = lastWrite;
    this.#messages = messages;
    this.#transaction = em.getTransactionContext<DriverTransaction>()!;
    this.#guard = new UnitTransactionGuard(this);
    // A transaction's EntityManager has its own event manager, so the guard is gone with it.
    em.getEventManager().registerSubscriber(this.#guard);
  }

  get isWorking(): boolean {
    return this.#phase === 'working';
  }

  /** Whether jobs and messages can still be added. This includes the hooks of the final flush. */
  get isOpen(): boolean {
    return this.#phase === 'working' || this.#phase === 'saving';
  }

  get hasEnded(): boolean {
    return this.#phase === 'ended';
  }

  /** Whether the callback has returned and nothing had forced a rollback by then. */
  get hasReturned(): boolean {
    return this.#hasReturned;
  }

  /** Whether all writes succeeded, so that only the COMMIT remained. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Whether outgoing messages were written. */
  get hasMessages(): boolean {
    return this.#hasMessages;
  }

  /** Marks the unit rollback-only, even if the error is caught. The first error is kept as the cause. */
  fail(cause: unknown): void {
    this.#failure ??= { cause };
  }

  addMessage(message: Message, options?: OutboxOptions): void {
    this.#messages.add(message, options);
  }

  /**
   * Tracks a call that the callback makes, such as `unit.stage()`. The commit waits for it and its failure fails the
   * unit, even if not awaited.
   */
  attempt<T>(call: () => Promise<T>): Promise<T> {
    const result = this.#attempt(call);
    const settled = result.then(nothing, nothing).finally(() => this.#calls.delete(settled));
    this.#calls.add(settled);

    return result;
  }

  /** Runs the callback. Once this resolves, the EntityManager may be flushed and the transaction committed. */
  async work<T>(work: () => Promise<T>): Promise<T> {
    try {
      const result = await work();
      await this.#callsEnd();
      this.#check();
      this.#hasReturned = true;

      return result;
    } finally {
      this.#phase = 'saving';
    }
  }

  /** Runs the last statements of the transaction, between the flush and the COMMIT. */
  async beforeCommit(): Promise<void> {
    await this.#callsEnd();
    if (this.#guard.hasFailedFlush) {
      this.fail(new UnitRolledBackError('a flush of its EntityManager had failed'));
    }
    this.#check();
    this.#phase = 'committing';

    recordFinalWrites(this.#transaction, 'the messages of the unit of work');
    this.#hasMessages = await this.#messages.write(this.#session);
    // PostgreSQL silently turns the COMMIT of a transaction with a swallowed error into a rollback. To detect that, one
    // statement must succeed after the callback's last one.
    if (!(await this.#lastWrite(this.#session)) && !this.#hasMessages) {
      await this.#session.read(sql`select 1`);
    }

    await assertNoSavepointConflict(this.#transaction);
    this.#check();
    this.#isComplete = true;
  }

  /** Cleans up after the commit or rollback. */
  end(isCommitted: boolean): void {
    this.#phase = 'ended';
    this.#messages.drop();
    if (!isCommitted) {
      this.em.clear();
    }
  }

  async #attempt<T>(call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (error) {
      this.fail(error);
      throw error;
    }
  }

  async #callsEnd(): Promise<void> {
    while (this.#calls.size > 0) {
      await Promise.all(this.#calls);
    }
  }

  #check(): void {
    if (this.em.getTransactionContext() !== this.#transaction) {
      this.fail(new UnitControlError('em.begin(), em.commit() or em.rollback()'));
    }
    if (this.#failure !== null) {
      throw rolledBack(this.#failure.cause);
    }

    this.#signal.throwIfAborted();
  }
}

function rolledBack(cause: unknown): unknown {
  return cause instanceof UnitRolledBackError
    ? cause
    : new UnitRolledBackError('an operation inside it had failed', { cause });
}

function nothing(): void {}

/** Buffers the outbox messages of one `jobs.unitOfWork` transaction until its commit. */
export class PendingMessages {
  readonly #clock: CreationClock;
  readonly #dialect: SendingDialect;
  readonly #traced: UnitOfWorkDependencies<unknown>['traced'];
  #messages = new Map<string, PendingMessage>();

  constructor(clock: CreationClock, { dialect, traced }: Pick<UnitOfWorkDependencies<unknown>, 'dialect' | 'traced'>) {
    this.#clock = clock;
    this.#dialect = dialect;
    this.#traced = traced;
  }

  /** @throws InvalidMessageError @throws MessageContractError */
  add(message: Message, options?: OutboxOptions): void {
    const frozen = freezeMessage(message, this.#traced === undefined ? options : this.#traced(options));
    assertStorable(frozen, this.#dialect);
    const known = this.#messages.get(frozen.id);

    if (known === undefined) {
      this.#messages.set(frozen.id, { ...frozen, createdAt: this.#clock.next() });
    } else {
      assertSameMessage(known, frozen);
    }
  }

  drop(): void {
    this.#messages = new Map();
  }

  /** Returns whether there were any messages. @throws MessageContractError if a different stored message has the id */
  async write(session: Session): Promise<boolean> {
    const messages = [...this.#messages.values()];
    this.drop();
    await writeMessages({ ...session, dialect: this.#dialect }, messages, this.#clock.now());

    return messages.length > 0;
  }
}

interface GuardedUnit {
  readonly em: EntityManager;
  /** Whether the callback is still running. The transaction must not end until it has returned or thrown. */
  readonly isWorking: boolean;
  /** Makes the unit rollback-only. */
  fail(cause: unknown): void;
  /** Runs the last statements of the transaction. Rejects to roll it back. */
  beforeCommit(): Promise<void>;
}

/**
 * An event subscriber that lets only `jobs.unitOfWork` end the transaction that it opened (a unit), even if the
 * callback uses the global EntityManager, which resolves to the unit's. Savepoints and other EntityManagers are
 * ignored.
 */
class UnitTransactionGuard implements EventSubscriber {
  readonly #unit: GuardedUnit;
  #openFlushes = 0;

  constructor(unit: GuardedUnit) {
    this.#unit = unit;
  }

  /** Whether a flush began but never completed, because the database or a hook threw. */
  get hasFailedFlush(): boolean {
    return this.#openFlushes > 0;
  }

  beforeFlush({ em }: FlushEventArgs): void {
    if (em === this.#unit.em) {
      this.#openFlushes++;
    }
  }

  afterFlush({ em }: FlushEventArgs): void {
    if (em === this.#unit.em) {
      this.#openFlushes--;
    }
  }

  /** Rejects a second transaction on the same EntityManager. On SQLite, it would wait for the first forever. */
  beforeTransactionStart({ em }: TransactionEventArgs): void {
    if (em === this.#unit.em) {
      this.#refuse('em.begin()');
    }
  }

  async beforeTransactionCommit({ em }: TransactionEventArgs): Promise<void> {
    if (em !== this.#unit.em) {
      return;
    }
    if (this.#unit.isWorking) {
      this.#refuse('em.commit()');
    }

    await this.#unit.beforeCommit();
  }

  beforeTransactionRollback({ em, transaction }: TransactionEventArgs): void {
    if (em === this.#unit.em && this.#unit.isWorking) {
      markOpen(transaction as DriverTransaction);
      this.#refuse('em.rollback()');
    }
  }

  #refuse(what: string): never {
    const error = new UnitControlError(what);
    this.#unit.fail(error);
    throw error;
  }
}
