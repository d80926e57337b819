import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { Job, Jobs } from '../../../src/index.ts';
import { NatsServer } from '../../brokers/support/nats-server.ts';
import { spawnNode, type Child } from '../../support/child.ts';
import { describeWith } from '../../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, type TestOrm } from '../../support/orm.ts';
import { Effect, entities, type Release } from './support/shop-releases.ts';
import { eventually } from './support/wait.ts';

let server: NatsServer;
let orm: TestOrm;
let jobs: Jobs;
let children: Child[];
/** The release that took each order, in the order of their commits. */
let orders: Map<string, Release>;

describeWith('nats-server', NatsServer.find() !== null)('three releases of one application', () => {
  describe.each(drivers)('on %s', driver => {
    beforeEach(async () => {
      server = await NatsServer.start(NatsServer.find()!);
      await createStream();
      orm = await createOrm(driver, entities, { file: true });
      jobs = new Jobs({ orm });
      children = [];
      orders = new Map();
    });

    afterEach(async () => {
      await Promise.all(children.map(child => child.kill()));
      await dropOrm(orm);
      await server.stop();
    });

    async function start(release: Release) {
      const args = [driver, dbNameOf(orm), server.url, String(release)];
      const child = spawnNode('test/faults/processes/programs/shop.ts', args);
      children.push(child);
      await child.line('ready');

      return {
        release,
        child,
        tell: (command: string) => (child.process.stdin!.write(`${command}\n`), child.line(`done: ${command}.`)),
      };
    }

    type Shop = Awaited<ReturnType<typeof start>>;

    async function order(...shops: Shop[]) {
      for (let round = 0; round < 4; round++) {
        for (const { release, tell } of shops) {
          const id = `order-${orders.size}`;
          await tell(`order ${id}`);
          orders.set(id, release);
        }
      }
    }

    /** Orders reach both processes while only the old one works, while both do, and while only the new one does. */
    async function deploy(old: Shop, release: Release, beforeItWorks?: () => Promise<unknown>) {
      const next = await start(release);
      await order(old, next);
      await beforeItWorks?.();
      await next.tell('work');
      await order(old, next);
      await Promise.all([old.tell('stop'), order(next)]);
      await order(old, next);

      expect(await old.child.kill('SIGTERM')).toEqual({ code: 143, signal: null });
      return next;
    }

    test('every job and message takes effect once, without an operator, through deployments and a rollback', async () => {
      let shop = await start(1);
      await shop.tell('work');
      await shop.tell('signUp acme');
      await shop.tell('signUp globex');
      await order(shop);

      shop = await deploy(shop, 2, untilRefused);
      shop = await deploy(shop, 3);
      await untilReport({ queue: 'reports', limitKey: 'report:14' });
      shop = await deploy(shop, 2);
      await untilReport({ queue: 'default', limitKey: null });
      shop = await deploy(shop, 3);
      await untilReport({ queue: 'reports', limitKey: 'report:14' });

      for (const tenant of ['acme', 'globex']) await jobs.scope(tenant).recurring.remove('report');
      await eventually(async () => (await effects()).filter(({ kind }) => kind !== 'report').length >= orders.size * 7);
      await eventually(async () => (await orm.em.fork().count(Job, { state: { $ne: 'succeeded' } })) === 0);
      await shop.child.kill('SIGTERM');

      const ofKind = Object.groupBy(await effects(), ({ kind }) => kind);
      const valuesOf = (kind: string) => ofKind[kind]!.map(({ subject, value }) => `${subject} ${value}`).sort();
      const coupons = [...orders].map(([id, release]) => `${id} ${release === 1 ? 'WELCOME' : null}`).sort();
      const prices = [...orders.keys()].map(id => `${id} 500`).sort();
      const reports = await orm.em.fork().find(Job, { name: 'report.build' });

      for (const kind of ['coupon', 'reserved', 'shipped', 'placed']) expect(valuesOf(kind)).toEqual(coupons);
      for (const kind of ['paid', 'receipt']) expect(valuesOf(kind)).toEqual(prices);
      expect(ofKind.ledger!.map(({ subject }) => subject)).toEqual([...orders.keys()]);
      expect(valuesOf('report')).toEqual(reports.map(({ scope, id }) => `${scope}/${id} 14`).sort());
      expect(await deadLetters()).toEqual([]);

      const wasConverted = (kind: string, from: Release, to: Release) =>
        ofKind[kind]!.some(({ subject, release }) => orders.get(subject) === from && release >= to);
      expect([wasConverted('paid', 1, 2), wasConverted('receipt', 1, 2), wasConverted('ledger', 2, 3)]).toEqual([
        true,
        true,
        true,
      ]);
    }, 240_000);
  });
});

async function createStream() {
  const client = await connect({ servers: server.url });
  const manager = await jetstreamManager(client);
  await manager.streams.add({ name: 'events', subjects: ['order.>'] });
  await manager.consumers.add('events', { durable_name: 'billing', ack_policy: 'explicit' });
  await client.close();
}

function effects() {
  return orm.em.fork().findAll(Effect, { orderBy: { id: 'asc' } });
}

async function deadLetters() {
  return (await jobs.inbox.list()).messages;
}

/** Waits until the old release has refused a job, a workflow and a message of the new one. */
async function untilRefused() {
  for (const name of ['coupon.book', 'order.fulfil']) {
    await eventually(() => orm.em.fork().findOne(Job, { name, state: 'queued', failureReason: 'payload_invalid' }));
  }
  await eventually(async () => (await deadLetters()).length > 0);
}

/** Waits until each tenant's schedule has enqueued a job with these options. */
async function untilReport(options: { queue: string; limitKey: string | null }) {
  const since = Date.now() * 1000;
  for (const scope of ['acme', 'globex']) {
    await eventually(() =>
      orm.em.fork().findOne(Job, { scope, name: 'report.build', ...options, createdAt: { $gt: since } }),
    );
  }
}
