import { afterEach, expect, test } from '@jest/globals';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, type Driver, type TestOrm } from '../support/orm.ts';
import { Effect, entities, Order, orderCount } from './programs/orders/model.ts';
import type { Settings } from './programs/orders/service.ts';
import { topicServers } from './support/topics.ts';

// SERVICES_BROKER=RabbitMQ selects the other broker. SERVICES_LEASES=default waits for the default leases to expire.
const broker = topicServers.find(({ title }) => title === (process.env.SERVICES_BROKER ?? 'NATS'));
if (broker === undefined) throw new Error('SERVICES_BROKER must be NATS or RabbitMQ.');
const hasShortLeases = process.env.SERVICES_LEASES !== 'default';
const patienceMs = hasShortLeases ? 180_000 : 400_000;

const crashesOf = {
  api: { "after the order's insert": 250, 'before the commit': 600 },
  worker: { "after a job's write": 200, "after the broker's confirm": 500 },
  remote: { 'after stage()': 150, 'before the acknowledgement': 400, "after a job's write": 550 },
};

const cleanups: Array<() => Promise<unknown>> = [];
afterEach(async () => {
  while (cleanups.length > 0) await cleanups.pop()!();
});

describeWith(broker.program, broker.find() !== null)(
  `an API, a worker and a remote service with ${broker.title}`,
  () => {
    forEachDriver(driver => {
      test(
        'each order takes effect once everywhere, and reaches a bare client, although all three are killed',
        async () => {
          const server = await broker.start(broker.find()!);
          cleanups.push(() => server.stop());
          const queue = await server.bind('remote', 'order.*', hasShortLeases ? 3000 : undefined);
          const events = await (await server.bind('bare', 'order.*')).collect();
          const [shop, warehouse] = [await database(driver), await database(driver)];
          const on = (orm: TestOrm) => ({ driver, dbName: dbNameOf(orm), url: server.url, hasShortLeases });

          const [api, ...services] = await Promise.all([
            afterCrashes('api', on(shop)),
            afterCrashes('worker', on(shop)),
            afterCrashes('remote', on(warehouse), () => expireReceiverLease(warehouse)),
          ]);
          await expectSuccess(api);
          await Promise.all(services.map(service => service.line('started')));
          // In the order of the flow, so that no duplicate is still on its way.
          await untilIdle(shop);
          await eventually(async () => (await queue.unacknowledged()) === 0, patienceMs);
          await untilIdle(warehouse);
          await Promise.all(services.map(service => service.kill('SIGTERM').then(() => expectSuccess(service))));

          const orders = await shop.em.fork().findAll(Order, { orderBy: { id: 'asc' } });
          const all = orders.map(({ id }) => id);
          const prepaid = orders.filter(({ isPrepaid }) => isPrepaid).map(({ id }) => id);
          expect(all).toHaveLength(orderCount);
          expect(await effectsIn(shop)).toEqual({ reserve: all, invoice: all });
          expect(await effectsIn(warehouse)).toEqual({ placed: all, pack: all, paid: prepaid });
          expect(await warehouse.em.execute('select id from durable_job')).toHaveLength(orderCount);
          expect(queue.deadLetters).toEqual([]);

          // Delivery is at least once, so a client without an inbox may read an event twice.
          const read = () => [...new Set(events.map(({ topic, body }) => `${topic} ${body}`))];
          await eventually(() => read().length >= all.length + prepaid.length);
          const arrivals = read();
          const placed = (id: number) => `order.placed {"orderId":${id}}`;
          const paid = (id: number) => `order.paid {"orderId":${id}}`;
          expect(arrivals.toSorted()).toEqual([...all.map(placed), ...prepaid.map(paid)].toSorted());
          expect(prepaid.filter(id => arrivals.indexOf(paid(id)) < arrivals.indexOf(placed(id)))).toEqual([]);
        },
        2 * patienceMs,
      );
    });
  },
);

async function database(driver: Driver): Promise<TestOrm> {
  const orm = await createOrm(driver, entities, { file: true });
  cleanups.push(() => dropOrm(orm));

  return orm;
}

/** Restarts a program until it has been killed at each of its crash points, and returns the process that follows. */
async function afterCrashes(
  program: keyof typeof crashesOf,
  settings: Omit<Settings, 'crashes'>,
  onCrash?: () => Promise<void>,
): Promise<Child> {
  const crashes: Record<string, number> = { ...crashesOf[program] };

  for (;;) {
    const child = spawnNode(`test/brokers/programs/orders/${program}.ts`, [JSON.stringify({ ...settings, crashes })]);
    cleanups.push(() => child.kill());
    if (Object.keys(crashes).length === 0) return child;

    const { signal } = await child.exited;
    const line = await child.line('crash: ');
    expect(signal).toBe('SIGKILL');
    delete crashes[line.replace('crash: ', '')];
    if (hasShortLeases) await onCrash?.();
  }
}

/** No option shortens that lease, which lasts 20 s. */
async function expireReceiverLease({ em }: TestOrm): Promise<void> {
  await em.execute("update durable_inbox_content set due_at = 0 where consumer = ''");
}

async function expectSuccess(child: Child): Promise<void> {
  const { code, signal } = await child.exited;
  if (code !== 0) throw new Error(`A process ended with ${code ?? signal}.\n${child.stderr()}`);
}

async function untilIdle({ em }: TestOrm): Promise<void> {
  const unfinished = `select 1 from durable_job where state <> 'succeeded'
    union all select 1 from durable_outbox_message where state <> 'sent' limit 1`;

  await eventually(async () => (await em.execute(unfinished)).length === 0, patienceMs);
}

/** The order ids of each kind of effect, in ascending order. */
async function effectsIn({ em }: TestOrm): Promise<Record<string, number[]>> {
  const effects: Record<string, number[]> = {};
  for (const { name, orderId } of await em.fork().findAll(Effect, { orderBy: { orderId: 'asc' } })) {
    (effects[name] ??= []).push(orderId);
  }

  return effects;
}
