/** Exponential backoff: the delay doubles with each failure, up to a limit, and is reset after a success. */
export class Backoff {
  readonly #firstMs: number;
  readonly #longestMs: number;
  #failures = 0;

  constructor(firstMs: number, longestMs: number) {
    this.#firstMs = firstMs;
    this.#longestMs = longestMs;
  }

  /** The number of failures since the last success. */
  get failures(): number {
    return this.#failures;
  }

  get hasFailed(): boolean {
    return this.#failures > 0;
  }

  next(): number {
    return Math.min(this.#firstMs * 2 ** this.#failures++, this.#longestMs);
  }

  reset(): void {
    this.#failures = 0;
  }
}
