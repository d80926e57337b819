import type { EntityManager } from '@mikro-orm/core';
import { randomUUID } from 'node:crypto';
import { defineWorkflow, type Jobs, type Transport } from '../../src/index.ts';
import { LedgerEntry } from './database.ts';

const checkOut = defineWorkflow<{ orderId: string }>()({ name: 'order.check-out', steps: ['charge', 'hand-over'] });

export async function placeOrder(em: EntityManager, jobs: Jobs): Promise<void> {
  const orderId = randomUUID();

  await em.transactional(async em => {
    em.persist(new LedgerEntry(orderId, 'placed'));
    await jobs.stage(em, checkOut.create({ orderId }));
  });
}

/** Starts the shop's executor and relay, and returns a function that stops them. */
export async function startShop(jobs: Jobs, transport: Transport): Promise<() => Promise<void>> {
  const handler = jobs.handler(checkOut, async job => {
    const { orderId } = job.payload;
    await job.transactionalStep('charge', async em => void em.persist(new LedgerEntry(orderId, 'charged')));

    // No transaction spans both databases, so the workflow continues through a message that commits with this step.
    await job.transactionalStep('hand-over', async em => {
      const message = { id: `${orderId}:paid`, name: 'order.paid', version: '1', content: JSON.stringify({ orderId }) };
      await jobs.outbox.add(em, message, { destination: 'warehouse' });
    });
  });

  const executor = jobs.executor({ handlers: [handler] });
  const relay = jobs.relay({ transport });
  await executor.start();
  await relay.start();

  return () => jobs.stop();
}
