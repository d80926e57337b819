import { afterEach, expect, test } from '@jest/globals';
import { jobEntities, Jobs } from '../../src/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { startNatsCluster, startRabbitmqCluster, type ClusterNode } from './support/clusters.ts';
import { NatsServer } from './support/nats-server.ts';
import { RabbitmqServer } from './support/rabbitmq-server.ts';

// A longer run, which prints its stalls: CHAIN_MESSAGES=10000 CHAIN_ROUNDS=3 npm test -- test/brokers/chain.test.ts
const total = Number(process.env.CHAIN_MESSAGES ?? 1200);
const rounds = Number(process.env.CHAIN_ROUNDS ?? 1);
const victims = Array.from({ length: rounds }, () => ['shop', 'warehouse 1', 'leader', 'warehouse 2'] as const).flat();
const patienceMs = 180_000;

// Three nodes of RabbitMQ take long to start, so `npm test -- --suite servers rabbitmq-cluster` runs that variant.
const chosen = process.env.CHAIN_BROKER ?? 'NATS';
const brokers = [
  { title: 'RabbitMQ', programs: RabbitmqServer.find(), start: startRabbitmqCluster },
  { title: 'NATS', programs: NatsServer.find(), start: startNatsCluster },
].filter(({ title, programs }) => title === chosen && programs !== null && drivers.includes('postgresql'));

describeWith('rabbitmq-server nats-server', brokers.length > 0)('across two databases and a three-node cluster', () => {
  const cleanups: Array<() => Promise<unknown>> = [];
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });

  test.each(brokers)(
    'on $title, each message takes effect once, although the producer, the consumers and the leader are killed',
    async ({ title, programs, start }) => {
      const cluster = await start(programs!);
      cleanups.push(() => cluster.stop());
      const shop = await database('shop_order (id integer primary key)', 'demand (orders integer not null)');
      await shop.em.execute('insert into demand values (0)');
      // No unique keys, so that an effect that happens twice has two rows.
      const warehouse = await database(
        'received ("order" integer not null, at timestamptz not null default clock_timestamp())',
        'parcel ("order" integer not null)',
      );
      const spawn = (name: string) =>
        name === 'shop'
          ? started('shop', dbNameOf(shop), cluster.url)
          : started('warehouse', dbNameOf(warehouse), cluster.url);
      const running = new Map<string, Child>();
      await Promise.all(['shop', 'warehouse 1', 'warehouse 2'].map(async name => running.set(name, await spawn(name))));
      const countOf = (table: string) => numberFrom(warehouse, `select count(distinct "order") from ${table}`);
      const demand = (orders: number) => shop.em.execute(`update demand set orders = ${Math.round(orders)}`);

      // Each kill has its own share of the orders: some have arrived, some are in flight, and some are still to come.
      const stalls: string[] = [];
      let crashed: ClusterNode | undefined;
      for (const [index, victim] of victims.entries()) {
        const [before, after] = [index, index + 1].map(shares => Math.round((total * shares) / victims.length));
        if (victim === 'leader') await crashed?.start();
        const leader = victim === 'leader' ? await cluster.leader() : null;
        await demand((before! + after!) / 2);
        await eventually(async () => (await countOf('received')) > before! + (after! - before!) / 10, patienceMs);
        await demand(after!);

        if (leader === null) {
          await running.get(victim)!.kill();
          running.set(victim, await spawn(victim));
        } else {
          await (crashed = leader).crash();
        }
        await eventually(async () => (await countOf('received')) === after, patienceMs);
        stalls.push(`${victim}: ${(await longestGap(warehouse, before!)).toFixed(1)} s`);
      }

      // A duplicate could still be in the outbox or the broker.
      const { outbox } = new Jobs({ orm: shop, notifications: false });
      await eventually(async () => (await outbox.counts()).pending === 0, patienceMs);
      await eventually(async () => (await cluster.backlog()) === 0, patienceMs);
      await eventually(async () => (await countOf('parcel')) === total, patienceMs);
      const exits = await Promise.all([...running.values()].map(child => child.kill('SIGTERM')));

      const orders = Array.from({ length: total }, (_, index) => ({ order: index + 1 }));
      expect(await warehouse.em.execute('select "order" from received order by 1')).toEqual(orders);
      expect(await warehouse.em.execute('select "order" from parcel order by 1')).toEqual(orders);
      expect(await outbox.counts()).toMatchObject({ pending: 0, review: 0 });
      expect(exits.map(({ code }) => code)).toEqual([0, 0, 0]);
      if (process.env.CHAIN_MESSAGES !== undefined) {
        process.stdout.write(`${title}, ${total} messages. Longest stall by victim: ${stalls.join(', ')}\n`);
      }
    },
    600_000 * rounds,
  );

  async function database(...tables: string[]): Promise<TestOrm> {
    const orm = await createOrm('postgresql', jobEntities);
    cleanups.push(() => dropOrm(orm));
    for (const table of tables) await orm.em.execute(`create table ${table}`);

    return orm;
  }

  async function started(program: string, ...args: string[]): Promise<Child> {
    const child = spawnNode(`test/brokers/programs/${program}.ts`, args);
    cleanups.push(() => child.kill());
    await child.line('started');

    return child;
  }
});

/** The longest time in seconds between two arrivals of the orders after this one. */
function longestGap(warehouse: TestOrm, after: number): Promise<number> {
  const gaps = `select at - lag(at) over (order by at) as gap from received where "order" > ${after}`;
  return numberFrom(warehouse, `select extract(epoch from max(gap)) from (${gaps}) as gaps`);
}

async function numberFrom(orm: TestOrm, query: string): Promise<number> {
  const [row] = await orm.em.execute<{ value: string }[]>(`select (${query}) as value`);
  return Number(row!.value);
}
