import { context, type Meter } from '@opentelemetry/api';
import type { Backlog, HeldKey, MeasuredJobs } from '../index.ts';
import { attributes, metricNames } from './conventions.ts';
import { observeHeldMessages, type HeldMessages } from './held-messages.ts';
import { untraced } from './propagation.ts';

/** One database's due jobs per queue, and how many seconds the oldest due job and outbox message have waited. */
export interface Load {
  readonly backlog: ReadonlyMap<string, { readonly due: number; readonly lagS: number }>;
  readonly messageLagS: number;
  /** Includes keys that have been freed, with zeros. */
  readonly heldKeys: readonly HeldKey[];
}

/** A source of gauge values: a `Jobs` that has executors (workers), message consumers or an outbox relay. */
export interface GaugeSource {
  readonly isActive: boolean;
  /** The number of running handlers. */
  readonly running: number;
  /** The sum of the concurrency limits of its executors. */
  readonly limit: number;
  /** Null if the query failed or timed out. Once `isActive` is false, it reports zeros. */
  load(): Promise<Load | null>;
  /** A value for each problem code: 1 while `jobs.health()` reports that problem, and 0 after it has ended. */
  problems(): Promise<ReadonlyMap<string, number>>;
  heldMessages(): Promise<HeldMessages>;
}

/** All sources in this process. They are aggregated, because they share the gauges and would overwrite each other. */
const sources = new Set<GaugeSource>();

/** Registers a source. It is observed at every collection until it stops. */
export function addGaugeSource(source: GaugeSource): void {
  sources.add(source);
}

/** Creates the gauges. The sources are read only when the SDK collects metrics, so there is no timer. */
export function observeGauges(meter: Meter): void {
  observeHeldMessages(meter, () => [...sources].filter(source => source.isActive).map(source => source.heldMessages()));

  const gauge = (name: string, unit: string, description: string) => {
    return meter.createObservableGauge(name, { unit, description });
  };
  const running = gauge(metricNames.running, '{job}', 'Number of handlers running in this process.');
  const limit = gauge(metricNames.limit, '{job}', 'Concurrency limit of all executors in this process.');
  const backlog = gauge(metricNames.backlog, '{job}', 'Number of due jobs. Every process reports the same value.');
  const lag = gauge(metricNames.lag, 's', 'Wait time of the oldest due job. Every process reports the same value.');
  const relayLag = gauge(metricNames.relayLag, 's', 'Wait time of the oldest due outbox message.');
  const heldWaiting = gauge(metricNames.heldWaiting, '{job}', 'Number of jobs that wait behind a held key.');
  const heldSince = gauge(metricNames.heldSince, 's', 'Unix time since which a key is held, then 0.');
  const problems = gauge(metricNames.problems, '{problem}', '1 while the health check reports this problem, then 0.');

  meter.addBatchObservableCallback(
    async result => {
      const observed = [...sources];
      if (observed.length === 0) {
        return;
      }
      const active = observed.filter(source => source.isActive);
      // Observe a stopped source one last time, to reset its values: SDKs keep reporting the last value.
      observed.filter(source => !source.isActive).forEach(source => sources.delete(source));
      result.observe(running, sumOf(observed.map(source => source.running)));
      result.observe(limit, sumOf(observed.map(source => source.limit)));

      const [read, reports] = await Promise.all([
        Promise.all(observed.map(source => source.load())),
        Promise.all(observed.map(source => source.problems())),
      ]);
      // An overlapping collection may have reset and removed a source, whose older values this one is about to report.
      active.forEach(addGaugeSource);

      for (const code of new Set(reports.flatMap(report => [...report.keys()]))) {
        const value = Math.max(...reports.map(report => report.get(code) ?? 0));
        result.observe(problems, value, { [attributes.problem]: code });
      }

      const loads = read.filter(load => load !== null);
      for (const queue of new Set(loads.flatMap(load => [...load.backlog.keys()]))) {
        const found = loads.flatMap(load => load.backlog.get(queue) ?? []);
        result.observe(backlog, sumOf(found.map(({ due }) => due)), { [attributes.queue]: queue });
        result.observe(lag, Math.max(...found.map(({ lagS }) => lagS)), { [attributes.queue]: queue });
      }
      for (const { key, scope, id, waiting, since } of loads.flatMap(load => load.heldKeys)) {
        const holder = { [attributes.key]: key, [attributes.scope]: scope, [attributes.messageId]: id };
        result.observe(heldWaiting, waiting.count, holder);
        result.observe(heldSince, since.getTime() / 1000, holder);
      }
      if (loads.length > 0) {
        result.observe(relayLag, Math.max(...loads.map(({ messageLagS }) => messageLagS)));
      }
    },
    [running, limit, backlog, lag, relayLag, heldWaiting, heldSince, problems],
  );
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}

/** The minimum interval between database queries, however often metrics are collected. */
const minReadIntervalMs = 30_000;
/** The maximum time that a collection waits for a busy database. */
const timeoutMs = 5000;
/** Bounds the memory for empty queues and freed keys, because an application may generate queue names. */
const maxEmptyQueues = 1000;

interface Measurement {
  readonly queues: readonly Backlog[];
  readonly messageLagMs: number;
  readonly heldKeys: readonly HeldKey[];
}

/** Reads the queue backlog and outbox lag of a `Jobs`, for the gauges. */
export class LoadReader {
  readonly #jobs: MeasuredJobs;
  #readAt = -Infinity;
  #latest: Promise<Measurement | null> = Promise.resolve(null);
  #previous: Promise<Measurement | null> = Promise.resolve(null);
  /** The queues that have been reported. The one that has been empty for the longest time comes first. */
  #knownQueues: readonly string[] = [];
  #knownKeys: readonly HeldKey[] = [];

  constructor(jobs: MeasuredJobs) {
    this.#jobs = jobs;
  }

  /**
   * Returns null if the query fails. Reporting an unavailable database is left to `jobs.health()`. After a timeout, it
   * uses the previous query if that has finished, so that the gauges still change while every query is slow.
   */
  async read(): Promise<Load | null> {
    const now = performance.now();
    if (now - this.#readAt >= minReadIntervalMs) {
      this.#readAt = now;
      this.#previous = this.#latest;
      this.#latest = context.with(untraced, () => this.#query().catch(() => null));
    }

    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise<Measurement | null>(resolve => {
      timer = setTimeout(() => resolve(Promise.race([this.#previous, Promise.resolve(null)])), timeoutMs).unref();
    });
    const measurement = await Promise.race([this.#latest, timeout]).finally(() => clearTimeout(timer));

    return measurement && this.#loadOf(measurement);
  }

  /**
   * Returns a zero load once the executors (workers), consumers and outbox relay of the `Jobs` have all stopped,
   * because the SDK would otherwise report the last values forever.
   */
  reset(): Load {
    this.#readAt = -Infinity;
    this.#latest = Promise.resolve(null);

    return this.#loadOf({ queues: [], messageLagMs: 0, heldKeys: [] });
  }

  async #query(): Promise<Measurement> {
    return {
      queues: await this.#jobs.backlog(),
      messageLagMs: await this.#jobs.messageLagMs(),
      heldKeys: await this.#jobs.heldKeys(),
    };
  }

  /**
   * Adds zeros for the known queues that are empty, because the SDK repeats a series' last value. One zero isn't
   * enough: the SDK discards a collection that exceeds its own timeout.
   */
  #loadOf({ queues, messageLagMs, heldKeys }: Measurement): Load {
    const waiting = new Set(queues.map(({ queue }) => queue));
    const empty = this.#knownQueues.filter(queue => !waiting.has(queue));
    this.#knownQueues = [...empty.slice(-maxEmptyQueues), ...waiting];

    const backlog = new Map(empty.map(queue => [queue, { due: 0, lagS: 0 }]));
    queues.forEach(({ queue, due, lag }) => backlog.set(queue, { due, lagS: lag / 1e6 }));

    const freed = this.#knownKeys
      .filter(
        known => !heldKeys.some(({ key, scope, id }) => key === known.key && scope === known.scope && id === known.id),
      )
      .map(known => ({ ...known, waiting: { count: 0, isMore: false }, since: new Date(0) }));
    this.#knownKeys = [...freed.slice(-maxEmptyQueues), ...heldKeys];

    return { backlog, messageLagS: messageLagMs / 1000, heldKeys: this.#knownKeys };
  }
}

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
      this.#codes = context.with(untraced, () => this.#jobs.problems().catch(() => []));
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
