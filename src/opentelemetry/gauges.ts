import { context, type Meter } from '@opentelemetry/api';
import type { HeldKey, MeasuredJobs } from '../index.ts';
import { attributes, metricNames } from './conventions.ts';
import { observeHeldMessages, type HeldMessages } from './held-messages.ts';
import { untraced } from './propagation.ts';

/** The value of a gauge that can't be read. Reporting nothing would make the SDK repeat its last value. */
const unknown = -1;

interface QueueLoad {
  readonly due: number;
  readonly lagS: number;
  /** 1 or 0. */
  readonly paused: number;
  /** How many handlers the queue can keep busy. It includes running jobs, so that an autoscaler keeps busy workers. */
  readonly demand: number;
}

const emptyQueue: QueueLoad = { due: 0, lagS: 0, paused: 0, demand: 0 };
const unknownQueue: QueueLoad = { due: unknown, lagS: unknown, paused: unknown, demand: unknown };

/** One database's queues and held keys, and how many seconds its oldest due outbox message has waited. */
export interface Load {
  /** False if the values don't come from the database. */
  readonly isRead: boolean;
  readonly queues: ReadonlyMap<string, QueueLoad>;
  readonly messageLagS: number;
  /** Null if the query has failed. */
  readonly heldKeys: readonly HeldKey[] | null;
}

/** A source of gauge values: a `Jobs` that has executors (workers), consumers, an outbox relay or `alwaysReport`. */
export interface GaugeSource {
  readonly isActive: boolean;
  /** The number of running handlers. */
  readonly running: number;
  /** The sum of the concurrency limits of its executors. */
  readonly limit: number;
  /** Whether each consumer is started. Stopped ones stay, because SDKs keep reporting the last value of a series. */
  readonly consumers: ReadonlyMap<string, boolean>;
  /** Once `isActive` is false, it reports empty queues. */
  load(): Promise<Load>;
  /** A value for each problem code: 1 while `jobs.health()` reports that problem, and 0 after it has ended. */
  problems(): Promise<ReadonlyMap<string, number>>;
  /** A value for each schedule's id: 1 while an executor of any process declares it, and then 0. */
  schedules(): Promise<ReadonlyMap<string, number>>;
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
  const paused = gauge(metricNames.paused, '{queue}', '1 while a queue with due or running jobs is paused.');
  const demand = gauge(metricNames.demand, '{job}', 'Number of handlers that the queue can keep busy.');
  const up = gauge(metricNames.up, '{process}', '1 while this process reads its gauges from the database, else 0.');
  const consumerUp = gauge(metricNames.consumerUp, '{process}', '1 while this process runs the consumer, then 0.');
  const declared = gauge(metricNames.scheduleDeclared, '{schedule}', '1 while any executor declares it, then 0.');
  const relayLag = gauge(metricNames.relayLag, 's', 'Wait time of the oldest due outbox message.');
  const heldWaiting = gauge(metricNames.heldWaiting, '{job}', 'Number of jobs that wait behind held keys.');
  const heldSince = gauge(metricNames.heldSince, 's', 'Unix time since which the oldest key is held, else 0.');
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
      for (const name of new Set(observed.flatMap(source => [...source.consumers.keys()]))) {
        const isUp = observed.some(source => source.consumers.get(name));
        result.observe(consumerUp, Number(isUp), { [attributes.destination]: name });
      }

      const [loads, reports, schedules] = await Promise.all([
        Promise.all(observed.map(source => source.load())),
        Promise.all(observed.map(source => source.problems())),
        Promise.all(observed.map(source => source.schedules())),
      ]);
      // An overlapping collection may have reset and removed a source, whose older values this one is about to report.
      active.forEach(addGaugeSource);

      for (const [flag, attribute, maps] of [
        [problems, attributes.problem, reports],
        [declared, attributes.schedule, schedules],
      ] as const) {
        for (const name of new Set(maps.flatMap(map => [...map.keys()]))) {
          result.observe(flag, Math.max(...maps.map(map => map.get(name) ?? 0)), { [attribute]: name });
        }
      }

      for (const queue of new Set(loads.flatMap(load => [...load.queues.keys()]))) {
        const found = loads.flatMap(load => load.queues.get(queue) ?? []);
        const labels = { [attributes.queue]: queue };
        result.observe(backlog, sumOf(found.map(each => each.due)), labels);
        result.observe(demand, sumOf(found.map(each => each.demand)), labels);
        result.observe(lag, Math.max(...found.map(each => each.lagS)), labels);
        result.observe(paused, Math.max(...found.map(each => each.paused)), labels);
      }
      // These gauges have no attributes, because keys, scopes and ids may be personal data.
      if (loads.every(load => load.heldKeys !== null)) {
        // Two `Jobs` on one database report the same keys.
        const all = loads.flatMap(load => load.heldKeys!);
        const held = [...new Map(all.map(each => [JSON.stringify([each.key, each.scope, each.id]), each])).values()];
        result.observe(heldWaiting, sumOf([0, ...held.map(each => each.waiting.count)]));
        result.observe(heldSince, held.length && Math.min(...held.map(each => each.since.getTime())) / 1000);
      }
      result.observe(relayLag, Math.max(...loads.map(load => load.messageLagS)));
      const areRead = loads.filter((_, index) => active.includes(observed[index]!)).map(load => load.isRead);
      result.observe(up, areRead.length > 0 && !areRead.includes(false) ? 1 : 0);
    },
    [
      running,
      limit,
      backlog,
      lag,
      paused,
      demand,
      up,
      consumerUp,
      relayLag,
      heldWaiting,
      heldSince,
      problems,
      declared,
    ],
  );
}

/** The sum of the known values, or `unknown` if there is none. */
function sumOf(numbers: readonly number[]): number {
  const known = numbers.filter(number => number !== unknown);
  return known.length === 0 ? unknown : known.reduce((sum, number) => sum + number, 0);
}

/** The minimum interval between database queries, however often metrics are collected. */
const minReadIntervalMs = 30_000;
/** The maximum time that a collection waits for a busy database. */
const timeoutMs = 5000;
/** Bounds the memory for empty queues, because an application may generate queue names. */
const maxEmptyQueues = 1000;

/** Reads the queue backlog and outbox lag of a `Jobs`, for the gauges. */
export class LoadReader {
  readonly #jobs: MeasuredJobs;
  #readAt = -Infinity;
  #latest: Promise<Load | null> = Promise.resolve(null);
  #previous: Promise<Load | null> = Promise.resolve(null);
  /** The queues that have been reported. The one that has been empty for the longest time comes first. */
  #knownQueues: readonly string[] = [];

  constructor(jobs: MeasuredJobs) {
    this.#jobs = jobs;
  }

  /**
   * After a timeout, it uses the previous query if that has finished, so that the gauges still change while every query
   * is slow. Without a result, held keys keep their values, so that an outage doesn't look like freed keys.
   */
  async read(): Promise<Load> {
    const now = performance.now();
    if (now - this.#readAt >= minReadIntervalMs) {
      this.#readAt = now;
      this.#previous = this.#latest;
      this.#latest = context.with(untraced, () => this.#query().catch(() => null));
    }

    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise<Load | null>(resolve => {
      timer = setTimeout(() => resolve(Promise.race([this.#previous, Promise.resolve(null)])), timeoutMs).unref();
    });
    const load = await Promise.race([this.#latest, timeout]).finally(() => clearTimeout(timer));

    if (load !== null) return this.#withKnown(load, emptyQueue);

    const queues = new Map(this.#knownQueues.map(queue => [queue, unknownQueue]));
    return { isRead: false, queues, messageLagS: unknown, heldKeys: null };
  }

  /**
   * Returns a zero load once the executors (workers), consumers and outbox relay of the `Jobs` have all stopped,
   * because the SDK would otherwise report the last values forever. The demand is unknown: a zero would scale down.
   */
  reset(): Load {
    this.#readAt = -Infinity;
    this.#latest = Promise.resolve(null);

    const load = { isRead: false, queues: new Map(), messageLagS: 0, heldKeys: [] };
    return this.#withKnown(load, { ...emptyQueue, demand: unknown });
  }

  async #query(): Promise<Load> {
    const backlog = new Map((await this.#jobs.backlog()).map(each => [each.queue, each]));
    const running = Map.groupBy(await this.#jobs.running(), each => each.queue);
    const settings = new Map((await this.#jobs.queueSettings()).map(each => [each.name, each]));

    const queues = new Map<string, QueueLoad>();
    for (const queue of new Set([...backlog.keys(), ...running.keys()])) {
      const { due = 0, lag = 0 } = backlog.get(queue) ?? {};
      const { isPaused = false, maxRunning } = settings.get(queue) ?? {};
      const wanted = (running.get(queue) ?? []).reduce((sum, { count }) => sum + count, isPaused ? 0 : due);
      const demand = Math.min(wanted, maxRunning ?? Infinity);
      queues.set(queue, { due, lagS: lag / 1e6, paused: Number(isPaused), demand });
    }

    const messageLagS = (await this.#jobs.messageLagMs()) / 1000;
    return { isRead: true, queues, messageLagS, heldKeys: await this.#jobs.heldKeys() };
  }

  /**
   * Adds zeros for the known queues that are empty, because the SDK repeats a series' last value. One zero isn't
   * enough: the SDK discards a collection that exceeds its own timeout.
   */
  #withKnown(load: Load, ofEmptyQueue: QueueLoad): Load {
    const empty = this.#knownQueues.filter(queue => !load.queues.has(queue));
    this.#knownQueues = [...empty.slice(-maxEmptyQueues), ...load.queues.keys()];
    const queues = new Map([...empty.map(queue => [queue, ofEmptyQueue] as const), ...load.queues]);

    return { ...load, queues };
  }
}

/** Reads a gauge that is 1 for each name that a query returns, such as the code of a problem. */
export class FlagReader {
  readonly #query: () => Promise<readonly string[]>;
  /** SDKs keep reporting the last value of a series, so a name that was seen must return to 0. */
  readonly #seen = new Set<string>();
  #readAt = -Infinity;
  #names: Promise<readonly string[]> = Promise.resolve([]);

  constructor(query: () => Promise<readonly string[]>) {
    this.#query = query;
  }

  /** Queries at most every 30 s (`minReadIntervalMs`). Needs no timeout, because each query has one of 5 s. */
  async read(): Promise<ReadonlyMap<string, number>> {
    const now = performance.now();
    if (now - this.#readAt >= minReadIntervalMs) {
      this.#readAt = now;
      this.#names = context.with(untraced, () => this.#query().catch(() => []));
    }

    return this.#valuesOf(await this.#names);
  }

  /** Makes the next `read()` query again, instead of returning the cached names. */
  expire(): void {
    this.#readAt = -Infinity;
  }

  reset(): ReadonlyMap<string, number> {
    this.expire();
    return this.#valuesOf([]);
  }

  #valuesOf(names: readonly string[]): ReadonlyMap<string, number> {
    names.forEach(name => this.#seen.add(name));
    return new Map([...this.#seen].map(name => [name, names.includes(name) ? 1 : 0]));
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
