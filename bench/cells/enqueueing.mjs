import { rateAndCpu } from './steps.mjs';
import { ours, variant } from './variants.mjs';

const peers = [variant('pg-boss'), variant('graphile-worker')];

export const enqueueingCells = {
  stage: {
    title: 'Stage',
    description:
      "A MikroORM transaction writes one entity and one job, from one caller and then from ten. BullMQ can't join a transaction.",
    shape: { isProducerOnly: true, stages: true },
    variants: [ours, ...peers],
    run: rig => oneByOne(rig, 'stage', 2000),
  },

  submit: {
    title: 'Submit',
    description: 'One job per call, outside a transaction, from one caller and then from ten.',
    shape: { isProducerOnly: true },
    variants: [
      ours,
      variant('bullmq'),
      variant('pg-boss'),
      variant('graphile-worker', 'default', { isMeasuredOnce: true }),
    ],
    run: rig => oneByOne(rig, 'submit', 10_000),
  },

  bulk: {
    title: 'Bulk insert',
    description: "10,000 jobs per call, with generated ids and then with the caller's own random ids.",
    shape: { isProducerOnly: true },
    variants: [ours, ...peers, variant('bullmq', 'default', { isMeasuredOnce: true })],
    async run(rig) {
      const batch = 10_000;
      await rig.add(batch, { batch });
      const generated = await rig.produce('add', { count: 40_000, batch });
      const own = await rig.produce('add', { count: 20_000, batch, hasOwnIds: true });

      return { ...rateAndCpu(generated), 'own ids: jobs/s': own.rate };
    },
  },
};

/** Warms up first, because an application runs for longer than Node takes to compile it. */
async function oneByOne(rig, method, warmUps) {
  const produce = (callers, limitMs, count = 20_000) => rig.produce('produce', { method, callers, limitMs, count });
  await produce(1, 6000, warmUps);
  const single = await produce(1, 2000);
  const concurrent = await produce(10, 700);

  return { ...rateAndCpu(single), statements: single.statements, 'ten callers: jobs/s': concurrent.rate };
}
