import { randomUUID } from 'node:crypto';
import { defineJob, Jobs } from '../../dist/index.mjs';
import { inParallel } from '../../host/in-parallel.mjs';
import { heapSampler } from '../../measure/heap.mjs';
import { range } from '../../measure/numbers.mjs';
import { bookPayment, insertPayment, orderPaid } from './payments.mjs';

export { ormOptions } from '../ours.mjs';

const receipt = defineJob()({ name: 'receipt' });

export function open({ orm, callers, onEffect }) {
  const jobs = new Jobs({ orm });
  const handler = jobs.handler(receipt, async job => {
    await job.transactional(em => bookPayment(em, job.payload.id));
    onEffect();
  });

  return {
    prepare: () => orm.migrator.up(),
    consume: id => jobs.unitOfWork.consume(orderPaid(id), 'billing', unit => handleMessage(unit, { id })),
    startJobs: () => jobs.executor({ handlers: [handler], ...(callers && { concurrency: callers }) }).start(),

    async subscribe({ servers, ...source }) {
      const { nats } = await import('../../dist/nats.mjs');
      const consumer = await nats({ connection: { servers } }).consume(jobs, source, handleMessage);
      return () => consumer.stop();
    },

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

async function handleMessage(unit, { id }) {
  insertPayment(unit.em, id);
  await unit.stage(receipt.create({ id }, { id }));
  unit.outbox.add({ id: `${id}:booked`, name: 'payment.booked', version: '1', content: JSON.stringify({ id }) });
}
