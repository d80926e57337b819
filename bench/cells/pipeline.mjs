import { median } from '../measure/numbers.mjs';
import { pairedRatios, playRounds } from '../measure/rounds.mjs';
import { hasNats } from '../rig/with-database.mjs';
import { vacuumJobs } from './steps.mjs';
import { ours, variant } from './variants.mjs';

/**
 * Ten is the default concurrency of our consumers and executors. `perTurn` is the number of messages in a turn. Each system
 * has one connection beyond the ORM's `connections`, to listen or to fetch, and so 16 in total.
 */
const shape = {
  adapter: 'pipeline',
  isProducerOnly: true,
  hasApplication: true,
  callers: 10,
  connections: 15,
  perTurn: 250,
};
const singly = [variant('graphile-worker'), ours, variant('pg-boss')];
const withDefaultPool = system => variant(system, 'default', { note: 'default pool', connections: 10 });
const bothInBatches = size => ['ours', 'pg-boss'].map(system => inBatches(system, size));
const paired = { shape: { ...shape, needsNats: hasNats }, warmUp, check: rig => rig.call('checkEffects') };

export const poolSizes = [10, 16, 24, 32];
export const distancesMs = [0.5, 1, 2];

export const phases = {
  consume: (rig, options) => rig.run('consume', options),
  run: (rig, options) => rig.run('runJobs', options),
  broker: (rig, options) => rig.run('drainBroker', options),
};

export const pipelineCells = {
  pipeline: {
    title: 'From a message to the effect of its job',
    description:
      "The phases of the [message pipeline](../docs/benchmarks.md#the-message-pipeline), with 250 single messages or 2,000 batched ones per turn. Latency is that of 11 lone messages per turn, from the publish call until the job's transaction has committed.",
    ...paired,
    variants: [
      variant('orm-only', 'default', { name: 'only the business row', needsNats: false }),
      ...singly,
      ...bothInBatches(50),
    ],
    seconds: 120,
    turns: [consumeAndRun, drainBroker, publishSingly],
  },

  'lone-message': {
    title: 'A lone message with batch handlers',
    description:
      'Both processes handle only lone messages, 11 per turn, so they have the same table sizes and the same warm-up. In the pipeline, the one with batches has eight times the rows, and has rarely run a single message.',
    ...paired,
    shape: { ...shape, needsNats: true },
    variants: [ours, inBatches('ours', 50)],
    warmUp: rig => rig.run('publishSingly', { count: 500, gapMs: 1 }),
    seconds: 30,
    turns: [publishSingly],
  },

  'batch-sizes': {
    title: 'Batches of 10 and 200',
    description: 'The same phases, with 400 messages per turn in batches of 10, and 2,000 in batches of 200.',
    ...paired,
    variants: [...bothInBatches(10).toReversed(), variant('pg-boss'), ...bothInBatches(200)],
    seconds: 80,
    turns: [consumeAndRun, drainBroker],
  },

  wrapper: {
    title: 'Existing handlers in a batch',
    description:
      'From NATS to the effect. The single handlers of messages and jobs run unchanged in [a loop](../docs/reference/batch-processing.md#existing-handlers) that flushes and clears after each member. A turn has 250 single messages, or 500 in batches of 20. No two messages share a row.',
    ...paired,
    shape: { ...shape, needsNats: true },
    variants: [
      ours,
      variant('ours', 'default', { note: 'wrapper', size: 20, isWrapped: true, perTurn: 500 }),
      variant('pg-boss'),
    ],
    seconds: 45,
    turns: [drainBroker],
  },

  'pipeline-1ms': {
    title: 'From a message to the effect of its job at 1 ms',
    description:
      "The same phases, with 250 single messages or 2,000 batched ones per turn. A proxy adds a round-trip time of 1 ms to the database. With MikroORM's default pool, a system has 11 connections instead of 16.",
    ...paired,
    shape: { ...paired.shape, rttMs: 1 },
    variants: [...singly, ...['ours', 'pg-boss'].map(withDefaultPool), ...bothInBatches(50)],
    seconds: 180,
    turns: [consumeAndRun, drainBroker],
  },

  'pipeline-2ms': {
    title: 'From a message to the effect of its job at 2 ms',
    description: 'Single messages, 250 per turn. A proxy adds a round-trip time of 2 ms to the database.',
    ...paired,
    shape: { ...paired.shape, rttMs: 2 },
    variants: singly,
    seconds: 90,
    turns: [consumeAndRun, drainBroker],
  },

  'pool-sizes': {
    title: 'Pool size and distance',
    description:
      "From NATS to the effect, with 250 single messages per turn. Each row names the size of MikroORM's pool, and the round-trip time that a proxy adds to the database.",
    ...paired,
    shape: { ...shape, needsNats: true },
    variants: distancesMs.flatMap(rttMs => poolSizes.map(size => withPool(size, rttMs))),
    // Twelve processes warm up at once.
    limitMs: 600_000,
    seconds: 120,
    turns: [drainBroker],
  },

  'typed-message': {
    title: 'A typed message with one subscriber',
    description:
      'Eight callers commit one outbox message and one job per transaction, and no business row. The plain form calls `stage()` and `outbox.add()` with the same payload, key and Zod schema of the job; the typed message also has that schema. After a warm-up of 4,000 messages each, one process runs 16 pairs of rounds of 500, in alternating order. Figures are per message, and medians of the pairs; statements are rounded to tenths. Notifications are counted separately, because concurrent commits share them, so their number depends on timing.',
    shape: { ...shape, callers: 8, adapter: 'typed-message' },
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
    shape: { ...shape, callers: 8 },
    limitMs: 900_000,
    // On SQLite, a receipt's lease is never renewed, so a leak of its timer would go unnoticed.
    variants: [ours],
    run: heapOf('sampleHeap'),
  },

  'batch-heap': {
    title: 'Heap of batches',
    description:
      'One NATS consumer and one executor handle 200,000 messages and their jobs, in batches of 50. The heap is sampled in the same way.',
    shape,
    limitMs: 900_000,
    variants: [{ ...inBatches('ours', 50), needsNats: true }],
    async run(rig) {
      const figures = await heapOf('samplePipelineHeap')(rig);
      await rig.call('checkEffects');
      return figures;
    },
  },
};

export function inBatches(system, size) {
  return variant(system, 'default', { note: `batches of ${size}`, size, perTurn: Math.min(40 * size, 2000) });
}

export function withPool(connections, rttMs) {
  return variant('ours', 'default', { note: `pool of ${connections}, ${rttMs} ms`, connections, rttMs });
}

async function warmUp(rig) {
  const count = Math.min(8 * rig.shape.perTurn, 5000);
  await phases.consume(rig, { count });
  await rig.sql('analyze');
  await phases.run(rig);
  if (rig.shape.needsNats) await phases.broker(rig, { count });
}

async function consumeAndRun(rig) {
  await leadIn(rig);
  const consumed = await phases.consume(rig, { count: rig.shape.perTurn });
  const ran = await phases.run(rig);

  return { ...rateAndCosts('consume', 'messages/s', consumed), ...rateAndCosts('run', 'jobs/s', ran) };
}

async function drainBroker(rig) {
  if (!rig.shape.needsNats) return {};
  await leadIn(rig);
  return rateAndCosts('broker', 'messages/s', await phases.broker(rig, { count: rig.shape.perTurn }));
}

async function publishSingly(rig) {
  if (!rig.shape.needsNats) return {};
  const { p50 } = await rig.run('publishSingly', { count: 11, gapMs: 10 });
  return { 'lone message: p50, ms': p50 };
}

/** Untimed work that renews the query plans, which a vacuum invalidates and which expire between turns. */
export async function leadIn(rig) {
  await vacuumJobs(rig);
  await phases.consume(rig, { count: rig.shape.perTurn / 4 });
  await phases.run(rig);
}

async function typedAgainstPlain(rig) {
  const publish = async form => {
    const { nodeMicros, statements, notifications } = await rig.run('publish', { form, count: 500 });
    // Rounded to tenths, because the 2,500 statements of a round vary by a few in either form.
    return { nodeMicros, notifications, statements: Math.round((statements - notifications) * 10) / 10 };
  };
  const play = rounds => playRounds(['plain', 'typed'], [publish], played => played < rounds);
  await play(8);
  const [plain, typed] = await play(16);
  await rig.call('checkRows');

  return {
    'Node CPU, typed ÷ plain': median(pairedRatios(typed.nodeMicros, plain.nodeMicros)),
    'typed: Node CPU, µs': median(typed.nodeMicros),
    'plain: Node CPU, µs': median(plain.nodeMicros),
    'extra statements': median(typed.statements) - median(plain.statements),
    'typed: statements': median(typed.statements),
    'plain: statements': median(plain.statements),
    'typed: notifications': median(typed.notifications),
    'plain: notifications': median(plain.notifications),
  };
}

function heapOf(workload) {
  return async rig => {
    const { done, heapMiB, heapGrowthMiB } = await rig.run(workload, { count: 200_000 });
    return { messages: done, 'heap, MiB': heapMiB, 'growth, MiB': heapGrowthMiB };
  };
}

export function rateAndCosts(phase, unit, { rate, nodeMicros, statements }) {
  return { [`${phase}: ${unit}`]: rate, [`${phase}: Node CPU, µs`]: nodeMicros, [`${phase}: statements`]: statements };
}
