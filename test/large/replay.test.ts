import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { setTimeout as delay } from 'node:timers/promises';
import { jobEntities, Jobs } from '../../src/index.ts';
import { brokerAt } from '../brokers/support/topic-clients.ts';
import { topicServers } from '../brokers/support/topics.ts';
import { buildPackage, Host, removePackage } from '../cli/processes/support/host.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, serverUrl, type Driver, type TestOrm } from '../support/orm.ts';

const [orders, steps] = [1000, 10];
const total = orders * steps;
const queue = 'billing';
const letters = `durable_inbox_content where consumer = '${queue}'`;
const patienceMs = 900_000;
const cleanups: Array<() => unknown> = [];

beforeAll(buildPackage, patienceMs);
afterAll(removePackage);
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

for (const broker of topicServers) {
  describeWith(broker.program, broker.find() !== null)(`10,000 dead letters of 1,000 keys from ${broker.title}`, () => {
    test.each(drivers)(
      'on %s, one command replays each once and each key in order, although the replica that receives is killed',
      async driver => {
        const server = await broker.start(broker.find()!);
        cleanups.push(() => server.stop());
        const binding = await server.bind(queue, 'order.*');
        const orm = await createDatabase(driver);
        const start = (modes: string[]) => Promise.all(modes.map(mode => replica(driver, orm, server.url, mode)));

        const broken = await start(['broken', 'broken', 'broken']);
        await publish(server.url);
        await eventually(() => binding.deadLetters.length >= total, patienceMs);
        expect(await count(orm, letters)).toBe(total);
        await Promise.all(broken.map(child => child.kill()));

        const [doomed] = await start(['doomed']);
        const { code, out, err } = await runCommand(driver, orm, [
          'messages',
          'replay',
          '--consumer',
          queue,
          '--out-of-order',
          '--yes',
          '--json',
        ]);
        if (code !== 0) throw new Error(`The command exited with ${code}: ${err}`);
        expect(JSON.parse(out)).toMatchObject({ matched: total, queued: total });
        // Only the replica that receives runs replays, so the others start once the doomed one does.
        await eventually(async () => (await count(orm, 'effect')) > 0, patienceMs);
        const survivors = await start(['fixed', 'fixed']);
        await eventually(() => delay(500).then(async () => (await count(orm, letters)) === 0), patienceMs);

        expect(doomed!.process.signalCode).toBe('SIGKILL');
        expect(survivors.map(child => [child.process.exitCode, child.stderr()])).toEqual([
          [null, ''],
          [null, ''],
        ]);
        expect({
          effects: await count(orm, 'effect'),
          messages: await count(orm, '(select distinct order_id, step from effect) e'),
          outOfOrder: await count(orm, 'effect where earlier <> step'),
          replicas: await count(orm, '(select distinct pid from effect) e'),
        }).toEqual({ effects: total, messages: total, outOfOrder: 0, replicas: 2 });
        expect((await new Jobs({ orm }).inbox.list()).messages).toEqual([]);
      },
      2 * patienceMs,
    );
  });
}

/** `earlier` is the number of the order's effects that a callback has found. */
async function createDatabase(driver: Driver): Promise<TestOrm> {
  const orm = await createOrm(driver, jobEntities, { file: true });
  cleanups.push(() => dropOrm(orm));
  await orm.em.execute('create table effect (order_id integer, step integer, earlier integer, pid integer)');
  await orm.em.execute('create index effect_order on effect (order_id)');

  return orm;
}

async function replica(driver: Driver, orm: TestOrm, url: string, mode: string) {
  const child = spawnNode('test/large/programs/replica.ts', [driver, dbNameOf(orm), url, queue, mode]);
  cleanups.push(() => child.kill());
  await child.line('consuming');

  return child;
}

/** An order's messages are neighbours, so that they are due together. Their ids sort newest first. */
async function publish(url: string): Promise<void> {
  const sender = brokerAt(url);
  const metadata = { destination: 'order.changed', correlationId: null, traceParent: null, traceState: null };
  cleanups.push(() => sender.close());

  for (let order = 0; order < orders; order++) {
    const outgoing = Array.from({ length: steps }, (_, step) => {
      const content = JSON.stringify({ order, step });
      const message = { id: `${order}-${steps - 1 - step}`, name: 'order.changed', version: '1', content };
      return { ...message, ...metadata, key: `order:${order}`, document: JSON.stringify(message) };
    });
    await sender.publish(outgoing, new AbortController().signal);
  }
}

function runCommand(driver: Driver, orm: TestOrm, args: readonly string[]) {
  const options = { dbName: dbNameOf(orm), ...(driver !== 'sqlite' && { clientUrl: serverUrl(driver) }) };
  const config = `import { defineConfig } from '@mikro-orm/${driver}';
    export default defineConfig(${JSON.stringify(options)});`;
  const host = new Host({ 'config.mjs': config }, ['core', driver]);
  cleanups.push(() => host.remove());

  return host.types(...args, '--config', 'config.mjs');
}

async function count(orm: TestOrm, rows: string): Promise<number> {
  const [row] = await orm.em.fork().execute<Array<{ total: unknown }>>(`select count(*) as total from ${rows}`);
  return Number(row!.total);
}
