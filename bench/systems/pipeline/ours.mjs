import { randomUUID } from 'node:crypto';
// Named imports would fail with the build of a commit that has no batches.
import * as library from '../../dist/index.mjs';
import { inParallel } from '../../host/in-parallel.mjs';
import { heapSampler } from '../../measure/heap.mjs';
import { range } from '../../measure/numbers.mjs';
import { bookPayment, bookPayments, insertPayment, orderPaid } from './payments.mjs';

export { ormOptions } from '../ours.mjs';

const receipt = library.defineJob()({ name: 'receipt', onInterrupt: 'requeue' });

/** The executor and the consumer have default options. */
export function open({ orm, callers, size, isWrapped, onEffects }) {
  const jobs = new library.Jobs({ orm });
  const { handleJobs, handleMessages } = size
    ? (isWrapped ? wrappedHandlers : batchHandlers)(size)
    : singleHandlers(onEffects);
  // A batch's callback returns before the commit, so only the event tells when an effect is committed.
  if (size) jobs.events.subscribe(({ event }) => event === 'attempt_settled' && onEffects(1));

  return {
    prepare: () => orm.migrator.up(),
    consume: id => jobs.unitOfWork.consume(orderPaid(id), 'billing', unit => handleMessages(unit, { id })).then(check),
    async consumeBatch(ids) {
      const results = await jobs.unitOfWork.consumeBatch(ids.map(orderPaid), 'billing', handleMessages);
      results.forEach(check);
    },

    async startJobs() {
      const executor = jobs.executor({ handlers: [jobs.handler(receipt, handleJobs)] });
      await executor.start();
      return () => executor.stop();
    },

    async subscribe({ servers, ...source }) {
      const { nats } = await import('../../dist/nats.mjs');
      const broker = nats({ connection: { servers } });
      const consumer = await broker.consume(jobs, source, handleMessages);
      return () => consumer.stop().then(() => broker.close());
    },

    async subscribeToKafka({ brokers, topic }, onRecord) {
      const { kafka } = await import('../../dist/kafka.mjs');
      const broker = kafka({ connection: { 'bootstrap.servers': brokers.join() } });
      const filter = () => (onRecord(), true);
      const consumer = await broker.consume(jobs, { group: topic, topics: [topic], filter }, handleMessages);
      return () => consumer.stop().then(() => broker.close());
    },

    rowsPerMessage: [
      'durable_outbox_message',
      `durable_inbox_message where state = 'processed'`,
      `durable_job where state = 'succeeded'`,
      'durable_job_attempt',
    ],

    /** All calls share one signal, like an application's shutdown signal, which must retain nothing of them. */
    async sampleHeap({ count }) {
      const { signal } = new AbortController();
      const heap = heapSampler(count);

      await inParallel(callers, range(count), async () => {
        await jobs.unitOfWork.consume(orderPaid(randomUUID()), 'billing', async () => heap.advance(1), { signal });
      });
      return heap.result();
    },
  };
}

function singleHandlers(onEffects) {
  return {
    handleMessages: async (unit, { id }) => void (await unit.stage(addPayment(unit, id))),
    handleJobs: async job => {
      await job.transactional(em => bookPayment(em, job.payload.id));
      onEffects(1);
    },
  };
}

/** The work of the single handlers, in a loop. */
function wrappedHandlers(size) {
  const forEach = async (em, batch, handleOne) => {
    for (const member of batch) {
      await handleOne(member);
      await em.flush();
      em.clear();
    }
  };

  return {
    handleMessages: library.messageBatchHandler({ size }, (unit, messages) =>
      forEach(unit.em, messages, ({ id }) => unit.stage(addPayment(unit, id))),
    ),
    handleJobs: library.transactionalBatch({ size }, (em, batch) =>
      forEach(em, batch, job => bookPayment(em, job.payload.id)),
    ),
  };
}

function batchHandlers(size) {
  return {
    handleMessages: library.messageBatchHandler({ size }, async (unit, messages) => {
      await unit.stage(messages.map(({ id }) => addPayment(unit, id)));
    }),
    handleJobs: library.transactionalBatch({ size }, (em, batch) => {
      const ids = batch.map(job => job.payload.id);
      return bookPayments(em, ids);
    }),
  };
}

/** Adds a message's row and outbox message to the unit, and returns its job. */
function addPayment(unit, id) {
  insertPayment(unit.em, id);
  unit.outbox.add({ id: `${id}:booked`, name: 'payment.booked', version: '1', content: JSON.stringify({ id }) });
  return receipt.create({ id }, { id });
}

function check({ outcome, error }) {
  if (outcome !== 'processed') throw error ?? new Error(`Expected a message to be processed, got ${outcome}.`);
}
