import { context } from '@opentelemetry/api';
import type { MeasuredJobs } from '../index.ts';
import type { Load } from './gauges.ts';
import { untraced } from './trace-context.ts';

/** The minimum interval between database queries, however often metrics are collected. */
export const minReadIntervalMs = 30_000;
/** The maximum time that a collection waits for a busy database. */
const timeoutMs = 5000;

/** Reads the queue backlog and outbox lag of a `Jobs`, for the gauges. */
export class LoadReader {
  readonly #jobs: MeasuredJobs;
  #readAt = -Infinity;
  #load: Promise<Load | null> = Promise.resolve(null);
  #previousQueues: readonly string[] = [];

  constructor(jobs: MeasuredJobs) {
    this.#jobs = jobs;
  }

  /** Returns null if the query fails or times out. Reporting an unavailable database is left to `jobs.health()`. */
  async read(): Promise<Load | null> {
    const now = performance.now();
    if (now - this.#readAt >= minReadIntervalMs) {
      this.#readAt = now;
      this.#load = context.with(untraced, () => this.#query().catch(() => null));
    }

    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise<null>(resolve => {
      timer = setTimeout(() => resolve(null), timeoutMs).unref();
    });
    return Promise.race([this.#load, timeout]).finally(() => clearTimeout(timer));
  }

  /**
   * Returns a zero load once the executors (workers), consumers and outbox relay of the `Jobs` have all stopped,
   * because the SDK would otherwise report the last values forever.
   */
  reset(): Load {
    this.#readAt = -Infinity;

    return this.#loadOf([], 0);
  }

  async #query(): Promise<Load> {
    return this.#loadOf(await this.#jobs.backlog(), await this.#jobs.messageLagMs());
  }

  /** A queue that has become empty reports zero once. Otherwise the SDK would keep reporting its last value. */
  #loadOf(queues: Awaited<ReturnType<MeasuredJobs['backlog']>>, messageLagMs: number): Load {
    const backlog = new Map(this.#previousQueues.map(queue => [queue, { due: 0, lagS: 0 }]));
    queues.forEach(({ queue, due, lag }) => backlog.set(queue, { due, lagS: lag / 1e6 }));
    this.#previousQueues = queues.map(({ queue }) => queue);

    return { backlog, messageLagS: messageLagMs / 1000 };
  }
}
