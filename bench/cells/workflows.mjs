import { ours, variant } from './variants.mjs';

const shape = { isProducerOnly: true, hasApplication: true };

export const workflowCells = {
  'steps-long': stepCell('Steps of one long job', 'One job at a time runs 200 empty steps.', 10, 200, 1),
  'steps-concurrent': stepCell('Steps of concurrent jobs', 'Eight jobs at once run 50 empty steps each.', 80, 50, 8),
  'steps-short': stepCell('Steps of short jobs', 'Eight jobs at once run 3 empty steps each.', 800, 3, 8),
  'steps-transactional': stepCell(
    'Transactional steps',
    'Eight jobs at once run 25 steps that each insert a row with MikroORM. We commit the row with the checkpoint. DBOS runs an ordinary step, without a data source, so it commits the row and the checkpoint separately.',
    80,
    25,
    8,
    true,
  ),

  'steps-batch': {
    title: 'A large batch',
    description:
      'A job stages 20,000 empty members in pages of 500 and waits for them, in an executor with 400 slots. The second row submits the same jobs without an owner. Statements are per member, and include staging.',
    shape,
    variants: [ours, variant('ours', 'default', { note: 'plain jobs', isPlain: true })],
    async run(rig, { isPlain }) {
      const { rate, statements, buffers, attempts } = await rig.run('runBatch', {
        count: 20_000,
        atOnce: 400,
        isPlain,
      });
      return { 'jobs/s': rate, statements, buffers, "owner's attempts": attempts };
    },
  },

  'steps-heap': {
    title: 'Heap of long jobs',
    description:
      'With `--max-old-space-size=256`, one job iterates over a million entities in pages of 500, and 10,000 jobs suspend ten times each. The heap is sampled after garbage collection at each tenth of the work; growth is the highest sample less the first.',
    shape: { ...shape, heapMiB: 256 },
    limitMs: 1_200_000,
    variants: [
      variant('ours', 'default', { note: 'iterate', method: 'iterateRows', size: 1_000_000 }),
      variant('ours', 'default', { note: 'suspensions', method: 'suspendJobs', size: 100_000, connections: 44 }),
    ],
    async run(rig, { method, size: count }) {
      if (method === 'iterateRows') await addPurchases(rig, rig.scaled(count));
      const { done, heapMiB, heapGrowthMiB, statements } = await rig.run(method, { count, atOnce: 40 });
      return { 'rows or suspensions': done, 'heap, MiB': heapMiB, 'growth, MiB': heapGrowthMiB, statements };
    },
  },
};

function stepCell(title, workload, count, steps, atOnce, isTransactional = false) {
  return {
    title,
    description: `${workload} Our jobs go through \`submit()\` and an executor; DBOS's workflows are called directly. Costs are per step, and include those of the job.`,
    shape,
    variants: [ours, variant('dbos')],
    async run(rig) {
      await rig.run('runWorkflows', { count: count / 5, steps, atOnce, isTransactional });
      await rig.sql('analyze');
      const result = await rig.run('runWorkflows', { count, steps, atOnce, isTransactional });
      return { 'steps/s': result.rate, statements: result.statements, 'WAL bytes': result.wal };
    },
  };
}

async function addPurchases(rig, count) {
  await rig.sql(`
    insert into purchase (customer, total, created_at)
    select 'customer ' || n, 12.5, now() from generate_series(1, ${count}) n`);
  await rig.sql('analyze');
}
