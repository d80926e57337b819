import { context, type Meter } from '@opentelemetry/api';
import type { HeldMessageKey, MeasuredJobs } from '../index.ts';
import { attributes, metricNames } from './conventions.ts';
import { untraced } from './propagation.ts';

/** Null if the query has failed, so that an outage doesn't look like freed keys. */
export type HeldMessages = readonly HeldMessageKey[] | null;

/** Returns a function that queries at most every 30 s, and waits at most 5 s for a busy database. */
export function heldMessageReader(jobs: MeasuredJobs): () => Promise<HeldMessages> {
  let readAt = -Infinity;
  let latest: Promise<HeldMessages>;

  return () => {
    if (performance.now() - readAt >= 30_000) {
      readAt = performance.now();
      latest = context.with(untraced, () => jobs.heldMessageKeys().catch(() => null));
    }

    const { promise: timeout, resolve } = Promise.withResolvers<null>();
    const timer = setTimeout(resolve, 5000, null).unref();
    return Promise.race([latest, timeout]).finally(() => clearTimeout(timer));
  };
}

/**
 * Creates the gauges for the held keys of received messages. Their only attribute is the consumer, because keys may be
 * personal data.
 */
export function observeHeldMessages(meter: Meter, read: () => Array<Promise<HeldMessages>>): void {
  const gauge = (name: string, unit: string, description: string) => {
    return meter.createObservableGauge(name, { unit, description });
  };
  const keys = gauge(metricNames.heldMessageKeys, '{key}', 'Number of held keys of a consumer.');
  const waiting = gauge(metricNames.heldMessagesWaiting, '{message}', 'Number of messages that wait behind them.');
  const since = gauge(metricNames.heldMessagesSince, 's', 'Unix time since which the oldest is held, then 0.');
  // SDKs keep reporting the last value of a series, so a consumer that was seen must return to 0.
  const seen = new Set<string>();

  meter.addBatchObservableCallback(
    async result => {
      const results = await Promise.all(read());
      if (results.length > 0 && results.every(each => each === null)) return;

      const held = results.flatMap(each => each ?? []);
      held.forEach(({ consumer }) => seen.add(consumer));
      for (const consumer of seen) {
        const own = held.filter(each => each.consumer === consumer);
        const labels = { [attributes.destination]: consumer };
        result.observe(keys, own.length, labels);
        result.observe(waiting, own.reduce((sum, each) => sum + each.waiting.count, 0), labels); // prettier-ignore
        result.observe(since, own.length && Math.min(...own.map(each => each.since.getTime())) / 1000, labels);
      }
    },
    [keys, waiting, since],
  );
}
