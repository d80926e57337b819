import type { Meter } from '@opentelemetry/api';
import { attributes, metricNames } from './conventions.ts';

/** One database's due jobs per queue, and how many seconds the oldest due job and outbox message have waited. */
export interface Load {
  readonly backlog: ReadonlyMap<string, { readonly due: number; readonly lagS: number }>;
  readonly messageLagS: number;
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
}

/** All sources in this process. They are aggregated, because they share the gauges and would overwrite each other. */
const sources = new Set<GaugeSource>();

/** Registers a source. It is observed at every collection until it stops. */
export function addGaugeSource(source: GaugeSource): void {
  sources.add(source);
}

/** Creates the gauges. The sources are read only when the SDK collects metrics, so there is no timer. */
export function observeGauges(meter: Meter): void {
  const gauge = (name: string, unit: string, description: string) => {
    return meter.createObservableGauge(name, { unit, description });
  };
  const running = gauge(metricNames.running, '{job}', 'Number of handlers running in this process.');
  const limit = gauge(metricNames.limit, '{job}', 'Concurrency limit of all executors in this process.');
  const backlog = gauge(metricNames.backlog, '{job}', 'Number of due jobs. Every process reports the same value.');
  const lag = gauge(metricNames.lag, 's', 'Wait time of the oldest due job. Every process reports the same value.');
  const relayLag = gauge(metricNames.relayLag, 's', 'Wait time of the oldest due outbox message.');
  const problems = gauge(metricNames.problems, '{problem}', '1 while the health check reports this problem, then 0.');

  meter.addBatchObservableCallback(
    async result => {
      const observed = [...sources];
      if (observed.length === 0) {
        return;
      }
      // Observe a stopped source one last time, to reset its values: SDKs keep reporting the last value.
      observed.filter(source => !source.isActive).forEach(source => sources.delete(source));
      result.observe(running, sumOf(observed.map(source => source.running)));
      result.observe(limit, sumOf(observed.map(source => source.limit)));

      const [read, reports] = await Promise.all([
        Promise.all(observed.map(source => source.load())),
        Promise.all(observed.map(source => source.problems())),
      ]);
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
      if (loads.length > 0) {
        result.observe(relayLag, Math.max(...loads.map(({ messageLagS }) => messageLagS)));
      }
    },
    [running, limit, backlog, lag, relayLag, problems],
  );
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
