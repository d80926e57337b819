import { isJobsError } from '../core/basics/errors.ts';
import type { Logger } from '../core/basics/logger.ts';
import { settlesWithin, sleep } from '../core/loops/sleep.ts';

/** A background service, which may depend on a server that is unavailable. */
export interface Startable {
  /** Leaves nothing running if it rejects. */
  start(): Promise<void>;
  /** Never rejects. */
  stop(): Promise<void>;
}

const patienceMs = 5000;
const pauseMs = 5000;

/** Retries a service's start until it succeeds, so that an application can start before its database. */
export class PersistentStart implements Startable {
  readonly #what: string;
  readonly #startable: Startable;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();
  #trying: Promise<void> = Promise.resolve();

  /** @param what the service's name in log messages, such as `an executor` */
  constructor(what: string, startable: Startable, logger: Logger) {
    this.#what = what;
    this.#startable = startable;
    this.#logger = logger;
  }

  /**
   * Resolves once the service has started, or its start continues in the background.
   *
   * @throws errors that a retry can't fix, such as an invalid option
   */
  async start(): Promise<void> {
    const first = this.#try();
    if (!(await settlesWithin(first, patienceMs))) {
      this.#trying = first.then(error => this.#tryAgain(error));
      return;
    }

    const error = await first;
    if (error !== null && isMistake(error)) {
      throw error;
    }
    this.#trying = this.#tryAgain(error);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#startable.stop();
    await this.#trying;
  }

  /** Returns the startup error, or null on success. */
  async #try(): Promise<Error | null> {
    return this.#startable.start().then(
      () => null,
      (error: Error) => error,
    );
  }

  async #tryAgain(first: Error | null): Promise<void> {
    const { signal } = this.#stopping;
    if (first === null || signal.aborted) {
      return;
    }
    this.#logger.error(
      { event: 'start_failed', error: first },
      `${this.#what} could not start; retrying every ${pauseMs / 1000} seconds`,
    );

    for (let error: Error | null = first; error !== null; error = await this.#try()) {
      await sleep(pauseMs, signal);
      if (signal.aborted) {
        return;
      }
    }
    this.#logger.info({ event: 'start_recovered' }, `${this.#what} has started`);
  }
}

function isMistake(error: unknown): boolean {
  return isJobsError(error) && !['SCHEMA_MISSING', 'CONNECTION_TIMEOUT'].includes(error.code);
}
