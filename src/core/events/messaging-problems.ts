import type { ExecutorProblem } from '../contracts/executor-problem.ts';
import { Problems } from './problems.ts';

/**
 * Reports the problems of one message consumer or outbox relay (`jobs.relay()`), for `jobs.health()`. Their codes begin
 * with `consumer_` or `relay_`.
 */
export interface ProblemReporter extends Pick<Problems, 'report' | 'clear'> {
  /** Clears everything and ignores later reports, because a stopped consumer or relay has no problems. */
  close(): void;
}

/** The current problems of the consumers and relays of one `Jobs`. */
export class MessagingProblems {
  readonly #sources = new Set<Problems>();
  readonly #listeners = new Set<() => void>();

  get current(): ExecutorProblem[] {
    return [...this.#sources].flatMap(({ current }) => current);
  }

  /** Whether a consumer or relay is started. */
  get isActive(): boolean {
    return this.#sources.size > 0;
  }

  /** Each consumer and relay has its own reporter, so that it can't clear another one's problem. */
  reporter(): ProblemReporter {
    const problems = new Problems(() => this.#changed());
    this.#sources.add(problems);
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
