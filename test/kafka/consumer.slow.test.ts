import fs from 'node:fs';
import { createRequire } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from '@jest/globals';
import { jobEntities, Jobs, PermanentError } from '../../src/index.ts';
import { kafka, type KafkaRecord } from '../../src/transports/kafka/index.ts';
import { latch } from '../executor/support/latch.ts';
import { kafkaProxyTo } from '../faults/matrix/brokers/kafka-topic.ts';
import { PostgresProxy } from '../faults/outages/support/postgres-proxy.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode } from '../support/child.ts';
import { closeOrm, dbNameOf, openOrm } from '../support/orm.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { byKey, idsOf, notYet, useKafka, type Service } from './support/service.ts';

describeWithKafka('Kafka consumers over longer times', () => {
  // With two disks, one can fail.
  const setting = useKafka({
    settings: ({ folder }) => ({
      'log.dirs': `${folder}/a,${folder}/b`,
      'metadata.log.dir': `${folder}/metadata`,
      'offsets.topic.num.partitions': 1,
    }),
  });

  async function staysInGroup({ name }: Service, ms: number, members = 1): Promise<void> {
    const since = performance.now();
    await eventually(async () => {
      expect(await setting.peer.groupState(name)).toBe(`Stable ${members}`);
      return performance.now() - since > ms;
    });
  }

  test('a consumer whose callbacks outlast `max.poll.interval.ms` stays in its group', async () => {
    const service = await setting.service();
    const gate = latch();
    const config = { 'session.timeout.ms': 6000, 'max.poll.interval.ms': 6000 };
    await service.send(idsOf(60, 1));
    await service.start(() => gate.opened, { config });
    await service.untilGroup('Stable 1');

    await staysInGroup(service, 2 * config['max.poll.interval.ms']).finally(() => gate.open());
    expect(await service.untilEffects(60)).toHaveLength(60);
    expect(service.log.troubles).toEqual([]);
  });

  test('beside a KafkaJS member it reports that it is outside the group, and then takes over', async () => {
    const service = await setting.service(2);
    const old = setting.peer.client.consumer({ groupId: service.name, heartbeatInterval: 500, maxWaitTimeInMs: 100 });
    await old.subscribe({ topic: service.name, fromBeginning: true });
    await old.run({ eachMessage: async () => {} });
    await service.send(idsOf(10, 1, 'old'));
    await service.untilNoLag();
    await service.start();

    expect(String((await service.log.until('consumer_disconnected')).error)).toMatch(/inconsistent group protocol/i);
    expect(await service.isHealthy()).toBe(false);
    await old.disconnect();
    await service.send(idsOf(10, 1));
    expect(byKey(await service.untilEffects(10))).toEqual(idsOf(10, 1));
    await eventually(() => service.isHealthy());
  });

  test('a deleted topic is reported, and its successor is read from the beginning even with `latest`', async () => {
    const service = await setting.service();
    await service.start(undefined, { config: { 'auto.offset.reset': 'latest' } });
    await eventually(async () => (await service.commit()).offset === 0);

    await setting.peer.admin.deleteTopics({ topics: [service.name] });
    await service.log.until('consumer_blocked');
    expect(await service.isHealthy()).toBe(false);
    await setting.peer.createTopic(service.name);
    await service.send(idsOf(1, 3));

    expect(await service.untilEffects(3)).toEqual(idsOf(1, 3));
    await eventually(() => service.isHealthy());
  });

  test.each(['goAway', 'fallSilent'] as const)(
    'a replica that has lost the database (%s) frees its partitions, and rejoins later',
    async fault => {
      const service = await setting.service();
      const proxy = await PostgresProxy.start();
      const orm = await openOrm('postgresql', jobEntities, { dbName: dbNameOf(setting.orm), port: proxy.port });
      const jobs = new Jobs({ orm, logger: service.log, notifications: false });
      const source = { group: service.name, topics: [service.name] };
      const cutOff = await kafka({ connection: setting.cluster.connection, logger: service.log }).consume(
        jobs,
        source,
        ({ em }, { id }) => service.book(em, [id]),
      );

      try {
        await service.untilGroup('Stable 1');
        await service.start();
        await service.untilGroup('Stable 2');
        proxy[fault]();
        await service.send(idsOf(3, 5));

        await eventually(async () => (await service.effects()).length === 15, 120_000);
        expect(await setting.peer.groupState(service.name)).toBe('Stable 1');
        proxy.comeBack();
        await service.untilGroup('Stable 2');
        expect(byKey(await service.effects())).toEqual(byKey(idsOf(3, 5)));
      } finally {
        await cutOff.stop();
        await closeOrm(orm);
        await proxy.stop();
      }
    },
  );

  test('a record that the database always fails keeps no replica out of its group', async () => {
    const service = await setting.service();
    await setting.orm.em.fork().execute(`
      create function fail_receipt() returns trigger language plpgsql as $$ begin raise 'bad page' using errcode = 'XX001'; end $$;
      create trigger fail_receipt before insert on durable_inbox_message for each row
        when (new.message_id = 'poison0/0') execute function fail_receipt()`);
    await service.start();
    const ids = idsOf(1, 31, 'poison');
    await service.send(ids);
    await service.log.until('message_not_handled');

    await staysInGroup(service, 45_000);
    expect(await service.isHealthy()).toBe(false);
    await setting.orm.em.fork().execute('drop trigger fail_receipt on durable_inbox_message');
    expect(await service.untilEffects(31)).toEqual(ids);
  });

  test("slow handlers of one partition don't starve the others", async () => {
    const service = await setting.service(3);
    await service.send(idsOf(10, 1), { partition: 0 });
    await service.start(id => id[0] === 'k' && setting.orm.em.fork().execute('select pg_sleep(2.2)'), {
      concurrency: 2,
    });
    await service.untilEffects(2);
    for (const partition of [1, 2]) await service.send([`other/${partition}`], { partition });

    // Partition 0 never runs empty.
    for (let done = 2; (await service.effects()).filter(id => id[0] === 'o').length < 2; done += 2) {
      expect(done).toBeLessThan(24);
      await service.send(idsOf(4, 1, `k${done}-`), { partition: 0 });
      await service.untilEffects(done + 2);
    }
    expect(service.log.troubles).toEqual([]);
  });

  test("a backlog's records don't pile up in a consumer whose callbacks take long", async () => {
    const service = await setting.service(2);
    const gate = latch();
    const taken = [0, 0];
    await service.send(idsOf(200, 1), { partition: 0 });
    await service.start(() => gate.opened, { filter: ({ partition }) => ++taken[partition]! > 0 });

    try {
      await eventually(() => taken[0]! > 0);
      await staysInGroup(service, 15_000);
      const [before] = taken;
      await service.send(['quiet/0'], { partition: 1 });
      await staysInGroup(service, 20_000);
      expect(taken).toEqual([before, 0]);
    } finally {
      gate.open();
    }
    expect((await service.untilEffects(201)).indexOf('quiet/0')).toBeLessThan(50);
    expect(service.log.troubles).toEqual([]);
  });

  test('a damaged record takes no effect, blocks only its partition, and is reported', async () => {
    const service = await setting.service(2);
    for (const id of ['k/0', 'k/1111', 'k/2']) await service.send([id], { partition: 0 });
    await service.send(['other/0'], { partition: 1 });
    const [file] = ['a', 'b']
      .map(disk => `${setting.cluster.nodes[0]!.folder}/${disk}/${service.name}-0/${'0'.repeat(20)}.log`)
      .filter(each => fs.existsSync(each));
    const bytes = fs.readFileSync(file!);
    bytes.write('9', bytes.indexOf('1111'));
    fs.writeFileSync(file!, bytes, { flag: 'r+' });
    await service.start();

    expect((await service.log.until('consumer_blocked')).reason).toMatch(/^partition 0 .* can't be read at offset 1$/);
    expect((await service.effects()).toSorted()).toEqual(['k/0', 'other/0']);
    expect(await service.isHealthy()).toBe(false);
  });

  test("a killed member's successor continues its waiting records in order, and keeps a held key", async () => {
    const service = await setting.service(1, { unitOfWork: { maxFailures: 1 } });
    await service.send(idsOf(2, 4));
    await service.start(notYet);
    await service.untilNoLag();
    await service.stop();
    // As after a crash before the commit, the stored records are delivered again.
    await setting.peer.rewind(service.name, service.name);
    await service.jobs.inbox.replay('k0/0', service.name);
    const args = [dbNameOf(setting.orm), setting.cluster.brokers.join(), service.name, 'k0/2'];
    const child = spawnNode('test/kafka/programs/hanging-replica.ts', args);

    try {
      await child.line('running k0/2');
      await service.start();
      await service.untilGroup('Stable 2');
      await service.send(['k0/4', 'k1/4']);
    } finally {
      await child.kill();
    }

    expect(await service.untilEffects(5)).toEqual(idsOf(1, 5));
    await service.untilNoLag();
    expect(await service.heldKeys()).toEqual({ k1: 4 });
    await service.jobs.inbox.discard({ consumers: [service.name] }, { limit: 'all' });
    expect((await service.untilEffects(9)).slice(5)).toEqual(['k1/1', 'k1/2', 'k1/3', 'k1/4']);
  });

  test("a replay waits for its key's running record, and then follows its partition to the next owner", async () => {
    const service = await setting.service(2);
    const gate = latch();
    const started: string[][] = [[], []];
    let isBroken = true;
    let moved: string | undefined;
    for (const partition of [0, 1]) await service.send([`k${partition}/0`, `k${partition}/1`], { partition });
    await service.start(id => {
      if (isBroken && id.endsWith('/0')) throw new PermanentError('a bad deployment');
      started[0]!.push(id);
      return gate.opened;
    });

    try {
      await eventually(() => started[0]!.length === 2);
      isBroken = false;
      await service.replayAll({ outOfOrder: true });
      const claimed = "select 1 from durable_inbox_content where consumer = ? and state = 'running'";
      await eventually(async () => (await setting.orm.em.fork().execute(claimed, [service.name])).length === 2);
      await service.start(id => started[1]!.push(id), { filter: ({ key }) => Boolean((moved = String(key))) });
      await eventually(() => moved);
      expect(started.flat().toSorted()).toEqual(['k0/1', 'k1/1']);
    } finally {
      gate.open();
    }

    expect(byKey(await service.untilEffects(4))).toEqual(['k0/1', 'k0/0', 'k1/1', 'k1/0']);
    expect(started[1]).toEqual([`${moved}/0`]);
  });

  test('an added partition is read, and only its owner runs its stored messages', async () => {
    const service = await setting.service(1, { unitOfWork: { maxFailures: 1 } });
    const tries: string[][] = [[], []];
    let isBroken = true;
    const config = { 'topic.metadata.refresh.interval.ms': 1000 };
    for (const replica of [0, 1]) {
      await service.start(id => (tries[replica]!.push(id), isBroken && notYet()), { config });
      await service.untilGroup(`Stable ${replica + 1}`);
    }
    await setting.peer.admin.createPartitions({ topicPartitions: [{ topic: service.name, count: 2 }] });
    await eventually(
      async () => (await setting.peer.admin.fetchTopicOffsets(service.name).catch(() => [])).length === 2,
    );
    await service.send(idsOf(1, 2), { partition: 1 });
    await service.untilNoLag();
    // The other member counts the partitions every 5 s.
    await staysInGroup(service, 6000, 2);
    isBroken = false;
    await service.replayAll();
    // A live record makes the owner of partition 0 look for the replays of its key.
    await service.send(['k0/elsewhere'], { partition: 0 });

    expect(await service.untilEffects(3)).toEqual(['k0/0', 'k0/1', 'k0/elsewhere']);
    expect(tries).toContainEqual(['k0/elsewhere']);
  });

  test("it works if the client doesn't signal new records", async () => {
    const { KafkaConsumer } = createRequire(import.meta.url)('@confluentinc/kafka-javascript');
    const service = await setting.service();
    const { connect } = KafkaConsumer.prototype;
    KafkaConsumer.prototype.connect = function (...args: unknown[]) {
      expect(delete this._cb_configs.event.queue_non_empty_cb).toBe(true);
      return connect.apply(this, args);
    };
    await service.start().finally(() => (KafkaConsumer.prototype.connect = connect));

    for (const [index, id] of idsOf(1, 3).entries()) {
      await service.send([id]);
      expect((await service.untilEffects(index + 1)).at(-1)).toBe(id);
    }
  });

  test("the client's callbacks don't retain a stopped consumer", async () => {
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc') as () => void;
    const service = await setting.service();
    await service.send(['k/0']);
    const read = await (async () => {
      const read = ({ value }: KafkaRecord) => JSON.parse(String(value));
      await service.start(undefined, { read });
      return new WeakRef(read);
    })();
    await service.untilEffects(1);
    await service.stop();

    await eventually(() => (collect(), read.deref() === undefined));
  });

  test('an outage of the broker is reported, and nothing is lost or reordered', async () => {
    const service = await setting.service(2);
    const gate = latch();
    const { process } = setting.cluster.nodes[0]!;
    await service.send(idsOf(5, 8));
    await service.start(id => id.endsWith('/4') && gate.opened);
    await service.untilEffects(20);
    await process.crash().finally(() => gate.open());

    await service.log.until('consumer_disconnected');
    expect(await service.isHealthy()).toBe(false);
    await process.start();
    await service.send(idsOf(5, 10).slice(40));
    expect(byKey(await service.untilEffects(50))).toEqual(byKey(idsOf(5, 10)));
    await service.untilNoLag();
    await eventually(() => service.isHealthy());
  });

  test('a warning from before an outage is not named as its cause', async () => {
    const service = await setting.service();
    await service.send(idsOf(1, 5));
    await setting.peer.admin.setOffsets({
      groupId: service.name,
      topic: service.name,
      partitions: [{ partition: 0, offset: '1' }],
    });
    await setting.peer.admin.deleteTopicRecords({ topic: service.name, partitions: [{ partition: 0, offset: '4' }] });
    // A connection that a proxy closes causes no warning of its own.
    const proxy = kafkaProxyTo(setting.cluster.nodes[0]!.port);
    await proxy.listen();
    await service.start(undefined, { config: { 'bootstrap.servers': `127.0.0.1:${proxy.port}` } });

    try {
      expect((await service.log.until('broker_warning')).error).toMatch(/offset reset/);
      // The client reports on its group every 5 s.
      await staysInGroup(service, 6000);
      proxy.begin('down');

      expect(String((await service.log.until('consumer_disconnected')).error)).toMatch(/Disconnected|Connection reset/);
    } finally {
      await service.stop();
      await proxy.stop();
    }
  });

  // It must be the last, because the disk stays offline.
  test('a partition without a leader is reported', async () => {
    const service = await setting.service(12);
    const { folder } = setting.cluster.nodes[0]!;
    await service.start();
    await service.untilGroup('Stable 1');
    // The group's coordinator must stay.
    const disk = ['a', 'b'].find(each => !fs.existsSync(`${folder}/${each}/__consumer_offsets-0`));
    expect(fs.readdirSync(`${folder}/${disk}`).some(name => name.startsWith(service.name))).toBe(true);
    fs.renameSync(`${folder}/${disk}`, `${folder}/gone`);

    expect((await service.log.until('consumer_blocked')).reason).toMatch(/has no leader/);
    expect(await service.isHealthy()).toBe(false);
  });
});
