import { setTimeout as sleep } from 'node:timers/promises';
import { sum } from '../measure/numbers.mjs';
import { addAnalyzed, addHistory, drainBacklog, rateAndCpu } from './steps.mjs';
import { ours, tenAtOnce, variant } from './variants.mjs';

const slots = 10;

export const deploymentCells = {
  network: {
    title: 'Network delay',
    description: 'A proxy adds a round-trip time of 10 ms. Handlers take 200 ms on average.',
    shape: { rttMs: 10 },
    variants: tenAtOnce,
    async run(rig) {
      await addAnalyzed(rig, 2000);
      return { 'slots busy, %': await busyPercent(rig) };
    },
  },

  'round-trips': {
    title: 'Round trips until a job starts',
    description: 'The start latency of a staged job, divided by a round-trip time of 100 ms.',
    shape: { rttMs: 100, stages: true },
    variants: tenAtOnce,
    run: async (rig, { rttMs }) => ({ 'round trips': (await rig.trickle(7, { warmUps: 2 })).p50 / rttMs }),
  },

  limit: {
    title: 'Concurrency limit',
    description: 'The network and handlers of the section on network delay, in a queue that is limited to ten jobs.',
    shape: { rttMs: 10 },
    variants: [ours],
    async run(rig) {
      await addAnalyzed(rig, 2000);
      await rig.call('limit', slots);
      return { 'limit used, %': await busyPercent(rig) };
    },
  },

  'executors-4': {
    title: '4 executors',
    description:
      'With a round-trip time of 2 ms, the executors get single jobs every 30 ms, and then a backlog, which is measured after its first 3,000 jobs. Its handlers take 5 ms per executor on average.',
    ...fleet(4),
  },
  'executors-16': {
    title: '16 executors',
    description: 'The same with 16 executors in four processes.',
    ...fleet(16),
  },
  lanes: {
    title: '16 executors with 200 definitions',
    description: 'The same with 200 definitions in 20 queues, all of which every executor serves.',
    ...fleet(16, { kinds: 200, queues: 20 }),
  },

  bystanders: {
    title: 'Executors of other queues',
    description: 'The statements that four executors send for a job in a queue that they do not serve.',
    shape: { kinds: 2, queues: 2, stages: true },
    variants: tenAtOnce,
    async run(rig) {
      await rig.startWorkers({ executors: 4, kinds: [1] });
      await sleep(700);
      const { statements } = await rig.measure(() => rig.stage(50, { gapMs: 30, kinds: 1 }), 50);
      return { statements };
    },
  },

  'sqlite-processes': {
    title: 'SQLite with two processes',
    description: 'Two executor processes share a file with a backlog of 200 definitions in 20 queues.',
    shape: { kinds: 200, queues: 20 },
    variants: [variant('ours', 'default', { database: 'sqlite' })],
    async run(rig) {
      await rig.add(10_000);
      const drained = await rig.drain(10_000, { executors: 2 });
      return { ...rateAndCpu(drained), 'busiest executor ÷ mean': imbalance(drained) };
    },
  },

  stacks: {
    title: 'PgBouncer and MikroORM 6',
    description:
      'The default drain, start latency and staging. PgBouncer runs in transaction mode without prepared statements, and notifications bypass it.',
    shape: { hasOwnIds: true },
    variants: [
      ours,
      variant('ours', 'default', { note: 'PgBouncer', isPooled: true }),
      variant('ours', 'default', { note: 'MikroORM 6', mikroOrm: 6 }),
    ],
    async run(rig, { keep }) {
      await addAnalyzed(rig, 5000);
      const drained = await drainBacklog(rig, keep, 5000, { limitMs: 20_000 });
      const { p50 } = await rig.trickle(100, { gapMs: 10, warmUps: 200 });
      const staged = await rig.produce('produce', { method: 'stage', count: 2000, limitMs: 1000 });

      return { ...rateAndCpu(drained), 'start latency: p50, ms': p50, 'stage: jobs/s': staged.rate };
    },
  },
};

async function busyPercent(rig) {
  return (100 * (await rig.drain(2000, { sleepMs: 200, limitMs: 2600 })).busySlots) / slots;
}

function fleet(executors, shape) {
  return {
    shape: { rttMs: 2, stages: true, ...shape },
    variants: tenAtOnce,
    async run(rig) {
      await addHistory(rig, 2000);
      const single = await rig.trickle(60, { executors, gapMs: 30, warmUps: 20 });
      await addAnalyzed(rig, 8000);
      const backlog = await rig.drain(4000, { executors, sleepMs: 5 * executors, warmUps: 3000 });

      return {
        'single job: p50, ms': single.p50,
        'single job: statements': single.statements,
        'single job: lease renewals': rig.system === 'ours' ? single.renewals : NaN,
        'backlog: jobs/s': backlog.rate,
        'backlog: Node CPU, µs': backlog.nodeMicros,
        'backlog: server CPU, µs': backlog.serverMicros,
        'backlog: statements': backlog.statements,
        'backlog: buffers': backlog.buffers,
        'busiest executor ÷ mean': imbalance(backlog),
      };
    },
  };
}

function imbalance({ reports }) {
  const counts = reports.flatMap(report => report.byExecutor);
  return (Math.max(...counts) * counts.length) / sum(counts);
}
