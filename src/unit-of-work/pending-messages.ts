import type { Session } from '../adapter/sql/session.ts';
import {
  assertSameMessage,
  assertStorable,
  writeMessages,
  type InsertMessages,
  type PendingMessage,
  type SendingDialect,
} from '../adapter/store/write-messages.ts';
import { startSavepointLog } from '../adapter/transactions/pending-calls.ts';
import type { TransactionRecord } from '../adapter/transactions/transaction-record.ts';
import type { CreationClock } from '../core/basics/clock.ts';
import { freezeMessage, type FrozenMessage, type Message, type OutboxOptions } from '../core/messages/message.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';

interface Entry {
  readonly message: PendingMessage;
  /** The transaction or savepoints that added the message. It is written unless all of them were rolled back. */
  readonly addedIn: TransactionRecord[];
}

/** Buffers the outbox messages of one `jobs.unitOfWork` transaction until its commit. */
export class PendingMessages {
  readonly #clock: CreationClock;
  readonly #dialect: SendingDialect;
  readonly #traced: UnitOfWorkDependencies<unknown>['traced'];
  readonly #entries = new Map<string, Entry>();
  readonly #keys = new Set<string | null>();

  constructor(clock: CreationClock, { dialect, traced }: Pick<UnitOfWorkDependencies<unknown>, 'dialect' | 'traced'>) {
    this.#clock = clock;
    this.#dialect = dialect;
    this.#traced = traced;
  }

  get isEmpty(): boolean {
    return ![...this.#entries.values()].some(isKept);
  }

  /** Implements `unit.outbox.add()`. @throws InvalidMessageError @throws MessageContractError */
  add(message: Message, options: OutboxOptions | undefined, addedIn: TransactionRecord): void {
    const frozen = freezeMessage(message, this.#traced === undefined ? options : this.#traced(options));
    assertStorable(frozen, this.#dialect);
    this.#hold(frozen, addedIn);
    if (addedIn.isSavepoint) expectNoConflict(frozen, addedIn);
  }

  /**
   * Takes a message of `jobs.outbox.add()` if it would otherwise overtake a buffered one with the same key.
   *
   * @throws MessageContractError
   */
  defer(message: FrozenMessage, addedIn: TransactionRecord): boolean {
    if (message.key === null || !this.#keys.has(message.key)) {
      return false;
    }

    this.#hold(message, addedIn);
    expectNoConflict(message, addedIn);
    return true;
  }

  drop(): void {
    this.#entries.clear();
    this.#keys.clear();
  }

  /** @throws MessageContractError if a different stored message has the id */
  write({ tables, write, isTransaction }: Session, insertLast: InsertMessages | undefined): Promise<unknown> {
    const messages = [...this.#entries.values()].filter(isKept).map(({ message }) => message);
    this.drop();

    return writeMessages(
      { tables, write, isTransaction, dialect: this.#dialect },
      messages,
      this.#clock.now(),
      insertLast,
    );
  }

  #hold(message: FrozenMessage, addedIn: TransactionRecord): void {
    const known = this.#entries.get(message.id);
    if (known !== undefined && isKept(known)) {
      assertSameMessage(known.message, message);
      known.addedIn.push(addedIn);
      return;
    }

    // A message that is added again after a rollback takes a new place in the order.
    this.#entries.delete(message.id);
    this.#entries.set(message.id, { message: { ...message, createdAt: this.#clock.next() }, addedIn: [addedIn] });
    this.#keys.add(message.key);
  }
}

function isKept({ addedIn }: Entry): boolean {
  return addedIn.some(each => !each.isRolledBack);
}

/** The rollback of a parallel savepoint would undo the rows that the message announces, so it must fail the commit. */
function expectNoConflict({ id }: FrozenMessage, addedIn: TransactionRecord): void {
  startSavepointLog(addedIn).expect(addedIn, `the outbox message "${id}"`);
}
