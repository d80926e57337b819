import type { DeadLetter, DeadLetterAccess, Stored } from '../../unit-of-work/broker-call.ts';
import { tryResultFor, type BrokerInbox, type TryResult } from '../../unit-of-work/broker-inbox.ts';
import type { ConsumerStatus } from './consumer-status.ts';

export interface KeeperParts {
  readonly store: DeadLetterAccess;
  readonly inbox: Pick<BrokerInbox<never>, 'listNearLimit'>;
  readonly status: ConsumerStatus;
  /** Whether the broker has no dead letters of its own, so that a message must not be answered until it is stored. */
  readonly isOnlyCopy: boolean;
  /** Called when a redelivery has made a requested replay this consumer's. */
  readonly onReplayAdopted: () => void;
}

/** Stands for a delivery that has no receipt of its own. */
export type Unreadable = Pick<DeadLetter, 'message' | 'delivery'>;

/** Stores one received message before its broker drops it (`keepDeadLetters`). No method rejects. */
export class DeadLetterKeeper {
  readonly #parts: KeeperParts;
  readonly #letter: DeadLetter;
  readonly #asUnreadable: () => Unreadable;
  #isAtLimit = false;
  /** Whether it was stored at its delivery limit, or can't be. */
  #isSettled = false;
  #isReported = false;
  /** The result with the handler's error. If storing fails, later tries only find a dead-lettered receipt. */
  #rejection: TryResult | undefined;

  constructor(parts: KeeperParts, letter: DeadLetter, asUnreadable: () => Unreadable) {
    this.#parts = parts;
    this.#letter = letter;
    this.#asUnreadable = asUnreadable;
  }

  /** Lists and stores a message that is near the broker's delivery limit. Returns false if it must be repeated. */
  async storeAtLimit(): Promise<boolean> {
    this.#isAtLimit = true;
    await this.#settleAtLimit().catch(() => {});
    return this.#isSettled;
  }

  /** Returns what to do after a try. Until the message is stored, that is a retry. */
  async follow(result: TryResult): Promise<TryResult> {
    try {
      if (result.reply === 'reject') return await this.#reject(result);
      if (result.outcome === 'failed' || result.outcome === 'snoozed') await this.#settleAtLimit();
      // After a failure or a crash here, the sweep deletes the content.
      if (result.reply === 'ack' && this.#isAtLimit) {
        await this.#parts.store.delete([this.#letter.message.id]).catch(() => {});
      }
      return result;
    } catch (error) {
      return tryResultFor(error);
    }
  }

  /** Call it when the message is no longer held. */
  close(): void {
    if (this.#isReported) this.#parts.status.blocked(this, null);
  }

  async #reject(result: TryResult): Promise<TryResult> {
    if (result.outcome === 'invalid') {
      // Its id is invalid or belongs to another message. Not listed: an operator has discarded an equal body.
      return this.#rejectOrKeepOnlyCopy(
        await this.#store({ ...this.#letter, ...this.#asUnreadable(), unreadable: result }),
        result,
      );
    }

    if ('error' in result) this.#rejection = result;
    const stored = await this.#store(this.#letter);
    // Not listed: an operator has replayed or discarded it since the try.
    return stored.answer === 'not_listed'
      ? { outcome: 'busy', reply: 'requeue', retryAt: new Date() }
      : this.#rejectOrKeepOnlyCopy(stored, this.#rejection ?? result);
  }

  #rejectOrKeepOnlyCopy(stored: Stored, rejection: TryResult): TryResult {
    if (stored.answer !== 'not_storable' || !this.#parts.isOnlyCopy) return rejection;

    this.#parts.status.blocked(this, "a dead letter can't be stored");
    return { outcome: 'refused', reply: 'requeue', error: stored.error };
  }

  async #settleAtLimit(): Promise<void> {
    if (!this.#isAtLimit || this.#isSettled) return;

    // Storing an unreadable delivery inserts its receipt, as a dead letter.
    const { message, unreadable } = this.#letter;
    if (unreadable === undefined && !(await this.#parts.inbox.listNearLimit(message))) {
      throw new Error('A message near its delivery limit could not be listed.');
    }

    await this.#store(this.#letter);
    this.#isSettled = true;
  }

  async #store(letter: DeadLetter): Promise<Stored> {
    const stored = await this.#parts.store.store(letter);
    if (stored.answer === 'moved') this.#parts.onReplayAdopted();
    if (stored.answer === 'not_storable' && !this.#isReported) {
      this.#isReported = true;
      this.#parts.status.notKept(letter.message.id, stored.error, this.#parts.isOnlyCopy);
    }

    return stored;
  }
}
