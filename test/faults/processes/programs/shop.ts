import type { EntityManager } from '@mikro-orm/core';
import { createInterface } from 'node:readline';
import { Jobs, messageHandler, routeMessages } from '../../../../src/index.ts';
import { nats } from '../../../../src/transports/nats/index.ts';
import { openOrm, type Driver } from '../../../support/orm.ts';
import { definitionsOf, Effect, entities, type Release } from '../support/shop-releases.ts';

// One process of a shop's release. It obeys the commands on its input, and confirms each.
const [driver, dbName, servers, releaseText] = process.argv.slice(2) as [Driver, string, string, string];
const release = Number(releaseText) as Release;
const { bookCoupon, fulfil, orderPlaced, orderPaid, sendReceipt, post, report } = definitionsOf(release);

const orm = await openOrm(driver, entities, { dbName });
const jobs = new Jobs({ orm });
const broker = nats({ connection: { servers } });

const effect = (kind: string, subject: string, value: unknown) => async (em: EntityManager) => {
  em.create(Effect, { kind, subject, value: String(value), release });
};
const centsOf = (price: { euros: number; cents: number }) => (release === 1 ? price.euros * 100 : price.cents);

const handlers = [
  jobs.handler(bookCoupon, job => job.transactional(effect('coupon', job.payload.order, job.payload.coupon))),
  jobs.handler(sendReceipt, job => job.transactional(effect('receipt', job.payload.order, centsOf(job.payload)))),
  jobs.handler(post, job => job.transactional(effect('ledger', job.payload.order, ''))),
  jobs.handler(fulfil, async job => {
    await job.transactionalStep('reserve', effect('reserved', job.payload.order, job.payload.coupon));
    await job.sleep('cool-off', '1s');
    await job.transactionalStep('ship', effect('shipped', job.payload.order, job.payload.coupon));
  }),
  jobs.handler(report, job => {
    const days = release < 3 ? job.payload.weeks * 7 : job.payload.days;
    return job.transactional(effect('report', `${job.scope}/${job.id}`, days));
  }),
];

const router = routeMessages([
  messageHandler(orderPlaced, (unit, { payload }) => effect('placed', payload.order, payload.coupon)(unit.em)),
  messageHandler(orderPaid, async (unit, { payload }) => {
    await effect('paid', payload.order, centsOf(payload))(unit.em);
    await unit.stage(sendReceipt.create(payload));
  }),
]);

const commands = {
  async work() {
    await jobs.executor({ handlers, pollInterval: 200, maintenanceInterval: 200 }).start();
    await jobs.relay({ transport: broker, pollInterval: 200 }).start();
    await broker.consume(jobs, { stream: 'events', durable: 'billing' }, router);
  },
  stop: () => jobs.stop(),
  signUp: (tenant: string) =>
    jobs.scope(tenant).recurring.upsert('report', { every: '1s', job: report.create({ weeks: 2 }) }),
  order: (order: string) =>
    orm.em.fork().transactional(async em => {
      const withCoupon = { order, coupon: release === 1 ? 'WELCOME' : null };
      const price = release === 1 ? { order, euros: 5 } : { order, cents: 500 };

      await jobs.stage(em, [bookCoupon.create(withCoupon), fulfil.create(withCoupon), post.create({ order })]);
      await jobs.outbox.add(em, orderPlaced.create(withCoupon));
      await jobs.outbox.add(em, orderPaid.create(price));
    }),
};

jobs.stopOnSignals();
const lines = createInterface(process.stdin.ref())[Symbol.asyncIterator]();
console.log('ready');

for await (const line of lines) {
  const [command, argument] = line.split(' ') as [keyof typeof commands, string];
  await commands[command](argument);
  console.log(`done: ${line}.`);
}
