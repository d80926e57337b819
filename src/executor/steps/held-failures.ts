import type { Micros } from '../../core/basics/clock.ts';

/** The stored final failure of a step with its own attempts. */
export interface FinalFailure {
  readonly name: string;
  /** When the step was first called. The order of the calls can differ between attempts, but this is stored. */
  readonly createdAt: Micros;
  /** Returns the error, and records that the handler has it. */
  deliver(): Error;
}

/**
 * Holds back final failures until no step is in flight, and releases them one at a time, oldest step first. So which
 * error a `Promise.all()` rejects with doesn't depend on timing, and no sibling step runs after the compensation.
 */
export class HeldFailures {
  readonly #untilIdle: () => Promise<void>;
  readonly #held: Array<FinalFailure & { readonly release: () => void }> = [];
  #lastTurn: Promise<void> = Promise.resolve();

  constructor(untilIdle: () => Promise<void>) {
    this.#untilIdle = untilIdle;
  }

  /** Resolves when it is this failure's turn. */
  hold(failure: FinalFailure): Promise<void> {
    this.#lastTurn = this.#lastTurn.then(this.#untilIdle).then(() => this.#releaseOldest());
    return new Promise(release => this.#held.push({ ...failure, release }));
  }

  #releaseOldest(): void {
    this.#held.sort((a, b) => a.createdAt - b.createdAt || (a.name < b.name ? -1 : 1));
    this.#held.shift()!.release();
  }
}
