import { BusyError } from './refusals.ts';

const atOnce = 2;
const maxWaiting = 200;
/**
 * A slot is released after this time. A query on a dead connection may never finish, and must not block the dashboard.
 */
const longestTurnMs = 15_000;

/** A FIFO semaphore that lets two pages query at a time, leaving the rest of the pool to the application. */
export class Turns {
  readonly #waiting: Array<() => void> = [];
  #free = atOnce;

  /** @throws BusyError */
  async take<T>(read: () => Promise<T>): Promise<T> {
    await this.#begin();
    let timer: NodeJS.Timeout | undefined;
    const overdue = new Promise(resolve => (timer = setTimeout(resolve, longestTurnMs).unref()));
    const answer = Promise.resolve().then(read);

    await Promise.race([Promise.allSettled([answer]), overdue]);
    clearTimeout(timer);
    this.#end();

    return answer;
  }

  async #begin(): Promise<void> {
    if (this.#free > 0) {
      this.#free--;
    } else if (this.#waiting.length < maxWaiting) {
      await new Promise<void>(resolve => this.#waiting.push(resolve));
    } else {
      throw new BusyError();
    }
  }

  #end(): void {
    const next = this.#waiting.shift();
    if (next === undefined) {
      this.#free++;
    } else {
      next();
    }
  }
}
