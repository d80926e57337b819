import type { Logger } from '../basics/logger.ts';
import { runDetached } from './async-context.ts';
import { awaitOnSignals, stopOnSignals, type StopOnSignalsOptions } from './stop-on-signals.ts';
import { settlesWithin } from './waiting.ts';

/** An executor, outbox relay or broker consumer that has begun to start. */
export interface Part {
  readonly isExecutor: boolean;
  /** Ends within a time limit of its own, and never rejects. */
  stop(): Promise<void>;
}

/** A registered symbol, because a transport and `Jobs` may come from different builds (ESM, CommonJS) of the package. */
const key = Symbol.for('mikro-orm-jobs.runningParts');

/** What one `Jobs` has started, and the order in which it stops. */
export class RunningParts {
  /**
   * How long consumers and relays keep running while executors drain. A consumer then takes up to 25 s, which leaves
   * `orm.close()` its time within the 45 s that the manual advises for Kubernetes.
   */
  keepMessagingMs = 15_000;
  readonly #logger: Logger;
  readonly #drainCalls: () => Promise<void>;
  readonly #parts = new Set<Part>();
  /** The stops of the parts that were started during the current stop. */
  #late: Array<Promise<void>> = [];
  #stopping: Promise<void> | null = null;
  #watches = new AbortController();
  #leaveSignals: (() => void) | undefined;

  /** @param drainCalls awaits the application's own open calls, for a limited time */
  constructor(logger: Logger, drainCalls: () => Promise<void> = async () => {}) {
    this.#logger = logger;
    this.#drainCalls = drainCalls;
  }

  get isStopping(): boolean {
    return this.#stopping !== null;
  }

  /** Aborted from a stop until the next start: a client reconnects its event stream, which keeps the server open. */
  get watchesEnd(): AbortSignal {
    return this.#watches.signal;
  }

  resumeWatches(): void {
    if (this.#watches.signal.aborted) this.#watches = new AbortController();
  }

  /** A part that starts during a stop is stopped at once, because a signal may arrive in the middle of a startup. */
  add(part: Part): void {
    if (this.isStopping) {
      this.#late.push(runDetached(() => Promise.resolve().then(() => part.stop())));
      return;
    }

    this.resumeWatches();
    this.#parts.add(part);
    this.#leaveSignals ??= awaitOnSignals(() => this.stop());
  }

  remove(part: Part): void {
    this.#parts.delete(part);
    if (this.#parts.size === 0 && !this.isStopping) this.#release();
  }

  /** A repeated call joins the stop in progress. Never rejects. */
  stop(): Promise<void> {
    // The caller may be a handler, whose transaction the stop must not use.
    return (this.#stopping ??= runDetached(() => this.#stop()));
  }

  stopOnSignals(
    signals: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT'],
    options: StopOnSignalsOptions = {},
  ): () => void {
    return stopOnSignals(this, signals, options, this.#logger);
  }

  /** Stores this on `jobs.unitOfWork`, where consumers find it with `runningPartsOf()`. */
  attachTo(unitOfWork: object): void {
    Object.defineProperty(unitOfWork, key, { value: this });
  }

  async #stop(): Promise<void> {
    const stopAll = (areExecutors: boolean) =>
      Promise.all([...this.#parts].filter(part => part.isExecutor === areExecutors).map(part => part.stop()));
    const executors = stopAll(true);
    // A running job may be waiting for a message, or for the reply to one that it has published.
    const messaging = settlesWithin(executors, this.keepMessagingMs).then(() => stopAll(false));

    await Promise.all([executors, messaging, this.#drainCalls()]);
    // The application may have begun more work meanwhile.
    await Promise.all([...this.#late, this.#drainCalls()]);

    // Watches end last, because a running handler may be watching a job.
    this.#watches.abort();
    this.#parts.clear();
    this.#late = [];
    this.#stopping = null;
    this.#release();
  }

  /** Keeps the process from retaining an unused `Jobs`. */
  #release(): void {
    this.#leaveSignals?.();
    this.#leaveSignals = undefined;
  }
}

/** Undefined if `unitOfWork` is a user's own object. */
export function runningPartsOf({ unitOfWork }: { readonly unitOfWork: object }): RunningParts | undefined {
  return (unitOfWork as { readonly [key]?: RunningParts })[key];
}
