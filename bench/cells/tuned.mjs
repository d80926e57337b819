import { drainBacklog, rateAndCpu } from './steps.mjs';
import { variant } from './variants.mjs';

const keeping = (setting, keep) => variant('ours', setting, { keep, note: `${keep} kept` });
const peers = [
  variant('pg-boss', 'tuned'),
  variant('graphile-worker', 'tuned'),
  variant('bullmq', 'tuned', { isMeasuredOnce: true }),
];

export const tunedCells = {
  tuned: {
    title: 'Tuned drain',
    description: 'One executor runs a backlog of 50,000 empty jobs.',
    shape: { connections: 26 },
    variants: [...['everything', 'job', 'nothing'].map(keep => keeping('tuned', keep)), ...peers],
    run: backlogOf(50_000, { limitMs: 5000 }),
  },

  writing: {
    title: 'Handlers that write',
    description: 'Each of 4,000 handlers writes an entity in a MikroORM transaction, separately from the job.',
    shape: { connections: 26, hasApplication: true },
    variants: [...['everything', 'nothing'].map(keep => keeping('tuned for writes', keep)), ...peers],
    run: backlogOf(4000, { limitMs: 8000, writes: 'separately' }),
  },

  transactional: {
    title: 'Transactional handlers',
    description:
      "Each handler sends one `insert` in the transaction that completes its job: `job.transactional()`, or pg-boss's `transactional: true`. Both use one transaction per job. A pg-boss worker sleeps after a batch of one, so its handler calls `notifyWorker()`.",
    shape: { connections: 26, hasApplication: true },
    variants: [variant('ours', 'transactional'), variant('pg-boss', 'transactional')],
    run: backlogOf(4000, { limitMs: 3000, writes: 'atomically' }),
  },
};

function backlogOf(count, options) {
  return async (rig, { keep }) => {
    await rig.add(count);
    await rig.sql('vacuum analyze');
    const drained = await drainBacklog(rig, keep, count, options);

    return { ...rateAndCpu(drained), statements: drained.statements, 'peak memory, MiB': drained.reports[0].peakMiB };
  };
}
