import type { Attempt } from '../../../core/contracts/attempt.ts';

/** One unit of an executor's concurrency, held by the jobs of a batch until the last has ended or moved. */
export interface SharedSlot {
  holders: number;
  /** The holders that haven't reached their handler yet, because of middleware. */
  readonly arriving: Set<Attempt>;
}

/** Records which claimed attempts share a slot. Every other attempt has its own. */
export class SharedSlots {
  readonly #byAttempt = new Map<Attempt, SharedSlot>();
  #count = 0;

  /** How many more attempts there are than slots in use. */
  get surplus(): number {
    return this.#byAttempt.size - this.#count;
  }

  of(attempt: Attempt): SharedSlot | undefined {
    return this.#count === 0 ? undefined : this.#byAttempt.get(attempt);
  }

  add(attempts: readonly Attempt[], arriving = attempts): SharedSlot {
    const slot = { holders: attempts.length, arriving: new Set(arriving) };
    attempts.forEach(attempt => this.#byAttempt.set(attempt, slot));
    this.#count++;

    return slot;
  }

  /** @returns whether its previous slot is free now */
  move(attempt: Attempt, slot: SharedSlot): boolean {
    if (this.of(attempt) === slot) {
      return false;
    }

    const isFree = this.leave(attempt);
    this.#byAttempt.set(attempt, slot);
    slot.holders++;

    return isFree;
  }

  /** @returns whether the attempt's slot, shared or not, is free now */
  leave(attempt: Attempt): boolean {
    const slot = this.of(attempt);
    if (slot === undefined) {
      return true;
    }

    this.#byAttempt.delete(attempt);
    slot.arriving.delete(attempt);
    if (--slot.holders === 0) this.#count--;

    return slot.holders === 0;
  }
}
