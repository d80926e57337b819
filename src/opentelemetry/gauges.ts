import type { Meter } from '@opentelemetry/api';
import { attributes, metricNames } from './conventions.ts';

/** What the queues of one database have, by queue. */
export interface Load {
  readonly backlog: ReadonlyMap<string, { readonly due: number; readonly lagS: number }>;
  readonly messageLagS: number;
}

/** A `Jobs` that has executors, consumers or a relay. */
export interface Gauged {
  readonly isAtWork: boolean;
  /** Handlers that run now. */
  readonly running: number;
  /** How many may run at once. */
  readonly limit: number;
  /** Null: it isn't known. Of one that isn't at work any more, nothing waits. */
  load(): Promise<Load | null>;
  /** By code: 1 while `health()` reports it, then 0. */
  problems(): Promise<ReadonlyMap<string, number>>;
}

/** All of this process: they share the metrics, whose values would replace each other. */
const gauged = new Set<Gauged>();

/** It is looked at with each collection, until it is no longer at work. */
export function addGauged(one: Gauged): void {
  gauged.add(one);
}

/** Reads only when metrics are collected, so there is no timer. */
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
      const known = [...gauged];
      if (known.length === 0) {
        return;
      }
      // Those that have stopped say so once: SDKs go on reporting the last value.
      known.filter(one => !one.isAtWork).forEach(one => gauged.delete(one));
      result.observe(running, sumOf(known.map(one => one.running)));
      result.observe(limit, sumOf(known.map(one => one.limit)));

      const [read, reports] = await Promise.all([
        Promise.all(known.map(one => one.load())),
        Promise.all(known.map(one => one.problems())),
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
