import { NatsServer } from '../../test/brokers/support/nats-server.ts';
import { median, range } from '../measure/numbers.mjs';
import { ours, variant } from './variants.mjs';

const inOneProcess = { adapter: 'pipeline', isProducerOnly: true, hasApplication: true };
export const pipelineShape = { ...inOneProcess, callers: 8 };

const variants = [
  ours,
  variant('pg-boss'),
  variant('graphile-worker', 'default', { maxRepeats: 3 }),
  variant('orm-only', 'default', { name: 'only the business row', isMeasuredOnce: true }),
];

export const pipelineCells = {
  pipeline: {
    title: 'Consume a message and run its job',
    description:
      'Eight callers consume 8,000 messages after a warm-up of 4,000. Each commits a receipt, a business row, a job and an outbox message together. Then the jobs run, eight at once and with the same warm-up, and each updates its row. The peers give [fewer guarantees](../docs/benchmarks.md#the-message-pipeline).',
    shape: pipelineShape,
    repeats: 5,
    variants,
    run: rig => consumeAndRun(rig, 4000, 8000),
  },

  'pipeline-2ms': {
    title: 'Consume a message and run its job at 2 ms',
    description:
      "The same with a round trip of 2 ms to the database, and 1,500 messages after a warm-up of 2,000. In so short a run, Node's CPU time includes compilation.",
    shape: { ...pipelineShape, rttMs: 2 },
    repeats: 5,
    variants,
    run: rig => consumeAndRun(rig, 2000, 1500),
  },

  'broker-to-effect': {
    title: "From a broker's message to its job's effect",
    description:
      "One process consumes from NATS JetStream and runs the jobs, with default options. The rate is that of a backlog of 2,000 messages, after a warm-up of 3,000. Then 150 messages are published one at a time, and latency runs from the publish call until the job's transaction has committed.",
    shape: inOneProcess,
    repeats: 3,
    variants: ['ours', 'pg-boss'].map(system => variant(system, 'default', { needsNats: true })),
    async run(rig) {
      const nats = await NatsServer.start(NatsServer.find());
      return fromBroker(rig, nats.url).finally(() => nats.stop());
    },
  },

  'typed-message': {
    title: 'A typed message with one subscriber',
    description:
      'Eight callers commit one outbox message and one job per transaction, and no business row. The plain form calls `stage()` and `outbox.add()` with the same payload, key and Zod schema of the job; the typed message also has that schema. After a warm-up of 4,000 messages each, one process runs 16 pairs of rounds of 500, in alternating order. Figures are per message, and medians of the pairs; statements are rounded to tenths. Notifications are counted separately, because concurrent commits share them, so their number depends on timing.',
    shape: { ...pipelineShape, adapter: 'typed-message' },
    variants: [
      variant('ours', 'default', { note: 'in a unit', isInUnit: true }),
      variant('ours', 'default', { note: 'in a transaction' }),
    ],
    run: typedAgainstPlain,
  },

  'consume-heap': {
    title: 'Heap of `consume()`',
    description:
      'Eight callers make 200,000 direct calls with an empty callback and one shared `signal`. The heap is sampled after a garbage collection at each tenth, and growth is the largest sample minus the first.',
    shape: pipelineShape,
    limitMs: 900_000,
    // On SQLite, a receipt's lease is never renewed, so a leak of its timer would go unnoticed.
    variants: [ours],
    async run(rig) {
      const { done, heapMiB, heapGrowthMiB } = await rig.run('sampleHeap', { count: 200_000 });
      return { messages: done, 'heap, MiB': heapMiB, 'growth, MiB': heapGrowthMiB };
    },
  },
};

async function consumeAndRun(rig, warmUps, count) {
  await rig.run('consume', { count: warmUps });
  const consumed = await rig.run('consume', { count });

  await rig.sql('analyze');
  await rig.call('startJobs', rig.scaled(warmUps));
  const ran = await rig.run('finishJobs');
  await rig.call('checkEffects');

  return { ...rateAndCosts(consumed, 'messages/s', 'consume: '), ...rateAndCosts(ran, 'jobs/s', 'run: ') };
}

async function fromBroker(rig, url) {
  const drain = count => rig.call('publishBacklog', rig.scaled(count)).then(() => rig.run('drainBroker'));
  await rig.call('openStream', url);
  await rig.call('startJobs');
  await drain(3000);

  await rig.sql('analyze');
  const backlog = await drain(2000);
  const { p50, p95 } = await rig.run('publishSingly', { count: 150, gapMs: 10 });
  await rig.call('checkEffects');
  await rig.call('unsubscribe');

  return { ...rateAndCosts(backlog, 'messages/s'), 'p50, ms': p50, 'p95, ms': p95 };
}

/** The machine's speed drifts by more than the difference, so each ratio comes from two adjacent rounds. */
async function typedAgainstPlain(rig) {
  const [warmUps, measured] = [8, 16];
  const pairs = range(warmUps + measured).map(() => ({}));
  for (const [index, pair] of pairs.entries()) {
    for (const form of index % 2 === 0 ? ['plain', 'typed'] : ['typed', 'plain']) {
      pair[form] = await rig.run('publish', { form, count: 500 });
    }
  }
  await rig.call('checkRows');

  // Rounded to tenths, because the 2,500 statements of a round vary by a few in either form.
  const statementsOf = ({ statements, notifications }) => Math.round((statements - notifications) * 10) / 10;
  const medianOf = valueOf => median(pairs.slice(warmUps).map(valueOf));
  return {
    'Node CPU, typed ÷ plain': medianOf(({ typed, plain }) => typed.nodeMicros / plain.nodeMicros),
    'typed: Node CPU, µs': medianOf(({ typed }) => typed.nodeMicros),
    'plain: Node CPU, µs': medianOf(({ plain }) => plain.nodeMicros),
    'extra statements': medianOf(({ typed, plain }) => statementsOf(typed) - statementsOf(plain)),
    'typed: statements': medianOf(({ typed }) => statementsOf(typed)),
    'plain: statements': medianOf(({ plain }) => statementsOf(plain)),
    'typed: notifications': medianOf(({ typed }) => typed.notifications),
    'plain: notifications': medianOf(({ plain }) => plain.notifications),
  };
}

function rateAndCosts({ rate, nodeMicros, statements }, unit, phase = '') {
  return { [`${phase}${unit}`]: rate, [`${phase}Node CPU, µs`]: nodeMicros, [`${phase}statements`]: statements };
}
