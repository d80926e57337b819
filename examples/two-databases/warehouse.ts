import { z } from 'zod';
import { defineWorkflow, type Jobs } from '../../src/index.ts';
import type { nats } from '../../src/transports/nats/index.ts';
import { LedgerEntry } from './database.ts';

const fulfil = defineWorkflow({
  name: 'order.fulfil',
  schema: z.object({ orderId: z.string() }),
  steps: ['reserve', 'ship'],
});

/** Starts the warehouse's consumer and executor, and returns a function that stops them. */
export async function startWarehouse(jobs: Jobs, broker: ReturnType<typeof nats>): Promise<() => Promise<void>> {
  const handler = jobs.handler(fulfil, async job => {
    const { orderId } = job.payload;
    await job.transactionalStep('reserve', async em => void em.persist(new LedgerEntry(orderId, 'reserved')));
    await job.transactionalStep('ship', async em => void em.persist(new LedgerEntry(orderId, 'shipped')));
  });

  const source = { stream: 'warehouse', durable: 'warehouse' };
  // The job commits with the message's receipt, so a redelivery stages no second job.
  await broker.consume(jobs, source, async (unit, message) => {
    await unit.stage(fulfil.createFromJson(message.content));
  });
  const executor = jobs.executor({ handlers: [handler] });
  await executor.start();

  return () => jobs.stop();
}
