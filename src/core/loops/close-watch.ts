import type { Logger } from '../basics/logger.ts';

export interface CloseWatchParts {
  /** Registers a listener that the ORM awaits before it closes. Returns a function that removes the listener. */
  readonly beforeClose: (listener: () => Promise<void>) => () => void;
  readonly logger: Logger;
  readonly what: 'an executor' | 'a relay';
  readonly isStarted: () => boolean;
  readonly stop: () => Promise<void>;
}

/** Stops an executor or outbox relay if the application closes its ORM while it is still running. */
export class CloseWatch {
  readonly #parts: CloseWatchParts;
  #unwatch: (() => void) | undefined;

  constructor(parts: CloseWatchParts) {
    this.#parts = parts;
  }

  begin(): void {
    this.#unwatch ??= this.#parts.beforeClose(() => this.#stopFirst());
  }

  /** Removes the listener after a stop, unless the executor or relay has been restarted since. */
  endUnlessStarted(): void {
    if (!this.#parts.isStarted()) {
      this.#unwatch?.();
      this.#unwatch = undefined;
    }
  }

  #stopFirst(): Promise<void> {
    const { isStarted, stop, logger, what } = this.#parts;
    const name = what.split(' ')[1]!;
    if (isStarted()) {
      logger.warn(
        { event: 'closed_before_stop' },
        `the ORM is being closed while ${what} is still running, so the ${name} is stopped first: call \`await ${name}.stop()\` ` +
          'before `orm.close()`',
      );
    }
    return stop();
  }
}
