// A burst of three tenants' messages from RabbitMQ. A process with singleton services is killed in the middle of it, and an
// application with request-scoped services handles the rest.
import { MikroORM, RequestContext } from '@mikro-orm/core';
import { Scope } from '@nestjs/common';
import { connect, type Channel } from 'amqplib';
import { ClsService } from 'nestjs-cls';
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { ormOptions, queues, tenantModule } from './tenant-app.js';
import { createApplication } from './version.js';

const tenants = ['north', 'south', 'west'];
const orders = Array.from({ length: 90 }, (_, n) => ({ id: `order-${n}`, tenant: tenants[n % 3]! }));

let orm: MikroORM;

void (process.argv[2] === 'crash' ? crash() : check());

/** Kills this process while a job, and a message of each tenant, have uncommitted writes. */
async function crash(): Promise<void> {
  const toHold = new Set(['order-3 shipped', 'order-45', 'order-46', 'order-47']);

  await start(Scope.DEFAULT, async subject => {
    if (!toHold.delete(subject)) return;
    if (toHold.size === 0) process.kill(process.pid, 'SIGKILL');
    await new Promise(() => {});
  });
}

async function check(): Promise<void> {
  await createTables();
  const connection = await connect(process.env.AMQP_URL!);
  const events = await sendBurst(await connection.createChannel());

  const [, signal] = await once(fork(process.argv[1]!, ['crash'], { timeout: 180_000 }), 'exit');
  assert.equal(signal, 'SIGKILL');
  await expireLeases();
  const processed = await count(`jobs.durable_inbox_message where state = 'processed'`);
  assert.ok(processed > 0 && processed < orders.length, `${processed} messages were processed before the kill`);

  const app = await start(Scope.REQUEST, async () => {});
  await until(() => events.size === 2 * orders.length);
  await until(async () => (await count(`jobs.durable_job where state <> 'succeeded'`)) === 0);
  await app.close();

  for (const schema of [...tenants, 'public']) {
    const expected = orders
      .filter(({ tenant }) => tenant === schema)
      .flatMap(({ id }) => ['accepted', 'booked', 'invoiced', 'shipped'].map(effect => `${schema} ${id} ${effect}`));
    const entries = await execute(`select text from ${schema}.entries`);
    assert.deepEqual(entries.map(({ text }) => text).sort(), expected.sort());
  }
  for (const { id } of orders) {
    assert.deepEqual(
      [...events].filter(event => event.startsWith(`${id} `)),
      [`${id} accepted`, `${id} booked`],
    );
  }
  await Promise.all([connection.close(), orm.close()]);
}

/** Starts the consumer inside a request of one tenant, which its messages must not inherit. */
async function start(...options: Parameters<typeof tenantModule>) {
  const app = await createApplication(tenantModule(...options));
  const init = () => RequestContext.create(app.get(MikroORM).em, () => app.init(), { schema: 'north' });

  return app.get<ClsService<{ tenant: string }>>(ClsService).runWith({ tenant: 'north' }, init);
}

async function createTables(): Promise<void> {
  orm = await MikroORM.init({ ...ormOptions, pool: { min: 1, max: 1 } });
  await orm.schema.execute(await orm.schema.getCreateSchemaSQL());
  for (const tenant of tenants) {
    await execute(`create schema ${tenant}; create table ${tenant}.entries (like entries including all)`);
  }
}

/** Sends every tenth message twice. Returns the ids of the application's events, which are added as they arrive. */
async function sendBurst(channel: Channel): Promise<Set<string>> {
  for (const queue of Object.values(queues)) await channel.assertQueue(queue);
  for (const { id, tenant } of orders.flatMap((order, n) => (n % 10 === 0 ? [order, order] : order))) {
    const message = { id, name: 'order.placed', version: '1', content: JSON.stringify({ tenant }) };
    channel.sendToQueue(queues.orders, Buffer.from(JSON.stringify(message)));
  }

  const events = new Set<string>();
  await channel.consume(queues.events, event => events.add(event!.properties.messageId), { noAck: true });
  return events;
}

/** Saves waiting a minute for the killed process's leases. Its last statements, which may take one, must end first. */
async function expireLeases(): Promise<void> {
  const sessions = `pg_stat_activity where datname = current_database() and backend_type = 'client backend'`;
  await until(async () => (await count(sessions)) === 1);

  for (const table of ['executor', 'inbox_message', 'outbox_message']) {
    await execute(`update jobs.durable_${table} set lease_until = lease_until - 600e6 where lease_until is not null`);
  }
  await execute(`update jobs.durable_outbox_message set next_send_at = lease_until where state = 'sending'`);
}

function execute(sql: string): Promise<Array<Record<string, unknown>>> {
  return orm.em.getConnection().execute(sql);
}

async function count(from: string): Promise<number> {
  return (await execute(`select 1 from ${from}`)).length;
}

/** The deadline only turns a hang into a failure. */
async function until(holds: () => unknown): Promise<void> {
  for (const deadline = Date.now() + 180_000; !(await holds()); await setTimeout(100)) {
    assert.ok(Date.now() < deadline, `Still false: ${holds}`);
  }
}
