import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import kafkajs from 'kafkajs';
import { median } from '../measure/numbers.mjs';
import { orderPaid } from '../systems/pipeline/payments.mjs';
import { inBatches, leadIn, pipelineCells, rateAndCosts } from './pipeline.mjs';
import { ours, variant } from './variants.mjs';

const { pipeline } = pipelineCells;
const shape = { ...pipeline.shape, needsNats: false, needsKafka: true, perTurn: 400 };
const alone = { ...shape, adapter: 'ours-kafka' };
const singly = [ours, variant('pg-boss')];

const fromKafka = {
  async warmUp(rig) {
    await pipeline.warmUp(rig);
    await drainKafka(rig, { count: 2 * rig.shape.perTurn });
  },
  turns: [
    async rig => {
      await leadIn(rig);
      return rateAndCosts('broker', 'messages/s', await drainKafka(rig, { count: rig.shape.perTurn }));
    },
  ],
  check: pipeline.check,
};

export const kafkaCells = {
  kafka: {
    title: "From Kafka to the job's effect",
    description:
      'The [message pipeline](../docs/benchmarks.md#kafka) on a backlog in two partitions, with 400 single messages or 4,000 batched ones per turn. With pg-boss, the consumer is KafkaJS.',
    shape,
    variants: [...singly, ...['ours', 'pg-boss'].map(system => ({ ...inBatches(system, 50), perTurn: 4000 }))],
    seconds: 120,
    ...fromKafka,
  },

  'kafka-2ms': {
    title: "From Kafka to the job's effect at 2 ms",
    description: 'Single messages, 300 per turn. A proxy adds a round-trip time of 2 ms to the database.',
    shape: { ...shape, rttMs: 2, perTurn: 300 },
    variants: singly,
    seconds: 110,
    ...fromKafka,
  },

  'kafka-relay': {
    title: 'The relay to Kafka',
    description: 'One relay with default options sends 4,000 messages of 300 bytes per turn to two partitions.',
    shape: alone,
    variants: [ours],
    warmUp: relay('warm-up', 'null', 20_000),
    seconds: 30,
    turns: [relay('no keys', 'null', 4000), relay('1,000 keys', `'k' || (n % 1000)`, 4000)],
    check: async rig => rig.call('checkSent', await rig.topic.size()),
  },

  'kafka-idle': {
    title: 'An idle Kafka consumer',
    description:
      "The CPU time of the whole process, with the client's threads, in one minute after the consumer has handled a record of each partition.",
    shape: alone,
    variants: [ours],
    async run(rig) {
      await rig.topic.publish(2, newMessage);
      const percent = await rig.call('idle', { count: 2, ms: rig.scaled(60_000) });
      await rig.topic.checkLag(0);

      return { 'CPU, % of a core': percent };
    },
  },

  'kafka-backlog': {
    title: 'A quiet Kafka partition beside backlogs',
    description:
      "One consumer with a heap limit of 192 MiB works on a backlog in all partitions but the last. Its handler is empty, unless the row names its duration. Ten records of the same size are sent to that one at random times. The wait is from a record's timestamp to the start of its handler, and RSS is the peak.",
    shape: { ...alone, heapMiB: 192 },
    variants: [
      beside('2 backlogs', 2, 60_000),
      beside('8 backlogs', 8, 20_000),
      beside('50 backlogs', 50, 12_000),
      beside('8 backlogs, handlers of 200 ms', 8, 20_000, { handlerMs: 200 }),
      beside('50 backlogs, handlers of 200 ms', 50, 12_000, { handlerMs: 200 }),
      beside('8 compressed backlogs', 8, 60_000, { compression: kafkajs.CompressionTypes.GZIP }),
      beside('8 backlogs of another topic', 8, 20_000, { hasOwnTopic: true }),
      beside('8 backlogs of 1 MB records', 8, 300, { bytes: 990_000 }),
      beside('255 backlogs of 2 kB records', 255, 1000, { bytes: 2000 }),
      beside('255 backlogs of 500 kB records', 255, 20, { bytes: 500_000, handlerMs: 200 }),
    ],
    async run(rig, { partitions, each, bytes = 2, compression, hasOwnTopic, handlerMs }) {
      const [busy, length] = [partitions - 1, rig.scaled(each)];
      const content = JSON.stringify('x'.repeat(bytes - 2));
      const message = prefix => () => ({ ...orderPaid(prefix + randomUUID()), content });
      const perRequest = Math.min(Math.floor(500_000 / bytes) || 1, 1000);
      const partitionAt = n => Math.floor(n / length);
      await rig.topic.publish(busy * length, message(''), { partitionAt, perRequest, compression });
      const topic = hasOwnTopic ? await rig.topic.addTopic() : rig.topic.address.topic;
      await rig.call('beginBacklog', { quietTopic: topic, handlerMs });

      const waits = [];
      while (waits.length < rig.scaled(10)) {
        await sleep(Math.random() * 1000);
        await rig.topic.publish(1, message('quiet-'), { topic, partitionAt: () => (hasOwnTopic ? 0 : busy) });
        waits.push((await rig.call('quietWait')) / 1000);
      }
      const { done, rssMB } = await rig.call('endBacklog');
      if (length === each && done >= busy * length) throw new Error('The backlog ended before the last quiet record.');

      return { 'median wait, s': median(waits), 'longest wait, s': Math.max(...waits), 'RSS, MB': rssMB };
    },
  },

  'kafka-fetched': {
    title: 'Fetched bytes of a Kafka backlog',
    description:
      'One consumer handles a whole backlog in batches of 50, and inserts a row for each record. Records have 300 bytes, unless the row says otherwise. The figure is the bytes of its fetch responses ÷ those of the keys and values.',
    shape: { ...alone, brokerRttMs: 0 },
    variants: [
      backlog('1 partition', 1, 100_000, 300),
      backlog('8 partitions', 8, 20_000, 300),
      backlog('256 partitions', 256, 1000, 300),
      backlog('256 partitions of 10 kB records', 256, 100, 10_000),
      backlog('8 partitions of 500 kB records', 8, 60, 500_000),
    ],
    async run(rig, { partitions, each, bytes }) {
      const [length, message] = [rig.scaled(each), messageOf(bytes)];
      // A batch of Java's producer has at most 16 KiB, with the headers of its records.
      const perRequest = Math.max(Math.floor(16_300 / (bytes + 20)), 1) * Math.min(partitions, 32);
      const perBatch = perRequest / Math.min(partitions, 32);
      const partitionAt = n => Math.floor(n / perBatch) % partitions;
      await rig.topic.publish(partitions * length, message, { partitionAt, perRequest });
      await rig.call('drain', partitions * length);
      const sample = message();

      return {
        'fetched ÷ handled':
          rig.topic.fetchedBytes() / (partitions * length * (sample.id.length + JSON.stringify(sample).length)),
      };
    },
  },

  'kafka-memory': {
    title: 'Memory of a Kafka consumer',
    description:
      'One consumer handles a backlog of a million records in batches of 50, and inserts a row for each. The failing record is the first of its partition, and is retried throughout. Memory is sampled after a garbage collection at each tenth, and growth is the largest sample minus the first.',
    shape: alone,
    limitMs: 1_800_000,
    variants: [ours, variant('ours', 'default', { note: 'behind a failing record', failingId: 'failing' })],
    async run(rig, { failingId }) {
      const total = rig.scaled(1_000_000) + (failingId ? 1 : 0);
      await rig.topic.publish(total, n => (n === 0 && failingId ? orderPaid(failingId) : newMessage()));
      const sampled = await rig.run('sampleMemory', { count: 1_000_000 });
      await rig.topic.checkLag(failingId ? Math.ceil(total / 2) : 0);

      return {
        records: sampled.done,
        'heap, MiB': sampled.heapMiB,
        'heap growth, MiB': sampled.heapGrowthMiB,
        'RSS, MiB': sampled.rssMiB,
        'RSS growth, MiB': sampled.rssGrowthMiB,
      };
    },
  },
};

export async function drainKafka(rig, options) {
  const { recordBytes } = rig.shape;
  const [message, batching] = recordBytes ? [messageOf(recordBytes), { perRequest: 10 }] : [newMessage];
  await rig.topic.publish(rig.scaled(options.count), message, batching);
  const measured = await rig.run('drainKafka', options);
  // The next turn would otherwise begin with duplicates.
  await rig.topic.checkLag(0);

  return measured;
}

function beside(note, busy, each, options) {
  return variant('ours', 'default', { note, partitions: busy + 1, each, ...options });
}

function backlog(note, partitions, each, bytes) {
  return variant('ours', 'default', { note, partitions, each, bytes });
}

/** Returns a function that makes messages of about this size. */
function messageOf(bytes) {
  const padding = 'x'.repeat(bytes - 190);

  return (_, id = randomUUID()) => ({ ...orderPaid(id), content: JSON.stringify({ id, padding }) });
}

function relay(label, key, count) {
  return async rig => ({ [`${label}: messages/s`]: (await rig.run('relay', { count, key })).rate });
}

function newMessage() {
  return orderPaid(randomUUID());
}
