/** Tracks the concurrency limits of the executors (workers) of one `Jobs`. */
export class ExecutorLimits {
  readonly #byExecutor = new Map<string, number>();
  /**
   * The old ids of executors that lost their lease and registered again. No event announces their new id, so
   * `stopped()` removes the earliest of these when it gets an unknown id.
   */
  readonly #renamed: string[] = [];

  get count(): number {
    return this.#byExecutor.size;
  }

  get sum(): number {
    return [...this.#byExecutor.values()].reduce((sum, limit) => sum + limit, 0);
  }

  started(executorId: string, limit: number): void {
    this.#byExecutor.set(executorId, limit);
  }

  lostLease(executorId: string): void {
    if (this.#byExecutor.has(executorId)) {
      this.#renamed.push(executorId);
    }
  }

  stopped(executorId: string): void {
    this.#byExecutor.delete(this.#byExecutor.has(executorId) ? executorId : (this.#renamed.shift() ?? ''));
  }
}
