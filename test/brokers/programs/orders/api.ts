// Places the missing orders, four at a time, and exits. It has no transaction of its own, no handler and no broker.
import { closeOrm } from '../../../support/orm.ts';
import { Order, orderCount, orderPaid, orderPlaced } from './model.ts';
import { crashPoint, jobs, orm } from './service.ts';

let placed = await orm.em.fork().count(Order);
orm.em.getEventManager().registerSubscriber({ beforeTransactionCommit: () => crashPoint('before the commit', placed) });

await Promise.all(Array.from({ length: 4 }, placeOrders));
await closeOrm(orm);

async function placeOrders(): Promise<void> {
  while (placed < orderCount) {
    const em = orm.em.fork();
    const order = em.create(Order, { isPrepaid: ++placed % 10 === 0 });

    await jobs.outbox.addAndFlush(em, () => {
      crashPoint("after the order's insert", order.id);
      const payload = { orderId: order.id };
      return order.isPrepaid ? [orderPlaced.create(payload), orderPaid.create(payload)] : orderPlaced.create(payload);
    });
  }
}
