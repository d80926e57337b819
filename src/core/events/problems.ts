import type { ExecutorProblem } from '../contracts/executor-problem.ts';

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
