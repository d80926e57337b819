import { Migrator } from '@mikro-orm/migrations';
import { MikroORM } from '@mikro-orm/sqlite';
import { setTimeout as wait } from 'node:timers/promises';
import { jobMigrations } from '../../migrations/index.ts';
import { jobEntities, Jobs, PermanentError, type Transport } from '../../src/index.ts';
import { ShopClock } from './clock.ts';
import { bookPickup, buildReport, chargeCard, exportOrders, fulfilOrder, handlersOf, importCatalog, printInvoice, refundOrder, remindCustomer, sendReceipt, syncStock } from './jobs.ts'; // prettier-ignore

/** The number of orders in each five-minute period of the last three hours. */
const earlierOrders = [2, 2, 3, 3, 4, 5, 5, 6, 5, 4, 4, 3, 3, 4, 5, 6, 7, 7, 6, 5, 5, 4, 4, 5, 6, 6, 5, 4, 4, 3, 3, 4, 5, 6, 5, 4]; // prettier-ignore
const fiveMinutes = 300_000;
const silent = { info: () => {}, warn: () => {}, error: () => {} };

/**
 * Creates an in-memory shop with three hours of history: succeeded, failed, waiting and recurring jobs.
 *
 * @param today the current time
 * @param periods the number of five-minute periods since the shop opened
 */
export async function openShop(today = new Date(), periods = earlierOrders.length) {
  const clock = new ShopClock(today, periods * fiveMinutes);
  const orm = await MikroORM.init({
    dbName: ':memory:',
    entities: jobEntities,
    extensions: [Migrator],
    migrations: { migrationsList: [...jobMigrations], snapshot: false, silent: true },
  });
  await orm.migrator.up();
  // Short backoffs let a message fail three times while the shop opens.
  const unitOfWork = { retry: { base: '1ms', factor: 500, jitter: 0 }, busyCheckEvery: '10ms' } as const;
  const jobs = new Jobs({ orm, clock, logger: silent, unitOfWork });

  let orders = 0;
  const order = async (): Promise<void> => {
    const orderId = String(++orders);
    const about = { metadata: { orderId } };
    const charge = chargeCard.create(
      { orderId, amount: 12.5 + (orders % 9) * 8, card: { number: '4111111111111111' } },
      { id: `order-${orderId}:charge`, ...about },
    );
    const receipt = sendReceipt.create(
      { orderId, customerId: 1 + ((orders * 7) % 100) },
      { id: `order-${orderId}:receipt`, after: [charge], ...about },
    );
    await jobs.submit([charge, receipt]);
  };

  // Generate the history.
  const earlier = jobs.executor({ handlers: handlersOf(jobs), lease: false, drainTimeout: '1ms', abortGrace: '1ms' });
  await earlier.start();
  for (const count of earlierOrders.slice(0, periods)) {
    await Promise.all(Array.from({ length: count }, order));
    await idle(jobs);
    clock.advance(fiveMinutes);
  }
  await jobs.submit(fulfilOrder.create({ orderId: '9' }, { id: 'order-9:fulfil', metadata: { orderId: '9' } }));
  await idle(jobs);
  await jobs.submit(syncStock.create({ warehouse: 'north' }, { id: 'stock-north' }));
  await wait(50);
  await earlier.stop(); // interrupts a job that isn't safe to requeue automatically

  const executor = jobs.executor({ handlers: handlersOf(jobs), concurrency: 4, name: 'worker-1', drainTimeout: '1s' });
  await executor.start();
  await addWaitingJobs(jobs, clock);
  await addMessages(jobs, orm);

  return {
    jobs,
    orm,
    clock,
    order,
    close: async () => {
      await executor.stop();
      await orm.close(true);
    },
  };
}

/** Checks twice, because one job may start just as another one ends. */
async function idle(jobs: Jobs): Promise<void> {
  for (let seen = 0; seen < 2; seen++) {
    const { count } = await jobs.admin.count({ states: ['queued', 'awaiting', 'running'] });
    if (count > 0) {
      seen = -1;
      await wait(5);
    }
  }
}

/** Adds jobs that wait for a delay, a retry, a paused queue, a limit, a signal, another job or a missing handler. */
async function addWaitingJobs(jobs: Jobs, clock: ShopClock): Promise<void> {
  await jobs.queues.pause('reports', { actor: 'ben@example.org' });
  await jobs.queues.limit('exports', 1, { actor: 'ann@example.org' });
  await jobs.limits.pause('supplier:globex', { actor: 'ben@example.org' });
  await jobs.limits.set('supplier:initech', { concurrency: 3 }, { actor: 'ann@example.org' });

  const inThreeDays = new Date(clock.now() / 1000 + 3 * 86_400_000);
  const thisYear = exportOrders.create({ year: 2026 }, { id: 'export-2026' });
  await jobs.submit([
    thisYear,
    exportOrders.create({ year: 2025 }, { id: 'export-2025' }),
    buildReport.create({ month: '2026' }, { id: 'report-2026', after: [thisYear] }),
    ...['10', '11', '12'].map(month => buildReport.create({ month: `2026-${month}` }, { id: `report-2026-${month}` })),
    ...[1, 2, 3].map(part => importCatalog.create({ supplier: 'acme' }, { id: `catalog-acme-${part}` })),
    importCatalog.create({ supplier: 'globex' }, { id: 'catalog-globex' }),
    bookPickup.create({ orderId: '8' }, { id: 'order-8:pickup', metadata: { orderId: '8' } }),
    printInvoice.create({ orderId: '7' }, { id: 'order-7:invoice', metadata: { orderId: '7' } }),
    refundOrder.create({ orderId: '5' }, { id: 'order-5:refund', metadata: { orderId: '5' } }),
    remindCustomer.create(
      { orderId: '77' },
      { id: 'order-77:reminder', metadata: { orderId: '77' }, notBefore: inThreeDays },
    ),
    syncStock.create(
      { warehouse: 'east' },
      { notBefore: inThreeDays, dedupe: { key: 'east', replace: true, maxDelay: '2h' } },
    ),
  ]);

  await jobs.recurring.upsert('monthly-report', {
    cron: '0 6 1 * *',
    timeZone: 'Europe/Berlin',
    job: buildReport.create({ month: 'last' }, { id: 'monthly-report' }),
  });
  await jobs.recurring.upsert('stock-south', {
    every: '5m',
    job: syncStock.create({ warehouse: 'south' }, { id: 'stock-south' }),
  });
}

/** Adds an outgoing message that the receiver rejects, a dead letter, and a payment whose handler keeps failing. */
async function addMessages(jobs: Jobs, orm: MikroORM): Promise<void> {
  const toPartner: Transport = {
    publish: messages =>
      Promise.resolve(messages.map(({ id }) => (id.startsWith('order-7:') ? new PermanentError('422 unknown item') : undefined))), // prettier-ignore
  };
  const captured = {
    id: '0197f3c2-5b1e-7c3a-9d10-6f0e8a7b5c11',
    name: 'payment.captured',
    version: '1',
    content: JSON.stringify({ orderId: '42', amount: 60.5, currency: 'CHF', cardToken: 'tok_9f8e7d6c' }),
  };
  const relay = jobs.relay({ transport: toPartner });
  await relay.start();
  await orm.em.fork().transactional(async em => {
    for (const orderId of ['6', '7', '8']) {
      const content = JSON.stringify({ orderId });
      await jobs.outbox.add(em, { id: `order-${orderId}:placed`, name: 'order.placed', version: '1', content });
    }
    await jobs.outbox.add(em, captured, { key: 'order:42', correlationId: 'checkout-9c1d' });
  });
  while ((await jobs.outbox.counts()).pending > 0) {
    await wait(5);
  }
  await relay.stop();

  const paid = { id: 'payment-12', name: 'payment.received', version: '1', content: '{"orderId":"4711"}' };
  await jobs.unitOfWork.consume(paid, 'billing', () => {
    throw new PermanentError('there is no order 4711');
  });

  // Stands in for a broker, which redelivers a message after each backoff.
  for (let delivery = 0; delivery < 3; delivery++) {
    const book = () => Promise.reject(new Error('the ledger has no account for CHF'));
    await jobs.unitOfWork.consume(captured, 'billing', book).catch(() => {});
  }
}
