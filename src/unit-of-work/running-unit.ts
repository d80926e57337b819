import type { EntityManager, EventSubscriber, FlushEventArgs } from '@mikro-orm/core';
import type { Guard } from '../adapter/handlers/transaction-boundary.ts';
import type { Session } from '../adapter/sql/session.ts';
import { sql } from '../adapter/sql/statement.ts';
import {
  assertSameMessage,
  assertStorable,
  writeMessages,
  type PendingMessage,
  type SendingDialect,
  type InsertMessages,
} from '../adapter/store/write-messages.ts';
import type { CreationClock } from '../core/basics/clock.ts';
import { freezeMessage, type Message, type OutboxOptions } from '../core/messages/message.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';
import { UnitRolledBackError } from './errors.ts';
import type { ReceiptCompletion } from './receipt-completion.ts';

/**
 * The state of one `jobs.unitOfWork` transaction (a unit), shared by the outermost `execute()` and all nested calls.
 */
export class RunningUnit<Em extends EntityManager> implements EventSubscriber {
  readonly em: Em;
  readonly #signal: AbortSignal;
  readonly #completion: ReceiptCompletion | null;
  readonly #session: Session;
  readonly #messages: PendingMessages;
  readonly #guard: Guard;
  readonly #calls = new Set<Promise<unknown>>();
  #phase: 'open' | 'committing' | 'ended' = 'open';
  /** Flushes that began but never completed, because the database or a hook threw. */
  #openFlushes = 0;
  #hasReturned = false;
  #isComplete = false;
  #hasMessages = false;

  /** @param session runs statements in the transaction */
  constructor(
    em: Em,
    guard: Guard,
    signal: AbortSignal,
    session: Session,
    messages: PendingMessages,
    completion: ReceiptCompletion | null,
  ) {
    this.em = em;
    this.#signal = signal;
    this.#session = session;
    this.#completion = completion;
    this.#messages = messages;
    this.#guard = guard;
    em.getEventManager().registerSubscriber(this);
  }

  /** Whether jobs and messages can still be added. This includes the hooks of the final flush. */
  get isOpen(): boolean {
    return this.#phase === 'open';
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

  /** Marks the unit rollback-only, even if the error is caught. */
  fail(cause: unknown): void {
    this.#guard.fail(cause);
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
    const forget = (): void => void this.#calls.delete(settled);
    const settled = result.then(forget, forget);
    this.#calls.add(settled);

    return result;
  }

  /** Runs the callback. Once this resolves, the EntityManager may be flushed and the transaction committed. */
  async work<T>(work: () => Promise<T>): Promise<T> {
    const result = await work();
    while (this.#calls.size > 0) await Promise.all(this.#calls);
    this.#check();
    this.#hasReturned = true;

    return result;
  }

  beforeFlush({ em }: FlushEventArgs): void {
    if (em === this.em) this.#openFlushes++;
  }

  afterFlush({ em }: FlushEventArgs): void {
    if (em === this.em) this.#openFlushes--;
  }

  /** Waits for the calls that hooks have made, and accepts no further ones. */
  async beforeOutcome(): Promise<void> {
    while (this.#calls.size > 0) await Promise.all(this.#calls);
    if (this.#openFlushes > 0) {
      this.fail(new UnitRolledBackError('a flush of its EntityManager had failed'));
    }
    this.#check();
    this.#phase = 'committing';
  }

  /** Runs the last statements of the transaction, between the flush and the COMMIT. */
  async writeOutcome(): Promise<void> {
    const session = this.#session;
    const completion = this.#completion;
    this.#hasMessages = this.#messages.size > 0;
    if (this.#hasMessages) {
      await this.#messages.write(session, completion?.writeWith.bind(completion, session));
    } else if (completion === null) {
      // PostgreSQL silently turns the COMMIT of a transaction with a swallowed error into a rollback. To detect that, one
      // statement must succeed after the callback's last one.
      await session.read(sql`select 1`);
    }
    if (completion?.isWritten === false) await completion.write(session);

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

  #check(): void {
    this.#guard.check();
    this.#signal.throwIfAborted();
  }
}

/** Buffers the outbox messages of one `jobs.unitOfWork` transaction until its commit. */
export class PendingMessages {
  readonly #clock: CreationClock;
  readonly #dialect: SendingDialect;
  readonly #traced: UnitOfWorkDependencies<unknown>['traced'];
  readonly #messages = new Map<string, PendingMessage>();

  constructor(clock: CreationClock, { dialect, traced }: Pick<UnitOfWorkDependencies<unknown>, 'dialect' | 'traced'>) {
    this.#clock = clock;
    this.#dialect = dialect;
    this.#traced = traced;
  }

  get size(): number {
    return this.#messages.size;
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
    this.#messages.clear();
  }

  /** @throws MessageContractError if a different stored message has the id */
  write({ tables, write, isTransaction }: Session, insertLast: InsertMessages | undefined): Promise<unknown> {
    const messages = [...this.#messages.values()];
    this.drop();

    return writeMessages(
      { tables, write, isTransaction, dialect: this.#dialect },
      messages,
      this.#clock.now(),
      insertLast,
    );
  }
}
