import type { StoredStep } from '../../core/job/steps.ts';

/**
 * Holds back final failures until no step is in flight, and releases them one at a time, oldest step first. So which
 * error a `Promise.all()` rejects with doesn't depend on timing, and no sibling step runs after the compensation.
 */
export class HeldFailures {
  readonly #untilIdle: () => Promise<void>;
  readonly #held: Array<{ readonly step: StoredStep; readonly release: () => void }> = [];
  #lastTurn: Promise<void> = Promise.resolve();

  constructor(untilIdle: () => Promise<void>) {
    this.#untilIdle = untilIdle;
  }

  get isHolding(): boolean {
    return this.#held.length > 0;
  }

  /** Resolves when the failures that are held now have been released. */
  get released(): Promise<void> {
    return this.#lastTurn;
  }

  /** Resolves when it is this failure's turn. */
  hold(step: StoredStep): Promise<void> {
    this.#lastTurn = this.#lastTurn.then(this.#untilIdle).then(() => this.#releaseOldest());
    return new Promise(release => this.#held.push({ step, release }));
  }

  /** The order of the calls can differ between attempts, but `createdAt` is stored. */
  #releaseOldest(): void {
    this.#held.sort(({ step: a }, { step: b }) => a.createdAt - b.createdAt || (a.name < b.name ? -1 : 1));
    this.#held.shift()!.release();
  }
}
