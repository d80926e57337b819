import { context } from '@opentelemetry/api';
import type { MeasuredJobs } from '../index.ts';
import { minReadIntervalMs } from './load-reader.ts';
import { untraced } from './trace-context.ts';

/**
 * Reads the codes of the problems that `jobs.health()` reports, for a gauge: 1 for a current problem, 0 for one that
 * has ended.
 */
export class ProblemReader {
  readonly #jobs: MeasuredJobs;
  /** SDKs keep reporting the last value of a series, so a code that was seen must return to 0. */
  readonly #seen = new Set<string>();
  #readAt = -Infinity;
  #codes: Promise<readonly string[]> = Promise.resolve([]);

  constructor(jobs: MeasuredJobs) {
    this.#jobs = jobs;
  }

  /** Calls `health()` at most every 30 s (`minReadIntervalMs`). Needs no timeout, because `health()` has one of 5 s. */
  async read(): Promise<ReadonlyMap<string, number>> {
    const now = performance.now();
    if (now - this.#readAt >= minReadIntervalMs) {
      this.#readAt = now;
      this.#codes = context.with(untraced, async () => (await this.#jobs.problems?.().catch(() => [])) ?? []);
    }

    return this.#valuesOf(await this.#codes);
  }

  /** Makes the next `read()` call `health()` again, instead of returning the cached codes. */
  expire(): void {
    this.#readAt = -Infinity;
  }

  reset(): ReadonlyMap<string, number> {
    this.expire();
    return this.#valuesOf([]);
  }

  #valuesOf(codes: readonly string[]): ReadonlyMap<string, number> {
    codes.forEach(code => this.#seen.add(code));
    return new Map([...this.#seen].map(code => [code, codes.includes(code) ? 1 : 0]));
  }
}
