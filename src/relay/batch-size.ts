/**
 * The factor by which the batch size falls after a `transport.publish()` call was too slow. The messages of a call that
 * timed out may have been delivered, and are resent as duplicates. To keep such calls rare, the size falls in few,
 * large steps.
 */
export const timeoutDivisor = 8;

/**
 * The number of messages per `transport.publish()` call. It adapts to the transport, so that a call takes about half of
 * the outbox relay's `timeout` at most.
 */
export class BatchSize {
  readonly #max: number;
  readonly #targetMs: number;
  #current: number;

  constructor(max: number, timeoutMs: number) {
    this.#max = max;
    this.#targetMs = timeoutMs / 2;
    this.#current = max;
  }

  get current(): number {
    return this.#current;
  }

  /** Shrinks the batch after a call of this size was too slow although the transport works. */
  tooSlow(size: number): void {
    this.#current = Math.min(this.#current, Math.ceil(size / timeoutDivisor));
  }

  succeeded(size: number, elapsedMs: number): void {
    if (size >= this.#current && elapsedMs < this.#targetMs) {
      const growth = Math.min(2, this.#targetMs / elapsedMs);
      this.#current = Math.min(Math.ceil(this.#current * growth), this.#max);
    }
  }

  reset(): void {
    this.#current = this.#max;
  }
}
