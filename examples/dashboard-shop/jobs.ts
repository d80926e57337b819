import { setTimeout as wait } from 'node:timers/promises';
import { z } from 'zod';
import { defineJob, defineWorkflow, PermanentError, type Jobs } from '../../src/index.ts';

const subject = ({ orderId }: { orderId: string }) => `order:${orderId}`;

export const chargeCard = defineJob({
  name: 'card.charge',
  subject,
  version: '2',
  queue: 'billing',
  maxAttempts: 3,
  retry: { base: '50ms', factor: 1 },
  result: z.object({ chargeId: z.string(), token: z.string() }),
  schema: z.object({ orderId: z.string(), amount: z.number().positive(), card: z.object({ number: z.string() }) }),
});
export const sendReceipt = defineJob<{ orderId: string; customerId: number }>()({
  name: 'receipt.send',
  subject,
  queue: 'mail',
});
export const remindCustomer = defineJob<{ orderId: string }>()({ name: 'reminder.send', subject, queue: 'mail' });
export const buildReport = defineJob<{ month: string }>()({ name: 'report.build', queue: 'reports' });
export const exportOrders = defineJob<{ year: number }>()({ name: 'orders.export', queue: 'exports' });
export const recountStock = defineJob<{ warehouse: string }>()({ name: 'stock.recount', queue: 'stock' });
export const syncStock = defineJob<{ warehouse: string }>()({
  name: 'stock.sync',
  queue: 'stock',
  onFailure: recountStock,
});
export const bookPickup = defineJob<{ orderId: string }>()({ name: 'pickup.book', subject, retry: { base: '10m' } });
export const printInvoice = defineJob<{ orderId: string }>()({ name: 'invoice.print', subject, queue: 'printing' });
export const importCatalog = defineJob<{ supplier: string }>()({
  name: 'catalog.import',
  queue: 'stock',
  limit: { key: ({ supplier }) => `supplier:${supplier}`, concurrency: 1, rate: { max: 2, per: '1h' } },
});
export const refundOrder = defineWorkflow<{ orderId: string }>()({
  name: 'order.refund',
  subject,
  queue: 'billing',
  steps: ['quote', 'refund'],
  signals: { approved: z.object({ by: z.string() }) },
});
export const packParcel = defineJob<{ parcel: number }>()({ name: 'parcel.pack' });
export const fulfilOrder = defineWorkflow<{ orderId: string }>()({
  name: 'order.fulfil',
  subject,
  maxAttempts: 3,
  retry: { base: '10ms', factor: 1 },
  steps: ['reserve', 'split', 'parcels', 'label', 'notify'],
});

export const definitions = [chargeCard, sendReceipt, remindCustomer, buildReport, exportOrders, recountStock, syncStock, bookPickup, printInvoice, importCatalog, refundOrder, packParcel, fulfilOrder]; // prettier-ignore

let labelRequests = 0;

/** `printInvoice` deliberately has no handler. */
export function handlersOf(jobs: Jobs) {
  return [
    jobs.handler(chargeCard, ({ payload: { orderId }, attempt }) => charge(Number(orderId), attempt)),
    jobs.handler(sendReceipt, async job => {
      const { orderId, customerId } = job.payload;
      job.log(`Sending the receipt for order ${orderId} to customer-${customerId}@example.org`);
      await wait(3);
      // This mailbox is full only for the original job, so running it again delivers the receipt.
      const isFull = customerId === 42 && job.id === `order-${orderId}:receipt`;
      job.log(`The mail server answered ${isFull ? '552 Mailbox full' : '250 OK'}`);
    }),
    jobs.handler(remindCustomer, () => wait(3)),
    jobs.handler(buildReport, () => wait(2000)),
    jobs.handler(syncStock, () => wait(1000)),
    jobs.handler(importCatalog, () => wait(3)),
    jobs.handler(recountStock, () => wait(3)),
    jobs.handler(bookPickup, () => Promise.reject(new Error('The carrier answered 503 Service Unavailable'))),
    jobs.handler(refundOrder, async job => {
      const quote = await job.step('quote', () => ({ amount: 52.5 }));
      const approval = await job.waitForSignal('approved', { timeout: '3d' });
      if (approval !== null) await job.step('refund', () => quote);
    }),
    jobs.handler(packParcel, () => wait(3)),
    jobs.handler(fulfilOrder, async job => {
      await job.step('reserve', () => ({ warehouse: 'north' }));
      await job.transactionalStep('split', async em => {
        await job.stageBatch(
          em,
          'parcels',
          [1, 2].map(parcel => packParcel.create({ parcel }, { id: `${job.id}:parcel-${parcel}` })),
        );
      });
      await job.waitForBatch('parcels', { timeout: '1d' });
      await job.step('label', () => {
        // The outage outlasts the job's attempts, and is over when an operator retries it.
        if (++labelRequests <= 3) throw new Error('The label service answered 502 Bad Gateway');
        return { tracking: 'JD0146' };
      });
      await job.step('notify', () => wait(3));
    }),
    jobs.handler(exportOrders, async job => {
      for (let percent = 1; percent <= 100; percent++) {
        job.progress(percent, `${(percent * 120).toLocaleString('en')} of 12,000 orders`);
        await wait(3000, undefined, { signal: job.signal });
      }
    }),
  ];
}

/** Some charges fail: one kind permanently, the other with a delayed retry. They succeed when they run again. */
async function charge(order: number, attempt: number) {
  await wait(5 + (order % 8));
  if (order % 11 === 0 && attempt === 1) {
    throw new PermanentError('The card was declined: insufficient funds');
  }
  if (order % 50 > 44 && attempt <= 3) {
    throw new Error('connect ECONNREFUSED 10.0.0.7:443');
  }

  return { chargeId: `ch_${order}`, token: `tok_${order * 7919}` };
}
