import type { AttemptCounts, AttemptNumbers, Buckets, Quantiles } from '../contracts/statistics-queries.ts';

export function noCounts(): AttemptCounts {
  return { started: 0, succeeded: 0, failed: 0, retried: 0, wait: {}, run: {} };
}

export function countDuration(buckets: Buckets, ms: number): void {
  const bucket = ms < 1 ? 0 : 1 + Math.floor(2 * Math.log2(ms));
  buckets[bucket] = (buckets[bucket] ?? 0) + 1;
}

export function addCounts(sum: AttemptCounts, counts: AttemptCounts): void {
  sum.started += counts.started;
  sum.succeeded += counts.succeeded;
  sum.failed += counts.failed;
  sum.retried += counts.retried;
  addBuckets(sum.wait, counts.wait);
  addBuckets(sum.run, counts.run);
}

/**
 * Allocates no arrays, because one `admin.statistics()` call over a few hours and executors runs it about 10,000 times.
 */
function addBuckets(sum: Buckets, buckets: Buckets): void {
  for (const bucket in buckets) {
    sum[bucket] = (sum[bucket] ?? 0) + buckets[bucket]!;
  }
}

export function numbersOf({ started, succeeded, failed, retried, wait, run }: AttemptCounts): AttemptNumbers {
  return { started, succeeded, failed, retried, waitMs: quantilesOf(wait), runMs: quantilesOf(run) };
}

function quantilesOf(buckets: Buckets): Quantiles {
  // Integer keys are enumerated in ascending order.
  const counts = Object.entries(buckets);
  const total = counts.reduce((sum, [, count]) => sum + count, 0);
  const quantile = (share: number) => {
    let left = Math.ceil(total * share);
    const [bucket] = counts.find(([, count]) => (left -= count) <= 0) ?? [];
    return bucket === undefined ? null : middleOf(Number(bucket));
  };

  return Object.freeze({ p50: quantile(0.5), p95: quantile(0.95), p99: quantile(0.99) });
}

/** Returns the geometric midpoint of a bucket, which is off by a factor of at most 2^¼. */
function middleOf(bucket: number): number {
  return bucket === 0 ? 0 : Number((2 ** ((bucket - 0.5) / 2)).toPrecision(3));
}
