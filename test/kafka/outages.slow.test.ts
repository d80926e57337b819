import fs from 'node:fs/promises';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { afterEach, describe, expect, test } from '@jest/globals';
import { settlesWithin } from '../../src/core/loops/waiting.ts';
import { kafka, type KafkaRecord } from '../../src/transports/kafka/index.ts';
import { latch } from '../executor/support/latch.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { withApp } from './support/exiting.ts';
import { documentRecord } from './support/kafka-peer.ts';
import { apiKeys, KafkaProxy } from './support/kafka-proxy.ts';
import { idsOf, useKafka, type Service } from './support/service.ts';

const protocols = ['classic', 'consumer'];

describeWithKafka('Kafka consumers in outages', () => {
  const setting = useKafka();
  const proxies: KafkaProxy[] = [];

  async function startProxy(): Promise<KafkaProxy> {
    proxies.push(await KafkaProxy.start(setting.cluster.nodes[0]!.port));
    return proxies.at(-1)!;
  }

  afterEach(() => Promise.all(proxies.splice(0).map(proxy => proxy.stop())));

  describe('the process ends within 30 s of SIGTERM', () => {
    test.each(['down', 'silent', 'frozen'] as const)('if the broker is %s', async outage => {
      const broker = setting.cluster.nodes[0]!.process;
      const cases = protocols.flatMap(protocol =>
        (['stopOnSignals()', 'process.exit()', 'an empty event loop'] as const).map(ending => ({
          ending,
          config: { 'group.protocol': protocol },
        })),
      );
      const [started, ended] = [latch(), latch()];
      let [starting, ending] = [cases.length, cases.length];

      const results = cases.map(options =>
        withApp(setting, options, async ({ proxy, child, terminate }) => {
          if (--starting === 0) started.open();
          await started.opened;
          if (outage === 'frozen') broker.freeze();
          else proxy.begin(outage);

          const code = await terminate().catch(() => child.stdout());
          if (--ending === 0) ended.open();
          // The outage can meet a commit, after which only `process.exit()` ends the process.
          return options.ending === 'an empty event loop' && /hasn't answered a commit/.test(String(code)) ? 0 : code;
        }),
      );
      void ended.opened.then(() => broker.thaw());

      expect(await Promise.all(results)).toEqual([143, 0, 0, 143, 0, 0]);
    });

    test.each(protocols)('with eight groups, once they have noticed the silence (%s)', async protocol => {
      const options = { groups: 8, config: { 'group.protocol': protocol }, ending: 'stopOnSignals()' } as const;
      const code = await withApp(setting, options, async ({ proxy, child, terminate }) => {
        proxy.begin('silent');
        await child.line('consumer_disconnected');
        return terminate();
      });

      expect(code).toBe(143);
    });

    test('as a static member', async () => {
      const options = { config: { 'group.instance.id': 'billing-0' }, ending: 'process.exit()' } as const;

      expect(await withApp(setting, options, ({ proxy, terminate }) => (proxy.begin('silent'), terminate()))).toBe(0);
    });
  });

  test("stopped consumers with unanswered commits keep none of libuv's threads, and close when Kafka answers", async () => {
    const all = await Promise.all(
      Array.from({ length: 5 }, async () => {
        const [service, proxy] = [await setting.service(), await startProxy()];
        const restored = new Promise<() => unknown>(resolve => {
          proxy.onRequest = apiKey => apiKey === apiKeys.offsetCommit && resolve(proxy.begin('silent'));
        });
        await service.start(undefined, { config: proxy.connection });
        return { service, proxy, restore: await restored };
      }),
    );
    await Promise.all(all.map(({ service }) => service.stop()));

    const since = performance.now();
    await eventually(async () => {
      expect(await settlesWithin(fs.stat('.'), 5000)).toBe(true);
      return performance.now() - since > 15_000;
    });
    for (const { proxy, restore } of all) {
      proxy.onRequest = () => {};
      await restore();
    }
    await eventually(() => all.every(({ proxy }) => proxy.wires.length > 0));
    await eventually(() => all.every(({ proxy }) => proxy.wires.length === 0));
  });

  test('a partition passes an aborted transaction that takes many fetches, beside a backlog', async () => {
    const [service, proxy] = [await setting.service(2), await startProxy()];
    const producer = setting.peer.client.producer({ transactionalId: service.name, idempotent: true });
    await producer.connect();
    const transaction = await producer.transaction();
    const messages = Array(900).fill({ value: Buffer.alloc(1000), partition: 1 });
    for (let n = 0; n < 20; n++) await transaction.send({ topic: service.name, messages });
    await transaction.abort().finally(() => producer.disconnect());
    await service.send(['behind/0'], { partition: 1 });
    await service.sendRecords(Array(150_000).fill({ value: 'x', partition: 0 }));
    proxy.delaysMs.set(apiKeys.fetch, 150);
    // The handled records set the pace, so that the backlog lasts 150 s.
    const filter = ({ partition, offset }: KafkaRecord) => partition === 1 || offset % 100 === 0;
    const read = ({ partition, offset }: KafkaRecord) => {
      return { id: `${partition}/${offset}`, name: 'event', version: '1', content: '{}' };
    };
    await service.consume(
      async ({ em }, { id }) =>
        void (await (id[0] === '1' ? service.book(em, [id]) : em.execute('select pg_sleep(0.1)'))),
      { config: proxy.connection, filter, read, concurrency: 1 },
    );

    await eventually(async () => (await service.effects()).length === 1, 100_000);
    expect((await service.commit(0)).offset).toBeLessThan(150_000);
  });

  test('a link of 40 kB/s carries the backlogs of 20 partitions', async () => {
    const [service, proxy] = [await setting.service(20), await startProxy()];
    await sendBacklogs(service, 20);
    proxy.fetchBytesPerSecond = 40_000;
    await service.start(undefined, { config: proxy.connection, read: readAny });

    await eventually(async () => (await service.effects()).length > 200, 60_000);
    expect(service.log.troubles).toEqual([]);
  });

  test('a link that is too slow for one fetch is reported, until it recovers', async () => {
    const [service, proxy] = [await setting.service(4), await startProxy()];
    await sendBacklogs(service, 4);
    proxy.fetchBytesPerSecond = 10_000;
    await service.start(undefined, { config: proxy.connection, read: readAny });

    const { reason } = await eventually(() => service.log.of('consumer_blocked')[0], 60_000);
    expect([reason, await service.isHealthy()]).toEqual([expect.stringContaining('socket.timeout.ms'), false]);
    proxy.fetchBytesPerSecond = Infinity;
    await eventually(async () => (await service.effects()).length === 160 && service.isHealthy(), 60_000);
  }, 150_000);

  test("twelve groups leave libuv's threads to the application while their broker is silent", async () => {
    const [service, proxy] = [await setting.service(), await startProxy()];
    await service.send(['k/0']);
    const config = proxy.connection;
    for (let n = 0; n < 12; n++) await service.start(undefined, { config, group: `${service.name}-${n}` });
    await service.untilEffects(12);
    const restore = proxy.begin('silent');

    await eventually(async () => {
      expect(await settlesWithin(fs.stat('.'), 1000)).toBe(true);
      return service.log.of('consumer_disconnected').length >= 12;
    }, 90_000).finally(restore);
  }, 150_000);

  test('a slow coordinator still gets the commits', async () => {
    const [service, proxy] = [await setting.service(), await startProxy()];
    proxy.delaysMs.set(apiKeys.offsetFetch, 2200);
    await service.send(idsOf(3, 1));
    await service.start(undefined, { config: { ...proxy.connection, 'heartbeat.interval.ms': 3000 } });

    await eventually(async () => (await service.commit()).offset === 3, 90_000);
    expect(await service.effects()).toHaveLength(3);
  });

  test.each(protocols)('connections that are dropped silently are replaced within 45 s (%s)', async protocol => {
    const [service, proxy] = [await setting.service(), await startProxy()];
    await service.send(['k/0']);
    await service.start(undefined, { config: { ...proxy.connection, 'group.protocol': protocol } });
    await service.untilEffects(1);
    proxy.dropConnections();
    await service.send(['k/1']);

    await eventually(() => service.log.of('broker_warning').length > 0, 28_000);
    await eventually(async () => (await service.effects()).length === 2, 17_000);
  });

  test('a group that waits for a dead member is not reported as a lost connection', async () => {
    const config = { 'session.timeout.ms': 30_000 };
    const [service, proxy] = [await setting.service(), await startProxy()];
    await service.start(undefined, { config: { ...proxy.connection, ...config } });
    await service.untilGroup('Stable 1');
    proxy.begin('silent');
    const successor = await setting.service();
    await successor.start(undefined, { group: service.name, topics: [service.name], config });

    expect((await successor.log.until('consumer_blocked')).reason).toMatch(/rebalancing.*dead member/);
    await eventually(() => successor.isHealthy());
    expect(successor.log.troubles).toEqual(['consumer_blocked']);
  });

  test('a consumer whose only pattern has no topic yet names it, and reads the topic when it appears', async () => {
    const service = await setting.service();
    const pattern = `^${service.name}-\\d+$`;
    await service.start(undefined, { topics: [pattern] });

    expect((await service.log.until('consumer_blocked')).reason).toBe(`no topic matches "${pattern}"`);
    await setting.peer.createTopic(`${service.name}-1`);
    await setting.peer.send(`${service.name}-1`, [documentRecord('k/0', 'k')]);
    expect(await service.untilEffects(1)).toEqual(['k/0']);
    expect(service.log.of('consumer_disconnected')).toEqual([]);
  });

  test('a member that is fenced behind fetched records joins again', async () => {
    const service = await setting.service();
    const gate = latch();
    // A commit must meet the fence first: a heartbeat that does also discards the fetched records.
    const config = { 'group.instance.id': 'billing-0', 'heartbeat.interval.ms': 15_000 };
    let started = 0;
    // The consumer holds 20 records. Its next poll then returns the others, and meets the error behind them.
    await service.send(idsOf(29, 1));
    await service.start(() => (started++, gate.opened), { config });
    await eventually(() => started > 1);
    const twin = await setting.service();
    await twin.start(undefined, { group: service.name, topics: [service.name], config, filter: () => false });
    await eventually(() => service.log.entries.some(({ error }) => /fenced/i.test(String(error))));
    await twin.stop().finally(() => gate.open());

    await service.log.until('consumer_connected');
    await service.send(['later/0']);
    await eventually(async () => (await service.effects()).includes('later/0'));
  });

  test('a consumer starts on a cluster without a controller', async () => {
    const { Producer } = createRequire(import.meta.url)('@confluentinc/kafka-javascript');
    // librdkafka's own cluster names no live broker as its controller.
    const host = new Producer({ 'test.mock.num.brokers': 1 });
    const service = await setting.service();
    const { brokers } = await promisify(host.connect.bind(host))({ topic: service.name });
    const connection = { 'bootstrap.servers': `127.0.0.1:${brokers[0].port}` };
    host.produce(service.name, null, Buffer.from(documentRecord('k/0', 'k').value!));
    const consumer = await kafka({ connection, logger: service.log }).consume(
      service.jobs,
      { group: service.name, topics: [service.name] },
      ({ em }, { id }) => service.book(em, [id]),
    );

    try {
      expect(await service.untilEffects(1)).toEqual(['k/0']);
    } finally {
      await consumer.stop();
      await promisify(host.disconnect.bind(host))();
    }
  });

  describe('on a broker without topic ids', () => {
    test('an upgrade that adds them rereads nothing', async () => {
      const [service, proxy] = [await setting.service(), await startProxy()];
      proxy.hidesTopicIds = true;
      await service.send(idsOf(10, 1, 'old'));
      const partitions = [{ partition: 0, offset: '10' }];
      await setting.peer.admin.setOffsets({ groupId: service.name, topic: service.name, partitions });
      await service.start(undefined, { config: proxy.connection });
      await service.send(['new/0']);
      await service.untilNoLag();
      const topicId = async () => (await service.commit()).metadata!.split(':')[3];
      expect(await topicId()).toBe('');

      proxy.hidesTopicIds = false;
      await proxy.begin('down')();
      await eventually(async () => (await topicId()) !== '');
      await service.send(['new/1']);

      expect(await service.untilEffects(2)).toEqual(['new/0', 'new/1']);
      expect(service.log.of('topic_recreated')).toEqual([]);
    });

    test('a topic that is created again is reported, even if the old offset lies within it', async () => {
      const [service, proxy] = [await setting.service(), await startProxy()];
      proxy.hidesTopicIds = true;
      await service.send(idsOf(5, 1, 'old'));
      await service.start(undefined, { config: proxy.connection });
      await service.untilNoLag();
      // The consumer has seen its commit when it asks for the next.
      await new Promise(resolve => (proxy.onRequest = apiKey => apiKey === apiKeys.offsetCommit && resolve(null)));

      const restore = proxy.begin('silent');
      await setting.peer.admin.deleteTopics({ topics: [service.name] });
      await eventually(async () => !(await setting.peer.admin.listTopics()).includes(service.name));
      await setting.peer.createTopic(service.name);
      await service.send(idsOf(10, 1));
      await restore();

      await eventually(() => service.log.of('topic_recreated').length > 0);
      expect(service.log.of('topic_recreated')).toMatchObject([{ level: 'error', topic: service.name, partition: 0 }]);
    });
  });
});

/** 200 kB in each partition, in batches of 20 kB. */
async function sendBacklogs(service: Service, partitions: number): Promise<void> {
  const records = Array.from({ length: 4 * partitions }, (_, n) => ({
    value: 'x'.repeat(5000),
    partition: n % partitions,
  }));
  for (let n = 0; n < 10; n++) await service.sendRecords(records);
}

function readAny({ partition, offset }: KafkaRecord) {
  return { id: `${partition}/${offset}`, name: 'event', version: '1', content: '{}' };
}
