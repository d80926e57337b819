import { isJobsError } from '../core/basics/errors.ts';
import type { Logger } from '../core/basics/logger.ts';
import { settlesWithin, sleep } from '../core/loops/waiting.ts';

/** An executor (worker), outbox relay or message consumer. Its start may fail while its database or broker is down. */
export interface Startable {
  /** Leaves nothing running if it rejects. */
  start(): Promise<void>;
  /** Never rejects. */
  stop(): Promise<void>;
}

const startTimeoutMs = 5000;
const retryDelayMs = 5000;

/** Retries a service's start until it succeeds, so that an application can start before its database. */
export class RetryingStart implements Startable {
  readonly #name: string;
  readonly #startable: Startable;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();
  #retrying: Promise<void> = Promise.resolve();

  /** @param name the service's name in log messages, such as `an executor` */
  constructor(name: string, startable: Startable, logger: Logger) {
    this.#name = name;
    this.#startable = startable;
    this.#logger = logger;
  }

  /**
   * Resolves once the service has started, or once the first try has failed or taken five seconds, in which case the
   * start continues in the background.
   *
   * @throws errors that a retry can't fix, such as an invalid option
   */
  async start(): Promise<void> {
    const first = this.#tryStart();
    if (!(await settlesWithin(first, startTimeoutMs))) {
      this.#retrying = first.then(error => this.#retry(error));
      return;
    }

    const error = await first;
    if (error !== null && isPermanentError(error)) {
      throw error;
    }
    this.#retrying = this.#retry(error);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#startable.stop();
    await this.#retrying;
  }

  /** Returns the startup error, or null on success. */
  async #tryStart(): Promise<Error | null> {
    return this.#startable.start().then(
      () => null,
      (error: Error) => error,
    );
  }

  async #retry(first: Error | null): Promise<void> {
    const { signal } = this.#stopping;
    if (first === null || signal.aborted) {
      return;
    }
    this.#logger.error(
      { event: 'start_failed', error: first },
      `${this.#name} could not start; retrying every ${retryDelayMs / 1000} seconds`,
    );

    for (let error: Error | null = first; error !== null; error = await this.#tryStart()) {
      await sleep(retryDelayMs, signal);
      if (signal.aborted) {
        return;
      }
    }
    this.#logger.info({ event: 'start_recovered' }, `${this.#name} has started`);
  }
}

function isPermanentError(error: unknown): boolean {
  return isJobsError(error) && !['SCHEMA_MISSING', 'CONNECTION_TIMEOUT'].includes(error.code);
}
