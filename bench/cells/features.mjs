import { addAnalyzed, rateAndCpu } from './steps.mjs';
import { ours, variant } from './variants.mjs';

const using = (feature, note) => variant('ours', 'default', { feature, note });

export const featureCells = {
  features: {
    title: 'Optional features',
    description:
      'One caller adds single jobs to a backlog of 10,000, and one executor then runs it. The result is an object with two fields, every job has its own `dedupe` key, and no job fails.',
    variants: [
      ours,
      using('result', 'with a result'),
      using('onFailure', 'with onFailure'),
      using('active', 'dedupe while active'),
      using('waiting', 'dedupe while waiting'),
      variant('ours', 'concurrency per queue'),
    ],
    async run(rig) {
      await rig.add(10_000);
      await rig.sql('analyze');
      const submitted = await rig.produce('produce', { method: 'submit', count: 1000, limitMs: 1000 });
      const drained = await rig.drain(10_000);

      return { 'submits/s': submitted.rate, ...rateAndCpu(drained), statements: drained.statements };
    },
  },

  queues: {
    title: 'Concurrency per queue',
    description: 'One executor with a pool of 44 runs a backlog of 20,000 empty jobs, of 200 definitions in 20 queues.',
    shape: { kinds: 200, queues: 20, connections: 44 },
    variants: [variant('ours', '40 shared slots'), variant('ours', '2 slots per queue')],
    async run(rig) {
      await addAnalyzed(rig, 20_000);
      const drained = await rig.drain(20_000);

      return { ...rateAndCpu(drained), statements: drained.statements, buffers: drained.buffers };
    },
  },
};
