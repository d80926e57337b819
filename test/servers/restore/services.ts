import { defineEntity, MikroORM, p } from '@mikro-orm/postgresql';
import { z } from 'zod';
import { defineJob, defineMessage, jobEntities, Jobs, messageHandler, type Message } from '../../../src/index.ts';
import { runSample, sampleWith } from '../../project/docs/support/run-sample.ts';
import { Log } from '../../executor/support/log.ts';
import { createTables, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { emptyDatabase, type Defer } from './backups.ts';
import { page, type Broker } from './brokers.ts';

const chargeCard = defineJob<{ orderId: string }>()({ name: 'card.charge' });

/** Has no unique order id, so that a repeated effect is a second row. */
class Payment {
  id!: number;
  orderId: string;

  constructor(orderId: string) {
    this.orderId = orderId;
  }
}

const entities = [
  ...jobEntities,
  defineEntity<Payment>({
    class: Payment,
    name: 'Payment',
    tableName: 'payment',
    properties: { id: p.integer().primary().autoincrement(), orderId: p.string() },
  }),
];

export interface App {
  readonly orm: TestOrm;
  readonly jobs: Jobs;
  readonly log: Log;
}

/** @param aheadMs how far the application's clock is ahead */
export async function openApp(defer: Defer, clientUrl: string, aheadMs = 0): Promise<App> {
  const orm = await MikroORM.init({ clientUrl, entities });
  defer(() => orm.close(true));
  const log = new Log();
  const clock = { now: () => (Date.now() + aheadMs) * 1000 };

  return { orm, log, jobs: new Jobs({ orm, logger: log, ...(aheadMs !== 0 && { clock }) }) };
}

export async function createApp(defer: Defer, url: string): Promise<App> {
  const app = await openApp(defer, url);
  await createTables(app.orm);

  return app;
}

export async function paymentsOf({ orm }: App): Promise<string[]> {
  return (await orm.em.fork().findAll(Payment)).map(({ orderId }) => orderId).sort();
}

export function untilSent({ jobs }: App): Promise<void> {
  return until(async () => (await jobs.outbox.counts()).pending === 0);
}

type Handle = (unit: never, message: Message) => Promise<unknown>;

let count = 0;

/**
 * Starts a shop, which sends `placed` and receives `booked`, and whose database is never restored. `startBilling()` runs the
 * manual's handler between the two.
 */
export async function startShop(defer: Defer, broker: Broker, ids: 'derived' | 'generated' = 'derived') {
  const since = new Date(Date.now() - 86_400_000);
  const prefix = `order.${++count}`;
  const [consumer, name] = [`billing-${count}`, `${prefix}.placed`];
  const source = await broker.subscribe(consumer, name);
  const ownSource = await broker.subscribe(`shop-${count}`, `${prefix}.booked`);

  const sample = sampleWith(page, 'messageHandler(').replaceAll("'order.", `'${prefix}.`);
  const book = await runSample<Handle>(
    ids === 'derived' ? sample : sample.replace(/, \{ id: `.*` \}/g, ''),
    { defineMessage, messageHandler, z, Payment, chargeCard },
    'book',
  );
  const placed = defineMessage<{ orderId: string }>()({ name, key: ({ orderId }) => orderId });

  const app = await createApp(defer, await emptyDatabase(defer));
  const announced: string[] = [];
  /** The bank charges once per idempotency key. */
  const charges = new Map<string, string>();
  const relay = app.jobs.relay({ transport: broker.client(app.log) });
  await relay.start();
  defer(() => relay.stop());
  const listener = await broker.client(app.log).consume(app.jobs, ownSource, (_: unknown, { content }: Message) => {
    announced.push((JSON.parse(content) as { orderId: string }).orderId);
  });
  defer(() => listener.stop());

  return {
    ...app,
    consumer,
    bookedName: `${prefix}.booked`,
    announced: () => announced.toSorted(),
    charged: () => [...charges.values()].sort(),
    /** Goes back to a day before the backup. */
    rewind: () => broker.rewind({ consumer, name, since, sender: { ...app, driver: 'postgresql' } }),

    async place(orderIds: readonly string[]) {
      const messages = orderIds.map(orderId => placed.create({ orderId }, { id: `${prefix}:${orderId}` }));
      await app.jobs.outbox.addAndFlush(app.orm.em.fork(), messages);
      await untilSent(app);
    },
    idOf: (orderId: string) => `${prefix}:${orderId}`,

    /** @param before runs before the handler, and may throw */
    async startBilling({ jobs, log }: App, before: (orderId: string) => void = () => {}) {
      const charge = jobs.handler(chargeCard, job => void charges.set(job.id, job.payload.orderId));
      const parts = [jobs.executor({ handlers: [charge] }), jobs.relay({ transport: broker.client(log) })];
      await Promise.all(parts.map(part => part.start()));
      const running = await broker.client(log).consume(jobs, source, ((unit, message) => {
        before((JSON.parse(message.content) as { orderId: string }).orderId);
        return book(unit, message);
      }) satisfies Handle);
      const stop = () => Promise.all([running, ...parts].map(part => part.stop()));
      defer(stop);

      return { stop };
    },

    /** Waits until billing has these orders' payments and no work, and the shop has received all that billing has sent. */
    async untilDone(billing: App, orderIds: readonly string[]) {
      await until(async () => {
        const payments = await paymentsOf(billing);
        return orderIds.every(orderId => payments.includes(orderId));
      });
      await until(async () => {
        const { byState } = await billing.jobs.admin.counts();
        return byState.queued + byState.running === 0;
      });
      await untilSent(billing);

      const { messages } = await billing.jobs.outbox.list({ states: ['sent'] });
      const processed = "select message_id as id from durable_inbox_message where state = 'processed'";
      await until(async () => {
        const receipts = await app.orm.em.fork().execute<Array<{ id: string }>>(processed);
        return messages.every(({ id }) => receipts.some(receipt => receipt.id === id));
      });
    },
  };
}
