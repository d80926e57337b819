import type { SilenceReport } from './silence-report.ts';
import { SilenceWatch } from './silence-watch.ts';

const pending = { awaits: 'answer', holder: 'library', read: 0, sent: 0, isOpaque: true } as const;

/**
 * Warns of the library's calls that don't end, where the pool can't be reached, as with the application's own Kysely.
 * Each call stands for a connection whose traffic is hidden.
 */
export class WatchedCalls {
  readonly #calls = new Set<object>();
  readonly #watch: SilenceWatch<object>;

  constructor(report: SilenceReport) {
    const pool = {
      isClosing: () => false,
      connections: () => [...this.#calls],
      stateOf: (call: object) => (this.#calls.has(call) ? pending : null),
      close() {},
      dropIfIdle() {},
    };
    this.#watch = new SilenceWatch(pool, report);
  }

  track<T>(call: Promise<T>): Promise<T> {
    this.#calls.add(call);
    this.#watch.checkoutBegan();

    return call.finally(() => {
      this.#calls.delete(call);
      this.#watch.checkoutEnded();
    });
  }
}
