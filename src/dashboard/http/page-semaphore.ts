import { BusyError } from './http-errors.ts';

const concurrency = 2;
const maxWaiting = 200;
/**
 * A page gives up its semaphore slot after this time, even if it is still loading. A query on a dead connection may
 * never finish, and must not block the dashboard.
 */
const slotTimeoutMs = 15_000;

/** A FIFO semaphore that lets two pages query at a time, leaving the rest of the connection pool to the application. */
export class PageSemaphore {
  readonly #waiting: Array<() => void> = [];
  #free = concurrency;

  /** @throws BusyError */
  async run<T>(read: () => Promise<T>): Promise<T> {
    await this.#acquire();
    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise(resolve => (timer = setTimeout(resolve, slotTimeoutMs).unref()));
    const result = Promise.resolve().then(read);

    await Promise.race([Promise.allSettled([result]), timeout]);
    clearTimeout(timer);
    this.#release();

    return result;
  }

  async #acquire(): Promise<void> {
    if (this.#free > 0) {
      this.#free--;
    } else if (this.#waiting.length < maxWaiting) {
      await new Promise<void>(resolve => this.#waiting.push(resolve));
    } else {
      throw new BusyError();
    }
  }

  #release(): void {
    const next = this.#waiting.shift();
    if (next === undefined) {
      this.#free++;
    } else {
      next();
    }
  }
}
