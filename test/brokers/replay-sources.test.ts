import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { jobEntities, Jobs } from '../../src/index.ts';
import type { HandleMessage } from '../../src/transports/message-handler.ts';
import { rabbitmq, type RabbitmqOptions } from '../../src/transports/rabbitmq/index.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { bodyOf, fail } from './support/billing.ts';
import { RabbitmqServer } from './support/rabbitmq-server.ts';
import { rabbitmqAt, type RawQueue, type RawServer } from './support/raw-queues.ts';

const programs = RabbitmqServer.find();
const virtualHosts = ['/', 'acme/eu'];
const hosts: RawServer[] = [];
const running: Array<{ stop(): Promise<void> }> = [];
let server: RabbitmqServer;
let orm: TestOrm;
let jobs: Jobs<TestOrm['em']>;
let log: Log;
let name: string;
let queues: RawQueue[];
let count = 0;

describeWith('rabbitmq-server', programs !== null)('queues of one name in two virtual hosts', () => {
  beforeAll(async () => {
    server = await RabbitmqServer.start(programs!);
    await server.control('add_vhost', virtualHosts[1]!);
    await server.control('set_permissions', '-p', virtualHosts[1]!, 'guest', '.*', '.*', '.*');
    for (const each of virtualHosts) hosts.push(await rabbitmqAt(`${server.url}/${encodeURIComponent(each)}`));
    orm = await createOrm('sqlite', jobEntities);
  }, 120_000);
  beforeEach(async () => {
    name = `billing-${++count}`;
    log = new Log();
    jobs = new Jobs({ orm, logger: log });
    queues = await Promise.all(hosts.map(host => host.declare(name)));
  });
  afterEach(stopAll);
  afterAll(async () => {
    await Promise.all([...hosts.map(host => host.stop()), dropOrm(orm)]);
    await server.stop();
  });

  test.each([0, 1])('each replays only its own dead letters (%d)', async own => {
    await deadLetters();
    const sources = await Promise.all(['0', '1'].map(async id => (await jobs.inbox.get(id, name))!.source));
    expect(sources).toEqual([name, `acme/eu/${name}`]);

    expect(await replayedAt(hosts[own]!.url)).toEqual([String(own)]);
  });

  test('an operator can assign a dead letter to the default virtual host by its full name', async () => {
    await deadLetters();
    await orm.em.fork().execute('update durable_inbox_content set source = ? where consumer = ?', [`//${name}`, name]);

    expect((await replayedAt(server.url)).toSorted()).toEqual(['0', '1']);
  });

  test.each(['a redelivery', 'a move from another queue'])(
    "a dead letter that %s has given the bare name isn't taken for one of version 1.4.0",
    async how => {
      await deadLetters();
      const execute = (set: string, value: string) =>
        orm.em
          .fork()
          .execute(`update durable_inbox_content set ${set} where message_id = '0' and consumer = ?`, [value, name]);
      if (how !== 'a redelivery') {
        await execute(`document = replace(document, '"lane":"', ?)`, '"lane":"old');
      } else {
        await execute('document = ?', JSON.stringify({ content: '{"of":"0"}', key: null }));
        await queues[0]!.send(bodyOf('0'));
        await start(hosts[0]!.url, async () => {});
        await eventually(() => queues[0]!.rejected() === 2).then(stopAll);
      }

      expect(await replayedAt(hosts[1]!.url)).toEqual(['1']);
    },
  );

  test('after a rollback and another upgrade, the bare name is still its own', async () => {
    await deadLetters();
    await orm.em.fork().execute('update durable_inbox_content set source = ? where consumer = ?', [name, name]);

    expect(await replayedAt(hosts[1]!.url)).toEqual(['1']);
  });

  test('an object names the same virtual host as a URL', async () => {
    await deadLetters();
    const { hostname, port } = new URL(server.url);

    expect(await replayedAt({ hostname, port: Number(port), vhost: 'acme%2Feu' })).toEqual(['1']);
  });

  test('a row of version 1.4.0 is replayed, and both consumers are warned that it names no virtual host', async () => {
    await deadLetters();
    expect(log.of('replay_source_ambiguous')).toEqual([]);
    const document = JSON.stringify({ content: '{"of":"1"}', key: null });
    const toLegacy =
      "update durable_inbox_content set source = ?, document = ? where message_id = '1' and consumer = ?";
    await orm.em.fork().execute(toLegacy, [name, document, name]);
    for (const { url } of hosts) await start(url, async () => {});
    await log.until('replay_source_ambiguous');
    await stopAll();

    expect(log.of('replay_source_ambiguous')).toMatchObject([{ consumer: name, source: name }]);
    expect(await replayedAt(hosts[1]!.url)).toEqual(['1']);
  });

  test('two servers with equal names are refused, unless they share their handler or differ in `consumer`', async () => {
    const [url, otherUrl] = [server.url, `${server.url}?heartbeat=30`];
    const shared = async () => {};
    await start(url, shared);
    await start(otherUrl, shared);
    await stopAll();
    await start(url, async () => {});

    await expect(start(otherUrl, async () => {})).rejects.toMatchObject({ option: 'consumer' });
    await expect(start(url, async () => {}, 'other')).rejects.toMatchObject({ option: 'handle' });
    await start(otherUrl, async () => {}, 'other');
  });
});

async function start(url: RabbitmqOptions['url'], handle: HandleMessage<TestOrm['em']>, consumer = name) {
  const options = { queue: name, consumer };
  running.push(await rabbitmq({ url, logger: log }).consume(jobs, options, handle));
}

async function stopAll(): Promise<void> {
  await Promise.all(running.splice(0).map(consumer => consumer.stop()));
}

/** Each virtual host gets one, whose id is its index. */
async function deadLetters(): Promise<void> {
  for (const [index, queue] of queues.entries()) {
    await queue.send(bodyOf(String(index)));
    await start(hosts[index]!.url, async () => fail());
    await eventually(() => queue.rejected() === 1);
  }
  await stopAll();
}

/** One scan claims all that the consumer may replay, so the first effect shows them all. */
async function replayedAt(url: RabbitmqOptions['url']): Promise<string[]> {
  const ids: string[] = [];
  await jobs.inbox.replayAll({ consumers: [name] }, { limit: 'all' });
  await start(url, async (_, { id }) => void ids.push(id));
  await eventually(() => ids.length > 0);
  const claimed = "select 1 from durable_inbox_content where consumer = ? and state = 'running'";
  await eventually(async () => (await orm.em.fork().execute(claimed, [name])).length === 0);

  return ids;
}
