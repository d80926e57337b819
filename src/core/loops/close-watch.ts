import type { Logger } from '../basics/logger.ts';
import type { Part, RunningParts } from './running-parts.ts';

export interface CloseWatchParts {
  /** Registers a listener that the ORM awaits before it closes. Returns a function that removes the listener. */
  readonly beforeClose: (listener: () => Promise<void>) => () => void;
  readonly running: RunningParts;
  readonly logger: Logger;
  readonly what: 'an executor' | 'a relay';
  readonly isStarted: () => boolean;
  readonly stop: () => Promise<void>;
}

/** Stops a running executor or outbox relay when the application stops its `Jobs` or closes its ORM. */
export class CloseWatch {
  readonly #parts: CloseWatchParts;
  readonly #part: Part;
  #unwatch: (() => void) | undefined;

  constructor(parts: CloseWatchParts) {
    this.#parts = parts;
    this.#part = { isExecutor: parts.what === 'an executor', stop: parts.stop };
  }

  begin(): void {
    this.#parts.running.add(this.#part);
    this.#unwatch ??= this.#parts.beforeClose(() => this.#stopFirst());
  }

  /** Removes the listener after a stop, unless the executor or relay has been restarted since. */
  endUnlessStarted(): void {
    if (!this.#parts.isStarted()) {
      this.#parts.running.remove(this.#part);
      this.#unwatch?.();
      this.#unwatch = undefined;
    }
  }

  #stopFirst(): Promise<void> {
    const { isStarted, stop, running, logger, what } = this.#parts;
    if (isStarted() && !running.isStopping) {
      logger.warn(
        { event: 'closed_before_stop' },
        `the ORM is being closed while ${what} is still running, so it is stopped first: call \`await jobs.stop()\` ` +
          'before `orm.close()`',
      );
    }
    return stop();
  }
}
