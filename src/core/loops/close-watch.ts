import type { Logger } from '../basics/logger.ts';

export interface CloseWatchParts {
  /** Has the ORM wait for the listener before it closes; answers a function that takes it back. */
  readonly beforeClose: ((listener: () => Promise<void>) => () => void) | undefined;
  readonly logger: Logger;
  readonly what: 'an executor' | 'a relay';
  readonly isStarted: () => boolean;
  readonly stop: () => Promise<void>;
}

/** Stops what runs on an ORM when a host closes that too early. */
export class CloseWatch {
  readonly #parts: CloseWatchParts;
  #unwatch: (() => void) | undefined;

  constructor(parts: CloseWatchParts) {
    this.#parts = parts;
  }

  begin(): void {
    this.#unwatch ??= this.#parts.beforeClose?.(() => this.#stopFirst());
  }

  /** What was stopped may have been started again since. */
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
