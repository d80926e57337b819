// Our relay and our consumer on Kafka, each by itself.
import { setTimeout as sleep } from 'node:timers/promises';
import { Jobs, messageBatchHandler } from '../dist/index.mjs';
import { kafka } from '../dist/kafka.mjs';
import { insertMessages } from '../growth/outgoing-messages.mjs';
import { heapSampler } from '../measure/heap.mjs';
import { timed } from '../measure/timed.mjs';
import { relayRate } from '../messaging/outbox.mjs';
import { createPaymentTable } from './pipeline/payments.mjs';

export { ormOptions } from './ours.mjs';

const logger = { info() {}, warn() {}, error: console.error };

export function open({ orm, kafkaAddress: { brokers, topic }, failingId }) {
  const jobs = new Jobs({ orm, logger });
  const broker = kafka({ connection: { 'bootstrap.servers': brokers.join() }, logger });
  let relayed = 0;
  let backlog;

  return {
    async prepare() {
      await orm.migrator.up();
      await orm.em.execute(createPaymentTable);
    },

    async relay({ count, key }) {
      await insertMessages(orm.em, { prefix: `${relayed}-`, count, key, name: topic });
      await orm.em.execute('vacuum (index_cleanup on, analyze) durable_outbox_message');
      relayed += count;

      return { done: count, rate: await relayRate(jobs, count, broker) };
    },

    async checkSent(records) {
      if (records !== relayed) throw new Error(`The topic has ${records} records, for ${relayed} messages.`);
      await checkRows(`durable_outbox_message where state = 'sent'`, relayed);
    },

    /** Returns the percentage of a core. The pause lets V8 finish the collections that follow a start. */
    idle: ({ count, ms }) =>
      consume(count, {}, async () => {
        await sleep(ms / 4);
        const { nodeMicros } = await timed(ms, () => sleep(ms));
        return nodeMicros / 10;
      }),

    /** Resolves when the first record has been handled. */
    async beginBacklog({ quietTopic, handlerMs }) {
      const first = Promise.withResolvers();
      backlog = { done: 0, quiet: Promise.withResolvers() };
      let sentAt;
      const filter = ({ key, timestamp }) => (String(key).startsWith('quiet-') && (sentAt = timestamp), true);
      backlog.consumer = await broker.consume(
        jobs,
        { group: topic, topics: [topic, quietTopic], filter },
        async (_, { id }) => {
          if (id.startsWith('quiet-')) backlog.quiet.resolve(Date.now() - sentAt);
          else first.resolve(backlog.done++);
          if (handlerMs) await sleep(handlerMs);
        },
      );
      await first.promise;
    },

    /** Resolves with the wait of the next quiet record, in ms. */
    quietWait: () => backlog.quiet.promise.finally(() => (backlog.quiet = Promise.withResolvers())),

    async endBacklog() {
      await backlog.consumer.stop();
      return { done: backlog.done, rssMB: (process.resourceUsage().maxRSS * 1024) / 1e6 };
    },

    drain: count => consume(count, {}, () => {}),

    sampleMemory({ count }) {
      const sampler = heapSampler(count);
      return consume(count, { onBatch: size => sampler.advance(size) }, sampler.result);
    },
  };

  /** Inserts a row for each of `count` records, and calls `work` before it stops the consumer. */
  async function consume(count, { onBatch }, work) {
    const allHandled = Promise.withResolvers();
    let handled = 0;
    const handler = messageBatchHandler({ size: 50 }, async ({ em }, messages) => {
      const ids = messages.map(({ id }) => id);
      if (ids.includes(failingId)) throw new Error('The payment service is down.');

      await em.execute(`insert into payment values ${ids.map(() => '(?, 1)').join()}`, ids);
      onBatch?.(ids.length);
      if ((handled += ids.length) >= count) allHandled.resolve();
    });

    const consumer = await broker.consume(jobs, { group: topic, topics: [topic] }, handler);
    const result = await allHandled.promise.then(work).finally(() => consumer.stop());
    if (handled !== count) throw new Error(`${count} records were handled ${handled} times.`);
    for (const rows of ['payment', `durable_inbox_message where state = 'processed'`]) await checkRows(rows, count);

    return result;
  }

  async function checkRows(rows, expected) {
    const [{ count }] = await orm.em.execute(`select count(*)::int from ${rows}`);
    if (count !== expected) throw new Error(`Expected ${expected} rows in ${rows}, got ${count}.`);
  }
}
