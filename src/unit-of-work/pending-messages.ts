import type { Session } from '../adapter/sql/session.ts';
import {
  assertSameMessage,
  assertStorable,
  writeMessages,
  type PendingMessage,
  type SendingDialect,
} from '../adapter/store/write-messages.ts';
import type { CreationClock } from '../core/basics/clock.ts';
import { freezeMessage, type Message, type OutboxOptions } from '../core/messages/message.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';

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
