import { errorText, withCauses } from '../core/basics/error-text.ts';
import { isJobsError } from '../core/basics/errors.ts';
import type { Logger } from '../core/basics/logger.ts';
import { firstLineOf } from '../core/basics/text.ts';
import type { Part } from '../core/loops/running-parts.ts';
import { settlesWithin, sleep } from '../core/loops/waiting.ts';
import { Executor } from '../executor/executor.ts';

/** An executor (worker), outbox relay or message consumer. Its start may fail while its database or broker is down. */
export interface Startable {
  /** Leaves nothing running if it rejects. */
  start(): Promise<void>;
  /** Never rejects. */
  stop(): Promise<void>;
}

/** Tells `health()` that a service has not started. Returns a function that clears the problem. */
export type ReportProblem = () => () => void;

const startTimeoutMs = 5000;
const retryDelayMs = 5000;
const abandonedStartMs = 500;

/** Retries a service's start until it succeeds, so that an application can start before its database. */
export class RetryingStart implements Startable, Part {
  readonly isExecutor: boolean;
  readonly #name: string;
  readonly #startable: Startable;
  readonly #logger: Logger;
  readonly #reportProblem: ReportProblem;
  #stopping = new AbortController();
  #retrying: Promise<void> = Promise.resolve();

  /** @param name the service's name in log messages, such as `an executor` */
  constructor(name: string, startable: Startable, logger: Logger, reportProblem: ReportProblem) {
    this.isExecutor = startable instanceof Executor;
    this.#name = name;
    this.#startable = startable;
    this.#logger = logger;
    this.#reportProblem = reportProblem;
  }

  /**
   * Resolves once the service has started, or once the first try has failed or taken five seconds, in which case the
   * start continues in the background.
   *
   * @throws errors that a retry can't fix, such as an invalid option
   */
  async start(): Promise<void> {
    const { signal } = (this.#stopping = new AbortController());
    const first = this.#tryStart();
    if (await settlesWithin(first, startTimeoutMs)) {
      const error = await first;
      if (error === null) return;
      if (isPermanentError(error)) throw error;
    }

    this.#retrying = this.#retry(first, signal).finally(this.#reportProblem());
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#startable.stop();
    // `stop()` has waited for a start in progress, or has given up on it.
    await settlesWithin(this.#retrying, abandonedStartMs);
  }

  /** Returns the startup error, or null on success. */
  async #tryStart(): Promise<Error | null> {
    return this.#startable.start().then(
      () => null,
      (error: Error) => error,
    );
  }

  async #retry(first: Promise<Error | null>, stopping: AbortSignal): Promise<void> {
    let loggedReason: string | null = null;

    for (let error = await first; error !== null; error = await this.#tryStart()) {
      if (!stopping.aborted && reasonOf(error) !== loggedReason) {
        loggedReason = reasonOf(error);
        this.#logger.error(
          { event: 'start_failed', error },
          `${this.#name} could not start; retrying every ${retryDelayMs / 1000} seconds`,
        );
      }
      await sleep(retryDelayMs, stopping);
      if (stopping.aborted) return;
    }

    if (loggedReason !== null && !stopping.aborted) {
      this.#logger.info({ event: 'start_recovered' }, `${this.#name} has started`);
    }
  }
}

function isPermanentError(error: unknown): boolean {
  return isJobsError(error) && !['SCHEMA_MISSING', 'CONNECTION_TIMEOUT'].includes(error.code);
}

/** The innermost cause, because a driver's error quotes the statement, whose ids and times differ in each try. */
function reasonOf(error: Error): string {
  return firstLineOf(errorText(withCauses(error).at(-1)))!;
}
