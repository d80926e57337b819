import { afterEach, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import pg from 'pg';
import { startNatsCluster } from '../brokers/support/clusters.ts';
import { NatsServer } from '../brokers/support/nats-server.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { postgresUrl } from '../support/orm.ts';

const programs = NatsServer.find();
const ordersPerFault = 30;
/** With default options, a dead relay's messages are resent after up to two minutes. */
const patienceMs = 300_000;
const cleanups: Array<() => Promise<unknown>> = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

describeWith('nats-server', programs !== null)('the example with two databases', () => {
  test('each action happens once, although workers, relays, consumers and a broker node are killed', async () => {
    const cluster = await startNatsCluster(programs!);
    cleanups.push(() => cluster.stop());
    const shop = await startService('shop', cluster.url);
    const warehouse = await startService('warehouse', cluster.url);
    const leader = await cluster.leader();
    const faults = [
      // Between a step's write and its commit.
      [shop, `insert on ledger for each row when (new.action = 'charged')`, shop.restart],
      [warehouse, `insert on ledger for each row when (new.action = 'shipped')`, warehouse.restart],
      // Between the broker's confirmation and the relay's record of it.
      [shop, `update on durable_outbox_message for each row when (new.state = 'sent')`, shop.restart],
      // Between a delivery and its acknowledgement.
      [warehouse, 'insert on durable_job for each row', warehouse.restart],
      [warehouse, 'insert on durable_job for each row', () => leader.crash()],
    ] as const;

    for (const [service, write, strike] of faults) {
      await service.blockAfter(write);
      await run('order', shop.url, String(ordersPerFault));
      await service.untilBlocked();
      await strike();
      await service.unblock();
    }

    const unfinished = `select id from durable_job where state <> 'succeeded'
      union all select state from durable_outbox_message where state <> 'sent'`;
    await eventually(async () => (await shop.values(unfinished)).length === 0, patienceMs);
    await eventually(async () => (await cluster.backlog()) === 0, patienceMs);
    await eventually(async () => (await warehouse.values(unfinished)).length === 0, patienceMs);

    const orders = await shop.ordersWith('placed');
    expect(orders).toHaveLength(faults.length * ordersPerFault);
    expect(await shop.ordersWith('charged')).toEqual(orders);
    expect(await warehouse.ordersWith('reserved')).toEqual(orders);
    expect(await warehouse.ordersWith('shipped')).toEqual(orders);
    for (const service of [shop, warehouse]) {
      expect(await service.values('select state from durable_job_attempt')).toContain('interrupted');
      expect(await service.stop()).toMatchObject([{ code: 0 }, { code: 0 }]);
    }
  }, 900_000);
});

/** A new database, and two processes of the service. */
async function startService(name: string, natsUrl: string) {
  const url = await createDatabase();
  await run('tables', url);
  const client = await connect(url);
  await client.query(`create function wait() returns trigger language plpgsql as
    'begin perform pg_advisory_xact_lock_shared(tg_argv[0]::int); return null; end'`);
  const values = async (text: string) => (await client.query({ text, rowMode: 'array' })).rows.flat();
  const blocked = `from pg_stat_activity where datname = current_database() and wait_event = 'advisory'`;
  const start = async () => {
    const started = [1, 2].map(() => spawn(name, url, natsUrl));
    await Promise.all(started.map(worker => worker.line('started')));
    return started;
  };
  let workers = await start();
  let lock = 0;

  return {
    url,
    values,
    ordersWith: (action: string) => values(`select order_id from ledger where action = '${action}' order by 1`),
    blockAfter: async (write: string) => {
      await client.query(`select pg_advisory_lock(${++lock})`);
      await client.query(`create trigger wait_${lock} after ${write} execute function wait(${lock})`);
    },
    untilBlocked: () => eventually(async () => (await values(`select pid ${blocked}`)).length > 0, patienceMs),
    unblock: () => client.query('select pg_advisory_unlock_all()'),
    restart: async () => {
      await Promise.all(workers.map(worker => worker.kill()));
      // The server would still commit a blocked statement that runs outside a transaction.
      await client.query(`select pg_terminate_backend(pid) ${blocked}`);
      workers = await start();
    },
    stop: () => Promise.all(workers.map(worker => worker.kill('SIGTERM'))),
  };
}

async function createDatabase(): Promise<string> {
  const name = `t_${randomUUID().slice(0, 8)}`;
  const server = await connect(postgresUrl());
  await server.query(`create database ${name}`);
  cleanups.push(() => server.query(`drop database ${name} with (force)`));

  return Object.assign(new URL(postgresUrl()), { pathname: `/${name}` }).href;
}

async function connect(connectionString: string): Promise<pg.Client> {
  const client = new pg.Client({ connectionString });
  await client.connect();
  cleanups.push(() => client.end());

  return client;
}

async function run(...args: string[]): Promise<void> {
  const command = spawn(...args);
  expect({ ...(await command.exited), stderr: command.stderr() }).toEqual({ code: 0, signal: null, stderr: '' });
}

function spawn(...args: string[]): Child {
  const child = spawnNode('examples/two-databases/main.ts', args);
  cleanups.push(() => child.kill());

  return child;
}
