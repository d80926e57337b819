import { Backoff } from '../../core/loops/waiting.ts';

/**
 * Stores one message that is near its broker's delivery limit, starting at once. It repeats a failed
 * write in the background, because the message may wait for its key until its process ends.
 */
export class LimitWrite {
  readonly #write: () => Promise<boolean>;
  readonly #mayRepeat: () => boolean;
  readonly #delays = new Backoff(1000, 10_000);
  readonly firstWrite: Promise<void>;
  #isStored = false;
  /** Shared, because each later message of its key asks for this write too. */
  #writing: Promise<boolean> | undefined;

  /** @param write resolves with whether it has stored the message, and never rejects */
  constructor(write: () => Promise<boolean>, mayRepeat: () => boolean) {
    this.#write = write;
    this.#mayRepeat = mayRepeat;
    this.firstWrite = this.#writeOrRepeatLater();
  }

  get isStored(): boolean {
    return this.#isStored;
  }

  /** Waits for the first write, and for another if necessary. */
  async complete(): Promise<void> {
    await this.firstWrite;
    await this.#writeUnlessStored();
  }

  async #writeOrRepeatLater(): Promise<void> {
    await this.#writeUnlessStored();
    if (!this.#isStored) {
      setTimeout(() => this.#mayRepeat() && void this.#writeOrRepeatLater(), this.#delays.next()).unref();
    }
  }

  async #writeUnlessStored(): Promise<void> {
    if (this.#isStored) return;

    this.#isStored = await (this.#writing ??= this.#write());
    this.#writing = undefined;
  }
}
