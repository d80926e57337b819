import { msBetween, uptime, type Micros } from '../basics/clock.ts';
import type { ExecutorProblem } from '../contracts/job-queries.ts';
import type { EventStream } from './event-stream.ts';
import type { ExecutorLoop } from './events.ts';

/** The current problems of a started executor, message consumer or outbox relay, one for each code. */
export class Problems {
  readonly #messages = new Map<string, string>();
  readonly #onChange: () => void;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  get current(): ExecutorProblem[] {
    return [...this.#messages].map(([code, message]) => ({ code, message }));
  }

  /**
   * Sets the problem with this code. `message` must contain no timings, because each change causes a database write,
   * and no job data, because `jobs.health()` shows it.
   */
  report(code: string, message: string): void {
    if (this.#messages.get(code) !== message) {
      this.#messages.set(code, message);
      this.#onChange();
    }
  }

  clear(code: string): void {
    if (this.#messages.delete(code)) {
      this.#onChange();
    }
  }
}

/** The class and code of an error, without its message: a driver's message can quote the values of a statement. */
export function errorKind(error: unknown): string {
  const { name, code } = Object(error) as { readonly name?: unknown; readonly code?: unknown };
  const words = [name, code].filter(word => typeof word === 'string' && /^\w{1,64}$/.test(word));

  return words.join(' ') || 'unknown error';
}

/** A loop that recovers sooner, such as after one broken connection, is not reported as a problem. */
const persistentAfterMs = 1000;

/**
 * Emits one event when a background loop starts to fail and one when it recovers. A persistent failure is also reported
 * as a problem, which `jobs.health()` shows.
 */
export class LoopHealth {
  readonly #loop: ExecutorLoop;
  readonly #events: Pick<EventStream, 'emit'>;
  readonly #problems: Pick<Problems, 'report' | 'clear'> | undefined;
  #failingSince: Micros | null = null;

  constructor(loop: ExecutorLoop, events: Pick<EventStream, 'emit'>, problems?: Pick<Problems, 'report' | 'clear'>) {
    this.#loop = loop;
    this.#events = events;
    this.#problems = problems;
  }

  get isFailing(): boolean {
    return this.#failingSince !== null;
  }

  failed(error: unknown): void {
    if (this.#failingSince === null) {
      this.#failingSince = uptime.now();
      this.#events.emit({ event: 'loop_failed', loop: this.#loop, error });
    } else if (msBetween(this.#failingSince, uptime.now()) >= persistentAfterMs) {
      const message = `The ${this.#loop} loop keeps failing (${errorKind(error)}). See the executor's log.`;
      this.#problems?.report(`${this.#loop}_failed`, message);
    }
  }

  worked(): void {
    if (this.#failingSince !== null) {
      this.#failingSince = null;
      this.#problems?.clear(`${this.#loop}_failed`);
      this.#events.emit({ event: 'loop_recovered', loop: this.#loop });
    }
  }
}

/**
 * Reports the problems of one message consumer or outbox relay (`jobs.relay()`), for `jobs.health()`. Their codes begin
 * with `consumer_` or `relay_`.
 */
export interface ProblemReporter extends Pick<Problems, 'report' | 'clear'> {
  /** Clears everything and ignores later reports, because a stopped consumer or relay has no problems. */
  close(): void;
}

/** The current problems of the consumers and relays of one `Jobs`, and the number of its executors that can't start. */
export class MessagingProblems {
  /** With the consumer's name, if the source is one. */
  readonly #sources = new Map<Problems, string | undefined>();
  readonly #listeners = new Set<() => void>();
  #unstartedExecutors = 0;

  get current(): ExecutorProblem[] {
    return [...this.#sources.keys()].flatMap(({ current }) => current);
  }

  /** Whether a consumer or relay is started. */
  get isActive(): boolean {
    return this.#sources.size > 0;
  }

  /** The names of the started consumers. */
  get consumers(): string[] {
    return [...this.#sources.values()].filter(name => name !== undefined);
  }

  /** They have no row in the database in which to store a problem. */
  get unstartedExecutors(): number {
    return this.#unstartedExecutors;
  }

  /** @returns a function to call once, when the executor has started or is no longer meant to */
  reportUnstartedExecutor(): () => void {
    this.#unstartedExecutors++;
    return () => void this.#unstartedExecutors--;
  }

  /** Each consumer and relay has its own reporter, so that it can't clear another one's problem. */
  reporter(consumer?: string): ProblemReporter {
    const problems = new Problems(() => this.#changed());
    this.#sources.set(problems, consumer);
    this.#changed();

    return {
      report: (code, message) => problems.report(code, message),
      clear: code => problems.clear(code),
      close: () => {
        if (this.#sources.delete(problems)) {
          this.#changed();
        }
      },
    };
  }

  /** Listens for changed problems, starts and stops. @returns a function that removes the listener */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Stores this registry on `jobs.unitOfWork`, where consumers find it with `messagingProblemsOf()`. */
  attachTo(unitOfWork: object): void {
    Object.defineProperty(unitOfWork, key, { value: this });
  }

  #changed(): void {
    this.#listeners.forEach(listener => listener());
  }
}

/** The watch for silent connections in the pools of an ORM. */
export interface DatabaseWatch extends Pick<MessagingProblems, 'current' | 'subscribe'> {
  /** Makes the watch hurry until an executor, relay or consumer has stopped. Settles like `stopped`. */
  whileStopping(stopped: Promise<void>): Promise<void>;
}

/** Whether a problem is a consumer's or relay's. These are stored in one list with an executor's own problems. */
export function isMessagingProblem({ code }: ExecutorProblem): boolean {
  return /^(consumer|relay)_/.test(code);
}

/**
 * A registered symbol, because a transport and `Jobs` may come from different builds (ESM, CommonJS) of the package.
 */
const key = Symbol.for('mikro-orm-jobs.messagingProblems');

/**
 * The registry of the `Jobs` that owns `unitOfWork`. If `unitOfWork` is a user's own object, it returns a new registry
 * that nothing reads.
 */
export function messagingProblemsOf({ unitOfWork }: { readonly unitOfWork: object }): MessagingProblems {
  return (unitOfWork as { readonly [key]?: MessagingProblems })[key] ?? new MessagingProblems();
}
