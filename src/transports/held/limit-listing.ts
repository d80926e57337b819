import { Backoff } from '../../core/loops/waiting.ts';

/**
 * Lists one message that is near its broker's delivery limit in `jobs.inbox`, starting at once. It repeats a failed
 * write in the background, because the message may wait for its key until its process ends.
 */
export class LimitListing {
  readonly #write: () => Promise<boolean>;
  readonly #mayRepeat: () => boolean;
  readonly #delays = new Backoff(1000, 10_000);
  readonly firstWrite: Promise<void>;
  #isListed = false;

  /** @param write resolves with whether it has listed the message, and never rejects */
  constructor(write: () => Promise<boolean>, mayRepeat: () => boolean) {
    this.#write = write;
    this.#mayRepeat = mayRepeat;
    this.firstWrite = this.#writeOrRepeatLater();
  }

  get isListed(): boolean {
    return this.#isListed;
  }

  /** Waits for the first write, and makes another if necessary. It doesn't wait for a repeat, which may hang. */
  async complete(): Promise<void> {
    await this.firstWrite;
    await this.#writeUnlessListed();
  }

  async #writeOrRepeatLater(): Promise<void> {
    await this.#writeUnlessListed();
    if (!this.#isListed) {
      setTimeout(() => this.#mayRepeat() && void this.#writeOrRepeatLater(), this.#delays.next()).unref();
    }
  }

  async #writeUnlessListed(): Promise<void> {
    if (!this.#isListed && (await this.#write())) this.#isListed = true;
  }
}
