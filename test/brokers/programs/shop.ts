import { sleep } from '../../../src/core/loops/waiting.ts';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { runUntilTerminated } from '../../faults/processes/programs/run-until-terminated.ts';
import { openOrm } from '../../support/orm.ts';
import { brokerAt } from './broker-at.ts';

// Takes as many orders as the table `demand` says, each in one commit with its message, and relays the messages.
const [dbName, url] = process.argv.slice(2) as [string, string];
const orm = await openOrm('postgresql', jobEntities, { dbName });
const jobs = new Jobs({ orm });
const relay = jobs.relay({ transport: brokerAt(url).transport, timeout: '1s', pollInterval: '200ms' });
const stopping = new AbortController();
const ordering = takeOrders();

await runUntilTerminated(
  {
    start: () => relay.start(),
    async stop() {
      stopping.abort();
      await ordering;
      await relay.stop();
    },
  },
  orm,
);

async function takeOrders(): Promise<void> {
  while (!stopping.signal.aborted) {
    const count = await jobs.unitOfWork.execute(async ({ em, outbox }) => {
      // The lock waits for a commit that a killed predecessor has already sent.
      const [demand] = await em.execute<{ orders: number }[]>('select orders from demand for update');
      const [row] = await em.execute<{ taken: number }[]>('select count(*)::int as taken from shop_order');
      const orders = Array.from(
        { length: Math.min(20, demand!.orders - row!.taken) },
        (_, index) => row!.taken + index + 1,
      );
      for (const order of orders) {
        await em.execute(`insert into shop_order values (${order})`);
        const message = {
          id: `order-${order}`,
          name: 'order.placed',
          version: '1',
          content: JSON.stringify({ order }),
        };
        outbox.add(message, { destination: 'warehouse', key: order % 2 === 0 ? `customer-${order % 50}` : null });
      }
      return orders.length;
    });
    if (count === 0) await sleep(100, stopping.signal);
  }
}
