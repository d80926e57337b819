interface Timer {
  readonly dueAt: number;
  readonly callback: () => void;
}

/** The virtual time of a broker. Its timers run in the test's process, so they outlive a worker. */
export class BrokerClock {
  #now = 0;
  readonly #pending = new Set<Timer>();

  /** In milliseconds since the epoch; `Infinity` without a timer. */
  get nextDueAt(): number {
    return [...this.#pending].reduce((first, { dueAt }) => Math.min(first, dueAt), Infinity);
  }

  /** @returns the function that cancels the timer */
  after(ms: number, callback: () => void): () => void {
    const timer = { dueAt: this.#now + Math.ceil(ms), callback };
    this.#pending.add(timer);

    return () => void this.#pending.delete(timer);
  }

  /** Fires the timers that are due. Time never goes back, although workers take turns. */
  advance(to: number): void {
    this.#now = Math.max(this.#now, to);

    for (const timer of [...this.#pending].sort((a, b) => a.dueAt - b.dueAt)) {
      if (timer.dueAt <= this.#now && this.#pending.delete(timer)) timer.callback();
    }
  }
}
