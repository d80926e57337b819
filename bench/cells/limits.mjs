import { setTimeout as sleep } from 'node:timers/promises';
import { addAnalyzed, drainBacklog, rateAndCpu } from './steps.mjs';
import { ours, variant } from './variants.mjs';

const twoPerKey = { concurrency: 2 };
const rate = { max: 20, per: 500 };
const keyed = [
  variant('ours', 'default', { note: 'two per key', limit: twoPerKey }),
  variant('pg-boss', 'group concurrency, batches of ten'),
];

export const limitCells = {
  limits: {
    title: 'Concurrency per key',
    description:
      'One executor runs a backlog of 20,000 empty jobs of 200 keys, at most two of each key, and ten at once unless a row says otherwise. The first row has no limit. pg-boss runs one batch at a time, or single jobs in ten workers. It sleeps after a batch that its `groupConcurrency` has shortened, so its handler calls `notifyWorker()`.',
    shape: { keys: 200, hasApplication: true },
    variants: [
      ours,
      ...keyed,
      variant('pg-boss', 'group concurrency, single jobs'),
      variant('ours', '400 at once', { note: 'two per key', limit: twoPerKey, isMeasuredOnce: true }),
      variant('pg-boss', 'group concurrency, 400 at once', { isMeasuredOnce: true }),
    ],
    async run(rig, { keep }) {
      await addAnalyzed(rig, 20_000);
      const drained = await drainBacklog(rig, keep, 20_000, { limitMs: 4000 });
      return { ...rateAndCpu(drained), statements: drained.statements, buffers: drained.buffers };
    },
  },

  'limits-contended': {
    title: 'Contended keys',
    description:
      'Four processes compete for ten keys with a limit of two. Handlers take 10 ms on average, and record when they start and end.',
    shape: { keys: 10 },
    variants: keyed,
    async run(rig) {
      await addAnalyzed(rig, 5000);
      const drained = await rig.drain(5000, { executors: 4, sleepMs: 10, recordsRuns: true });
      const running = runningAtEachStart(drained.reports.flatMap(report => report.runs));

      return {
        'jobs/s': drained.rate,
        statements: drained.statements,
        'most running jobs of a key': Math.max(...running),
        'starts over the limit': running.filter(count => count > twoPerKey.concurrency).length,
      };
    },
  },

  'limits-full-key': {
    title: 'Behind a full key',
    description:
      "The start latency of other keys' jobs, staged every 10 ms on average. In the second row, 100,000 older jobs wait for a key whose two running jobs don't end.",
    shape: { keys: 200, limit: twoPerKey },
    variants: [
      variant('ours', 'default', { note: 'empty queue' }),
      variant('ours', 'default', { note: 'behind a full key', backlog: 100_000 }),
    ],
    async run(rig, { backlog = 0 }) {
      await rig.add(backlog, { key: 'hanging' });
      await rig.sql('vacuum analyze');
      const { p50, p95, statements, buffers } = await rig.trickle(200, { gapMs: 10, warmUps: 400 });
      return { 'p50, ms': p50, 'p95, ms': p95, statements, buffers };
    },
  },

  'limits-rate': {
    title: 'Rate limit',
    description:
      'Two executors run a backlog that is limited to 20 starts in 500 ms. The limit is then lowered to one start per hour, and both wait.',
    shape: { key: 'account', limit: { rate } },
    variants: [ours],
    async run(rig) {
      const periods = Math.max(2, rig.scaled(10));
      await addAnalyzed(rig, 10_000);
      await rig.startWorkers({ executors: 2 });
      const limited = await rig.measure(() => rig.until((periods + 2) * rate.max, 60_000));
      await rig.call('limitKey', 'account', { rate: { max: 1, per: '1h' } });
      await sleep(2 * rate.per);
      const waiting = await rig.measure(() => sleep(rig.scaled(5000)), 1);

      // The first period began before the measurement.
      const starts = limited.reports.flatMap(report => Object.values(report.starts)).sort((a, b) => a - b);
      const spanMs = starts[(periods + 1) * rate.max] - starts[rate.max];
      return {
        'rate used, %': (100 * periods * rate.per) / spanMs,
        statements: limited.statements,
        'waiting: statements/s': (1000 * waiting.statements) / (waiting.endedAt - waiting.startedAt),
      };
    },
  },

  'limits-ordered': {
    title: 'One ordered key',
    description: 'One executor runs a backlog of 10,000 empty jobs of one key with `ordered: true`.',
    shape: { key: 'account', limit: { ordered: true } },
    variants: [ours],
    async run(rig) {
      await addAnalyzed(rig, 10_000);
      const drained = await rig.drain(10_000);
      return { ...rateAndCpu(drained), statements: drained.statements, buffers: drained.buffers };
    },
  },
};

/** For each run of a handler, how many handlers of its key were running when it started, itself included. */
function runningAtEachStart(runs) {
  return [...Map.groupBy(runs, run => run.key).values()].flatMap(ofKey =>
    ofKey.map(({ start }) => ofKey.filter(other => other.start <= start && start < other.end).length),
  );
}
