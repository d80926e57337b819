import { addAnalyzed, addHistory, drainBacklog, pairedDrain, rateAndBuffers, rateAndCpu } from './steps.mjs';
import { ours, tenAtOnce, variant } from './variants.mjs';

/** Statements that delay all queued jobs by a day, as reminders and retries are. */
const postpone = {
  ours: `update durable_job set next_run_at = next_run_at + 86400e6 where state = 'queued'`,
  'graphile-worker': `update graphile_worker._private_jobs set run_at = run_at + interval '1 day'`,
  'pg-boss': `update pgboss.job set start_after = start_after + interval '1 day' where state < 'active'`,
};

export const defaultCells = {
  drain: {
    title: 'Default drain',
    description:
      'In each turn, a running executor gets a backlog of 2,000 empty jobs with random ids, and runs ten at once. Every process has loaded MikroORM, as the application would.',
    shape: { hasOwnIds: true, hasApplication: true },
    variants: tenAtOnce,
    seconds: 50,
    ...pairedDrain(2000),
  },

  backlog: {
    title: 'Large backlog in a new process',
    description:
      'One executor runs a backlog of 20,000 empty jobs with random ids, ten at once. On PostgreSQL, every process has loaded MikroORM, as the application would. WAL includes the insert.',
    shape: { hasOwnIds: true, hasApplication: true },
    variants: [
      ...tenAtOnce,
      variant('ours', 'default', { note: 'MikroORM 6', mikroOrm: 6 }),
      variant('bullmq', 'default', { isMeasuredOnce: true }),
      variant('bullmq', 'default', {
        note: 'on Redis',
        database: 'redis',
        hasApplication: false,
        isMeasuredOnce: true,
      }),
    ],
    async run(rig, { keep }) {
      const added = await rig.produce('add', { count: 20_000 });
      await rig.sql('analyze');
      const drained = await drainBacklog(rig, keep, 20_000, { limitMs: 4000 });
      const [{ peakMiB, grownMiB }] = drained.reports;

      return {
        ...rateAndCpu(drained),
        statements: drained.statements,
        'WAL bytes': added.wal + drained.wal,
        'peak memory, MiB': peakMiB,
        'of which growth, MiB': grownMiB,
      };
    },
  },

  'drain-2ms': {
    title: 'Default drain at 2 ms',
    description: 'The default drain, with a backlog of 10,000 jobs. A proxy adds a round-trip time of 2 ms.',
    shape: { hasOwnIds: true, hasApplication: true, rttMs: 2 },
    variants: tenAtOnce,
    async run(rig, { keep }) {
      await addAnalyzed(rig, 10_000);
      return rateAndCpu(await drainBacklog(rig, keep, 10_000, { limitMs: 3000 }));
    },
  },

  latency: {
    title: 'Start latency',
    description:
      "The producer stages 20 jobs per turn, one every 10 ms on average. Latency runs from the end of the transaction's callback, so before the commit, to the handler's start in another process.",
    shape: { hasOwnIds: true, stages: true },
    variants: tenAtOnce,
    seconds: 20,
    async warmUp(rig) {
      await rig.sql('vacuum analyze');
      await rig.startWorkers();
      await rig.measureLatency(400, 3);
    },
    turns: [rig => rig.measureLatency(20, 10).then(({ p50, statements }) => ({ 'p50, ms': p50, statements }))],
  },

  'low-rate': {
    title: 'Five jobs a second',
    description:
      'The producer stages 20 jobs per turn, one every 200 ms on average, and each runs for 80 ms. Server CPU covers staging, polling and running.',
    shape: { hasOwnIds: true, stages: true },
    variants: [ours, variant('graphile-worker')],
    seconds: 90,
    async warmUp(rig) {
      await rig.sql('vacuum analyze');
      await rig.startWorkers({ sleepMs: 80 });
      await rig.measureLatency(200, 20);
    },
    turns: [
      rig =>
        rig
          .measureLatency(20, 200)
          .then(({ p50, serverMicros }) => ({ 'p50, ms': p50, 'server CPU, µs': serverMicros })),
    ],
  },

  'latency-2ms': {
    title: 'Start latency at 2 ms',
    description: 'The same with a job every 30 ms on average. A proxy adds a round-trip time of 2 ms.',
    shape: { hasOwnIds: true, stages: true, rttMs: 2 },
    variants: tenAtOnce,
    async run(rig) {
      await rig.sql('vacuum analyze');
      const { p50, p95, statements } = await rig.trickle(100, { gapMs: 30, warmUps: 200 });
      return { 'p50, ms': p50, 'p95, ms': p95, statements };
    },
  },

  burst: {
    title: 'Burst after a quiet period',
    description: '30,000 jobs arrive after 20,000 have finished. The statistics still say that no job is queued.',
    variants: tenAtOnce,
    async run(rig) {
      await addHistory(rig, 20_000);
      await rig.add(30_000);
      return rateAndBuffers(await rig.drain(10_000, { limitMs: 2000 }));
    },
  },

  definitions: {
    title: '200 definitions',
    description:
      'A backlog of 200 definitions in 20 queues. The rest of it is then delayed by a day, and single jobs are staged. pg-boss fetches batches of two per queue.',
    shape: { kinds: 200, queues: 20, stages: true },
    variants: tenAtOnce,
    async run(rig) {
      await addAnalyzed(rig, 12_000);
      await rig.drain(1500, { limitMs: 700 });
      const backlog = await rig.drain(5000, { limitMs: 2000 });
      await rig.sql(postpone[rig.system]);
      await rig.sql('vacuum analyze');
      const single = await rig.trickle(15);

      return {
        'jobs/s': backlog.rate,
        buffers: backlog.buffers,
        'WAL bytes': backlog.wal,
        'single job: p50, ms': single.p50,
        'single job: buffers': single.buffers,
      };
    },
  },

  sqlite: {
    title: 'SQLite',
    description:
      'In each turn, a running executor gets a backlog of 1,500 empty jobs. plainjob has no concurrency option.',
    variants: ['ours', 'plainjob'].map(system => variant(system, 'default', { database: 'sqlite' })),
    seconds: 20,
    ...pairedDrain(1500),
  },
};
