import { Permits } from '../../core/loops/permits.ts';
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
  readonly #permits = new Permits(() => concurrency);
  readonly #neverAborted = new AbortController().signal;

  /** @throws BusyError */
  async run<T>(read: () => Promise<T>): Promise<T> {
    if (!this.#permits.tryTake()) {
      if (this.#permits.waiting >= maxWaiting) throw new BusyError();
      await this.#permits.wait(this.#neverAborted, () => undefined);
    }

    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise(resolve => (timer = setTimeout(resolve, slotTimeoutMs).unref()));
    const result = Promise.try(read);

    await Promise.race([Promise.allSettled([result]), timeout]);
    clearTimeout(timer);
    this.#permits.release();

    return result;
  }
}
