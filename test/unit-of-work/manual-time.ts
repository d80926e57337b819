import type { Clock, Micros } from '../../src/core/basics/clock.ts';

interface Waiting {
  readonly until: Micros;
  readonly resolve: () => void;
}

/** A clock and timers that move only when the test moves them. */
export class ManualTime implements Clock {
  #now: Micros = Date.UTC(2026, 0, 1) * 1000;
  readonly #waiting = new Set<Waiting>();
  readonly #watchers = new Set<() => void>();

  now(): Micros {
    return this.#now;
  }

  /** The remaining time of the pending timers in ms, shortest first. */
  get timers(): number[] {
    return [...this.#waiting].map(({ until }) => (until - this.#now) / 1000).sort((a, b) => a - b);
  }

  readonly delay = (ms: number, signal: AbortSignal): Promise<void> =>
    new Promise(resolve => {
      const waiting: Waiting = { until: this.#now + ms * 1000, resolve: () => end() };
      const end = () => {
        this.#waiting.delete(waiting);
        signal.removeEventListener('abort', end);
        resolve();
      };

      if (signal.aborted) return resolve();
      signal.addEventListener('abort', end);
      this.#waiting.add(waiting);
      this.#watchers.forEach(watcher => watcher());
    });

  readonly setTimer = (ms: number, ring: () => void): (() => void) => {
    const cancelled = new AbortController();
    void this.delay(ms, cancelled.signal).then(() => cancelled.signal.aborted || ring());

    return () => cancelled.abort();
  };

  /** Advances the clock and fires the timers that are due. */
  advance(ms: number): void {
    this.#now += ms * 1000;
    [...this.#waiting].filter(({ until }) => until <= this.#now).forEach(({ resolve }) => resolve());
  }

  /** Resolves when a pending timer has the given number of ms left. */
  async untilTimer(ms: number): Promise<void> {
    while (!this.timers.includes(ms)) {
      await new Promise<void>(resolve => {
        const watcher = () => {
          this.#watchers.delete(watcher);
          resolve();
        };
        this.#watchers.add(watcher);
      });
    }
  }
}
