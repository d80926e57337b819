import { context } from '@opentelemetry/api';
import type { MeasuredJobs } from '../index.ts';
import type { Load } from './gauges.ts';
import { untraced } from './trace-context.ts';

/** However often metrics are collected, the database is asked no more often. */
export const readEveryMs = 30_000;
/** A collection doesn't wait longer for a database that is busy. */
const patienceMs = 5000;

/** Reads what waits in the queues of a `Jobs`, for gauges. */
export class LoadReader {
  readonly #jobs: MeasuredJobs;
  #readAt = -Infinity;
  #load: Promise<Load | null> = Promise.resolve(null);
  #hadJobs: readonly string[] = [];

  constructor(jobs: MeasuredJobs) {
    this.#jobs = jobs;
  }

  /** Null: the database doesn't answer, which `health()` tells. */
  async read(): Promise<Load | null> {
    const now = performance.now();
    if (now - this.#readAt >= readEveryMs) {
      this.#readAt = now;
      this.#load = context.with(untraced, () => this.#readAnew().catch(() => null));
    }

    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<null>(resolve => {
      timer = setTimeout(() => resolve(null), patienceMs).unref();
    });
    return Promise.race([this.#load, late]).finally(() => clearTimeout(timer));
  }

  /** For when this process no longer looks after the queues: it must not report for ever what it has read last. */
  forget(): Load {
    this.#readAt = -Infinity;

    return this.#loadOf([], 0);
  }

  async #readAnew(): Promise<Load> {
    return this.#loadOf(await this.#jobs.backlog(), await this.#jobs.messageLagMs());
  }

  /** A queue that is empty now says so once, or its last value would stand for it. */
  #loadOf(queues: Awaited<ReturnType<MeasuredJobs['backlog']>>, messageLagMs: number): Load {
    const backlog = new Map(this.#hadJobs.map(queue => [queue, { due: 0, lagS: 0 }]));
    queues.forEach(({ queue, due, lag }) => backlog.set(queue, { due, lagS: lag / 1e6 }));
    this.#hadJobs = queues.map(({ queue }) => queue);

    return { backlog, messageLagS: messageLagMs / 1000 };
  }
}
