import { rateAndCpu } from './steps.mjs';
import { ours, variant } from './variants.mjs';

const variants = [variant('pg-boss'), ours, variant('graphile-worker')];

export const enqueueingCells = {
  stage: {
    title: 'Stage',
    description:
      "A MikroORM transaction writes one entity and one job, from one caller and then from ten. BullMQ can't join a transaction.",
    shape: { isProducerOnly: true, stages: true },
    variants,
    ...oneByOne('stage', 100),
  },

  submit: {
    title: 'Submit',
    description: 'One job per call, outside a transaction, from one caller and then from ten.',
    shape: { isProducerOnly: true },
    variants: [...variants, variant('bullmq')],
    ...oneByOne('submit', 300),
  },

  bulk: {
    title: 'Bulk insert',
    description: "5,000 jobs per call, with generated ids and then with the caller's own random ids.",
    shape: { isProducerOnly: true },
    variants,
    seconds: 15,
    warmUp: rig => rig.add(10_000),
    turns: [
      async rig => rateAndCpu(await rig.produce('add', { count: 5000 })),
      async rig => ({ 'own ids: jobs/s': (await rig.produce('add', { count: 5000, hasOwnIds: true })).rate }),
    ],
  },
};

function oneByOne(method, count) {
  const produce = (rig, options) => rig.produce('produce', { method, count, ...options });

  return {
    seconds: 20,
    warmUp: rig => produce(rig, { count: 20 * count, callers: 10 }),
    turns: [
      rig => produce(rig).then(result => ({ ...rateAndCpu(result), statements: result.statements })),
      rig => produce(rig, { callers: 10 }).then(({ rate }) => ({ 'ten callers: jobs/s': rate })),
    ],
  };
}
