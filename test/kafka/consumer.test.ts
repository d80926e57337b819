import { randomUUID } from 'node:crypto';
import { describe, expect, test } from '@jest/globals';
import kafkajs from 'kafkajs';
import { messageBatchHandler, PermanentError } from '../../src/index.ts';
import type { KafkaRecord } from '../../src/transports/kafka/index.ts';
import { latch } from '../executor/support/latch.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { documentRecord } from './support/kafka-peer.ts';
import { byKey, idsOf, notYet, useKafka, type Service } from './support/service.ts';

// Kafka 3.9 has the protocol of KIP-848 only as a preview.
const protocols = process.env.KAFKA_VERSION?.startsWith('3.') ? ['classic'] : ['classic', 'consumer'];

describeWithKafka('Kafka consumers', () => {
  const setting = useKafka();
  const parse = ({ value }: KafkaRecord) => JSON.parse(String(value));
  const tooLarge = (record: KafkaRecord) => ({ ...parse(record), extra: 'x'.repeat(25 * 2 ** 20) });
  const reject = () => Promise.reject(new PermanentError('a bad deployment'));

  describe('keys', () => {
    test("a partition's keys run in parallel, each in order", async () => {
      const service = await setting.service();
      await service.send(idsOf(5, 10));
      const allStarted = latch();
      const started = new Set<string>();
      await service.start(id => (started.add(id).size === 5 && allStarted.open(), allStarted.opened));

      expect(byKey(await service.untilEffects(50))).toEqual(byKey(idsOf(5, 10)));
      await service.untilNoLag();
      expect(service.log.troubles).toEqual([]);
    });

    test('a key waits only within its partition, and a copy of a failing message keeps its place in another', async () => {
      const service = await setting.service(3);
      let isBroken = true;
      await service.start(id => id === 'k/0' && isBroken && notYet());
      await service.send(['k/0'], { partition: 0 });
      await service.log.until('message_not_handled');
      await service.send(['k/0', 'k/1', 'other/0'], { partition: 1 });
      await service.send(['k/elsewhere'], { partition: 2 });

      expect((await service.untilEffects(2)).toSorted()).toEqual(['k/elsewhere', 'other/0']);
      isBroken = false;
      expect((await service.untilEffects(4)).slice(2)).toEqual(['k/0', 'k/1']);
      await service.untilNoLag();
    });

    test('a record without a key is retried in its process', async () => {
      const service = await setting.service();
      let tries = 0;
      await service.send(['k/0'], { key: null });
      await service.start(() => ++tries < 3 && notYet());

      expect(await service.untilEffects(1)).toEqual(['k/0']);
    });

    test('a key that fails with a long backlog pauses only its partition, and is reported', async () => {
      const service = await setting.service(2);
      let isBroken = true;
      const handle = messageBatchHandler({ size: 20 }, async ({ em }, messages) => {
        if (isBroken && messages.some(({ id }) => id === 'hot0/0')) notYet();
        await service.book(
          em as never,
          messages.map(({ id }) => id),
        );
      });
      await service.send(idsOf(1, 1200, 'hot'), { partition: 0 });
      await service.consume(handle);
      await service.log.until('consumer_full');
      await service.send(idsOf(20, 10), { partition: 1 });

      expect(byKey(await service.untilEffects(200))).toEqual(byKey(idsOf(20, 10)));
      expect(await service.isHealthy()).toBe(false);
      isBroken = false;
      // One key runs singly, so a busy machine needs more than one wait for the whole backlog.
      for (const total of [500, 800, 1100]) await service.untilEffects(total);
      expect((await service.untilEffects(1400)).slice(200)).toEqual(idsOf(1, 1200, 'hot'));
      await eventually(() => service.isHealthy());
    });

    test('large records count by their size, however little of them `read` keeps', async () => {
      const service = await setting.service();
      const value = 'x'.repeat(900_000);
      for (const id of idsOf(1, 80)) await service.sendRecords([{ key: 'k', value, headers: { id } }]);
      let reads = 0;
      await service.start(notYet, {
        read: ({ headers }) => (reads++, { id: String(headers.id), name: 'event', version: '1', content: '{}' }),
      });

      await service.log.until('consumer_full');
      expect(reads).toBeLessThan(70);
    });
  });

  describe('commits', () => {
    test.each([
      ['with a key', 'bad'],
      ['without a key', null],
    ])('stay at a failing record %s, and the next owner skips the finished ones behind it', async (_, key) => {
      const service = await setting.service();
      let isBroken = true;
      const failBad = (id: string) => id === 'bad/0' && isBroken && notYet();
      await service.sendRecords([documentRecord('first/0', 'first'), documentRecord('bad/0', key)]);
      const first = await service.start(failBad);
      const { metadata } = await eventually(async () =>
        (await service.commit()).offset === 1 ? service.commit() : null,
      );

      // Only the metadata changes now.
      await service.send(idsOf(10, 5));
      await service.untilEffects(51);
      await eventually(async () => (await service.commit()).metadata !== metadata);
      await service.send(['last/0']);
      await service.untilEffects(52);
      await first.stop();
      expect((await service.commit()).offset).toBe(1);

      const read: number[] = [];
      isBroken = false;
      await service.start(failBad, { read: record => (read.push(record.offset), parse(record)) });
      await service.untilNoLag();
      expect(read).toEqual([1]);
      expect(await service.effects()).toHaveLength(53);
    });

    test('pass transaction markers, and aborted records are not handled', async () => {
      const service = await setting.service();
      await service.start();
      const producer = setting.peer.client.producer({
        transactionalId: service.name,
        idempotent: true,
        maxInFlightRequests: 1,
        retry: { retries: 20 },
      });
      await producer.connect();
      for (const [index, end] of (['commit', 'abort', 'commit', 'abort'] as const).entries()) {
        const transaction = await producer.transaction();
        await transaction.send({ topic: service.name, messages: [documentRecord(`k/${index}`, 'k')] });
        await transaction[end]();
      }
      await producer.disconnect();

      await eventually(async () => (await service.commit()).offset === 8);
      expect(await service.effects()).toEqual(['k/0', 'k/2']);
    });

    test('a group that starts at the end keeps that position across a restart', async () => {
      const service = await setting.service();
      const options = { config: { 'auto.offset.reset': 'latest' } };
      await service.send(['old/0']);
      const first = await service.start(undefined, options);
      await service.untilNoLag();
      await first.stop();
      await service.send(['new/0']);
      await service.start(undefined, options);

      expect(await service.untilEffects(1)).toEqual(['new/0']);
    });

    test('records that Kafka has deleted unread are logged', async () => {
      const service = await setting.service();
      await service.send(idsOf(1, 2));
      const first = await service.start();
      await service.untilEffects(2);
      await first.stop();
      await service.send(idsOf(1, 5, 'late'));
      await setting.peer.admin.deleteTopicRecords({ topic: service.name, partitions: [{ partition: 0, offset: '6' }] });
      await service.start();

      expect((await service.untilEffects(3)).at(-1)).toBe('late0/4');
      expect((await service.log.until('broker_warning')).error).toMatch(/offset reset \(at offset 2\b/);
    });
  });

  describe('rebalances', () => {
    test.each(['cooperative-sticky', 'range'])(
      "with %s, a revocation drops the waiting records, and the next owner waits for the running one's receipt",
      async strategy => {
        const service = await setting.service(2);
        const config = { 'partition.assignment.strategy': strategy };
        const gate = latch();
        const started: string[][] = [[], []];
        const read = new Set<string>();
        await service.send(idsOf(1, 3, 'a'), { partition: 0 });
        await service.send(idsOf(1, 3, 'b'), { partition: 1 });
        await service.start(id => (started[0]!.push(id), gate.opened), { config });
        await eventually(() => started[0]!.length === 2);

        try {
          await service.start(id => started[1]!.push(id), {
            config,
            read: record => (read.add(parse(record).id), parse(record)),
          });
          await eventually(() => read.size === 3);
        } finally {
          gate.open();
        }

        expect(byKey(await service.untilEffects(6))).toEqual([...idsOf(1, 3, 'a'), ...idsOf(1, 3, 'b')]);
        expect(started[1]).toEqual([...read].slice(1));
        await service.untilNoLag();
        expect(service.log.troubles).toEqual([]);
      },
    );

    test('a record that fails after its revocation is retried only by the next owner', async () => {
      const service = await setting.service(2);
      const gate = latch();
      const tries: string[][] = [[], []];
      let moved: string | undefined;
      await service.send(['a/0'], { partition: 0 });
      await service.send(['b/0'], { partition: 1 });
      await service.start(id => (tries[0]!.push(id), gate.opened.then(notYet)));
      await eventually(() => tries[0]!.length === 2);
      await service.start(id => (tries[1]!.push(id), notYet()), {
        read: record => ((moved = parse(record).id), parse(record)),
      });
      await eventually(() => moved).finally(() => gate.open());

      await eventually(() => tries[1]!.length >= 5);
      expect(tries[0]!.filter(id => id === moved)).toHaveLength(1);
    });

    test("a key stays held, and only its partition's new owner runs the waiting records", async () => {
      const service = await setting.service(2, { unitOfWork: { maxFailures: 1 } });
      const handled: string[][] = [[], []];
      let isBroken = true;
      const start = (replica: number) =>
        service.start(id => (isBroken && id.endsWith('/0') ? notYet() : handled[replica]!.push(id)));
      const send = (n: number) =>
        Promise.all([0, 1].map(partition => service.send([`k${partition}/${n}`], { partition })));
      for (const n of [0, 1, 2]) await send(n);
      await start(0);
      await service.untilNoLag();
      await start(1);
      const probed = await eventually(async () => {
        for (const partition of [0, 1]) await service.send([`probe${partition}/${randomUUID()}`], { partition });
        return handled[1]![0];
      });
      await send(3);
      await service.untilNoLag();
      expect(await service.heldKeys()).toEqual({ k0: 3, k1: 3 });

      isBroken = false;
      await service.replayAll();
      await send(4);
      const ofKeys = (ids: string[]) => ids.filter(id => id.startsWith('k'));
      await eventually(async () => ofKeys(await service.effects()).length === 10);
      const [kept, moved] = probed.startsWith('probe0') ? ['k1', 'k0'] : ['k0', 'k1'];
      expect(handled.map(ofKeys)).toEqual([kept, moved].map(key => [0, 1, 2, 3, 4].map(n => `${key}/${n}`)));
      expect(await service.heldKeys()).toEqual({});
    });

    test('a stopping replica hands over its partitions while a callback still runs', async () => {
      const service = await setting.service();
      const [started, gate] = [latch(), latch()];
      await service.send(['slow/0', 'slow/1']);
      const first = await service.start(() => (started.open(), gate.opened));
      await started.opened;
      await service.start();
      const stopped = first.stop();
      await service.send(['other/0']);

      expect(await service.untilEffects(1).finally(() => gate.open())).toEqual(['other/0']);
      await stopped;
      expect(await service.untilEffects(3)).toEqual(['other/0', 'slow/0', 'slow/1']);
    });

    test('a member without partitions leaves its group when it stops', async () => {
      const service = await setting.service();
      for (const members of [1, 2, 3]) {
        await service.start();
        await service.untilGroup(`Stable ${members}`);
      }
      await service.stop();

      expect(await setting.peer.groupState(service.name)).toBe('Empty 0');
    });
  });

  describe('buffers', () => {
    test.each([
      ['small, compressed records', 30_000, 10, kafkajs.CompressionTypes.GZIP],
      ['large records', 150, 200_000, kafkajs.CompressionTypes.None],
    ])(
      'with backlogs of %s, every partition is read, without a gap or a repeat',
      async (_, each, bytes, compression) => {
        const [service, quiet] = [await setting.service(3), await setting.service()];
        const batch = Math.ceil(10_000 / bytes);
        for (let first = 0; first < 3 * each; first += batch) {
          const record = { value: Buffer.alloc(bytes), partition: Math.floor(first / each) };
          await setting.peer.send(service.name, Array(batch).fill(record), { compression });
        }
        const offsets: number[][] = [[], [], []];
        let isHurried = false;
        // The handled records set the pace, so that each backlog alone would last 15 s.
        const filter = ({ topic, partition, offset }: KafkaRecord) =>
          topic === quiet.name || (offsets[partition]!.push(offset) % (each / 150) === 0 && !isHurried);
        const read = ({ topic, partition, offset }: KafkaRecord) => {
          return { id: `${topic}/${partition}/${offset}`, name: 'event', version: '1', content: '{}' };
        };
        await service.consume(
          async ({ em }, { id }) => {
            await (id.startsWith(`${quiet.name}/`) ? service.book(em, [id]) : em.execute('select pg_sleep(0.1)'));
          },
          { topics: [service.name, quiet.name], filter, read, concurrency: 1 },
        );
        await eventually(() => offsets.flat().length > 0);
        await quiet.sendRecords([{ value: Buffer.alloc(bytes) }]);

        await service.untilEffects(1);
        await eventually(() => offsets.every(({ length }) => length > 0));
        expect(Math.max(...offsets.map(({ length }) => length))).toBeLessThan(each);
        isHurried = true;
        await service.untilNoLag();
        expect(offsets).toEqual(Array(3).fill([...Array(each).keys()]));
        expect(service.log.troubles).toEqual([]);
      },
    );

    test('a burst of one key that exceeds its share is not reported as stuck', async () => {
      const service = await setting.service();
      const gate = latch();
      let held = 0;
      await service.sendRecords(Array(700).fill({ key: 'hot', value: '' }));
      const read = () => ({ id: String(held++), name: 'event', version: '1', content: '{}' });
      await service.start(() => gate.opened, { read });
      await eventually(() => held >= 500);
      gate.open();

      await service.untilEffects(700);
      expect(service.log.troubles).toEqual([]);
    });

    test('no commit passes a buffered record, and the next owner handles it', async () => {
      const service = await setting.service();
      const gate = latch();
      const ids = idsOf(300, 1);
      await service.send(ids);
      const first = await service.start(id => id !== ids[0] && gate.opened);
      await eventually(async () => (await service.commit()).offset === 1);
      const stopped = first.stop();
      gate.open();
      await stopped;

      expect((await service.commit()).offset).toBeLessThan(40);
      await service.start();
      expect((await service.untilEffects(300)).toSorted()).toEqual(ids.toSorted());
    });

    test.each([
      ['the size that suits many partitions', {}],
      ['small fetches', { 'max.partition.fetch.bytes': 1000, 'queued.min.messages': 1 }],
      // Smaller fetches would each wait for those 5 s, and outlast the test.
      ['a minimum size', { 'fetch.min.bytes': 100_000, 'fetch.wait.max.ms': 5000 }],
      ['large fetches', { 'max.partition.fetch.bytes': 50_000_000, 'fetch.max.bytes': 50_000_000 }],
    ])('a backlog that exceeds its buffer is read without a gap or a repeat, with %s', async (_, config) => {
      const service = await setting.service(64);
      const batch = Array(80).fill({ value: 'x'.repeat(10_000), partition: 7 });
      for (let n = 0; n < 6; n++) await service.sendRecords(batch);
      const offsets: number[] = [];
      const read = ({ offset }: KafkaRecord) => {
        offsets.push(offset);
        return { id: String(offset), name: 'event', version: '1', content: '{}' };
      };
      await service.start(undefined, { config, read });

      await service.untilEffects(480);
      expect([offsets, service.log.troubles]).toEqual([[...Array(480).keys()], []]);
    });
  });

  describe('topics', () => {
    test('a missing topic fails the start', async () => {
      const service = await setting.service();

      await expect(service.start(undefined, { topics: [service.name, 'typo'] })).rejects.toThrow(
        `the topic "typo" doesn't exist`,
      );
    });

    test.each(protocols)(
      "a pattern has JavaScript's classes, and one that gets no topic is named (%s)",
      async protocol => {
        const service = await setting.service();
        const [matched, prefixed] = [`${service.name}.v2`, `${service.name}.other`];
        for (const topic of [matched, prefixed]) {
          await setting.peer.createTopic(topic);
          await setting.peer.send(topic, [documentRecord(topic, null)]);
        }
        const [prefix, typo] = [`^${service.name}.oth`, `^${service.name}.vd+$`];
        const topics = [String.raw`^(?:${service.name})[\w.]{2}\d+$`, prefix, typo];
        await service.start(undefined, { topics, config: { 'group.protocol': protocol } });
        const warnings = () =>
          service.log.of('broker_warning').flatMap(({ error }) => /"(\^.*?)"/.exec(String(error))?.[1] ?? []);

        await eventually(() => warnings().includes(typo));
        expect(warnings()).toEqual(protocol === 'classic' ? [typo] : [prefix, typo]);
        const expected = protocol === 'classic' ? [prefixed, matched] : [matched];
        expect((await service.untilEffects(expected.length)).toSorted()).toEqual(expected);
      },
    );

    test('a pattern that librdkafka refuses is named', async () => {
      const service = await setting.service();

      await expect(service.start(undefined, { topics: ['^(?!internal)'] })).rejects.toMatchObject({
        code: 'INVALID_OPTION',
        message: expect.stringContaining('^(?!internal)'),
      });
    });

    test.each(protocols)(
      'a topic that is created again under a running consumer is read from its beginning, in order (%s)',
      async protocol => {
        const service = await setting.service();
        const gate = latch();
        // The new topic must have grown beyond the client's position when that fetches again.
        const config = { 'group.protocol': protocol, 'fetch.error.backoff.ms': 1500 };
        await service.send(idsOf(1, 10, 'old'));
        await service.start(id => id === 'old0/9' && gate.opened, { config });
        await service.untilEffects(9);
        await recreateTopic(service, idsOf(2, 15)).finally(() => gate.open());

        expect(await service.log.until('topic_recreated')).toMatchObject({
          level: 'error',
          topic: service.name,
          partition: 0,
        });
        expect(byKey(await service.untilEffects(40))).toEqual([...byKey(idsOf(2, 15)), ...idsOf(1, 10, 'old')]);
        await service.untilNoLag();
      },
    );

    test("the next owner doesn't trust an offset that was committed for the old topic", async () => {
      const service = await setting.service();
      await service.send(idsOf(1, 5, 'old'));
      await service.start();
      await service.untilNoLag();
      await service.stop();
      const { metadata } = await service.commit();
      await recreateTopic(service, idsOf(1, 8));
      const stale = setting.peer.client.consumer({ groupId: service.name, maxWaitTimeInMs: 100 });
      await stale.subscribe({ topic: service.name });
      await stale.run({ autoCommit: false, eachMessage: async () => {} });
      await stale.commitOffsets([{ topic: service.name, partition: 0, offset: '5', metadata }]);
      await stale.disconnect();
      await service.start();

      expect((await service.untilEffects(13)).slice(5)).toEqual(idsOf(1, 8));
      expect(service.log.of('topic_recreated')).toHaveLength(1);
    });
  });

  describe('dead letters', () => {
    test("are stored, free their offsets, and are replayed in their key's order", async () => {
      const service = await setting.service();
      await service.send([...idsOf(3, 4, 'd'), 'good/0']);
      const bad = await service.start(id => id !== 'good/0' && reject());
      await service.untilNoLag();
      await bad.stop();

      expect(await service.replayAll({ outOfOrder: true })).toEqual({ matched: 12, affected: 12 });
      await service.start();
      expect(byKey(await service.untilEffects(13))).toEqual([...byKey(idsOf(3, 4, 'd')), 'good/0']);
    });

    test("belong to their topics, and keep the order of their key's failures across them", async () => {
      const [service, other] = [await setting.service(), await setting.service()];
      const ids = idsOf(1, 4);
      await service.send(idsOf(3, 1, 'padding'));
      const bad = await service.start(id => id.startsWith('padding') || reject(), {
        topics: [service.name, other.name],
      });
      for (const [index, id] of [...ids, 'alone/0'].entries()) {
        await (index % 2 || id === 'alone/0' ? other : service).send([id]);
        await eventually(async () => (await service.listed()).filter(({ stored }) => stored).length > index);
      }
      await bad.stop();

      await service.replayAll({ outOfOrder: true });
      const one = await service.start();
      await service.untilEffects(4);
      await one.stop();
      expect((await service.effects()).slice(3)).toEqual([ids[0]]);

      await service.start(undefined, { topics: [service.name, `^${other.name}$`] });
      expect(byKey((await service.untilEffects(8)).slice(3))).toEqual(['alone/0', ...ids]);
    });

    test('an offset is committed only after its dead letter is stored', async () => {
      const service = await setting.service();
      await service.send(['first/0', 'k/0', 'k/1', 'other/0']);
      const read = (record: KafkaRecord) => (record.offset === 1 ? tooLarge(record) : parse(record));
      const bad = await service.start(id => id === 'k/0' && reject(), { read });

      expect(await service.log.until('dead_letter_not_kept')).toMatchObject({ level: 'error', messageId: 'k/0' });
      await service.untilEffects(2);
      expect(await service.isHealthy()).toBe(false);
      await bad.stop();
      expect((await service.effects()).toSorted()).toEqual(['first/0', 'other/0']);
      expect((await service.commit()).offset).toBe(1);

      await service.start();
      await service.untilNoLag();
      expect(await service.listed()).toMatchObject([{ id: 'k/0', stored: { key: 'k', isReplayable: true } }]);
    });

    test('an unreadable record is stored whole and holds its key, and a replay reads it with the current `read`', async () => {
      const service = await setting.service();
      const key = Buffer.from([0xff, 1]);
      const values = [Buffer.from([0xfe, 0, 1]), Buffer.from('a\0b'), Buffer.alloc(0), null];
      await service.sendRecords(values.map((value, n) => ({ key, value, headers: { id: `k/${n}`, raw: key } })));
      const [live, replayed]: [KafkaRecord[], KafkaRecord[]] = [[], []];
      const bad = await service.start(undefined, { read: record => (live.push(record), notYet()) });
      await service.untilNoLag();
      await bad.stop();

      expect((await service.listed()).map(({ id }) => id.slice(0, -13))).toEqual([`unreadable:${service.name}:0:0`]);
      expect(await service.heldKeys()).toEqual({ ff01: 3 });
      await service.replayAll();
      await service.start(undefined, {
        read: record => (
          (replayed[record.offset] = record),
          { id: String(record.headers.id), name: 'event', version: '1', content: '{}' }
        ),
      });

      expect(await service.untilEffects(4)).toEqual(['k/0', 'k/1', 'k/2', 'k/3']);
      expect(replayed).toEqual(live);
      expect(replayed.map(({ value }) => value)).toEqual(values);
      await eventually(async () => (await rowsOf('content', service.name)).length === 0);
      expect(new Set(await rowsOf('message', service.name))).toEqual(new Set(['processed']));
    });

    test('a replayed record that is still unreadable, or whose handler rejects it, stays stored', async () => {
      const service = await setting.service();
      await service.send(['broken/0', 'k/1', 'k/2', 'k/3']);
      const bad = await service.start(undefined, { read: notYet });
      await service.untilNoLag();
      await bad.stop();
      await service.replayAll();
      let tries = 0;
      await service.start(id => (id === 'k/1' ? reject() : id === 'k/2' && ++tries < 2 && notYet()), {
        read: record => (record.offset === 0 ? JSON.parse('still broken') : parse(record)),
      });

      expect(await service.untilEffects(2)).toEqual(['k/2', 'k/3']);
      await eventually(async () => (await rowsOf('content', service.name)).join() === 'stored,stored');
      expect((await service.listed()).toSorted((a, b) => a.id.localeCompare(b.id))).toMatchObject([
        { id: 'k/1', lastError: expect.stringContaining('a bad deployment'), stored: { isReplayable: true } },
        { name: 'unreadable', lastError: expect.stringContaining('still broken'), stored: { isReplayable: true } },
      ]);
    });

    test("a replayed record whose dead letter can't be stored stays stored itself", async () => {
      const service = await setting.service();
      await service.send(['k/0']);
      const bad = await service.start(undefined, { read: notYet });
      await service.untilNoLag();
      await bad.stop();
      await service.replayAll();
      await service.start(reject, { read: tooLarge });

      await service.log.until('dead_letter_not_kept');
      await eventually(async () => (await rowsOf('content', service.name)).join() === 'stored');
      expect(await rowsOf('message', service.name)).toEqual(['dead_lettered', 'dead_lettered']);
    });

    test('a record whose id has other content is stored whole', async () => {
      const service = await setting.service();
      await service.sendRecords([documentRecord('k/0', 'k', 1), documentRecord('k/0', 'k', 2)]);
      await service.start();
      await service.untilNoLag();

      expect(await service.effects()).toEqual(['k/0']);
      expect(await service.listed()).toMatchObject([{ name: 'unreadable', stored: { key: 'k', isReplayable: true } }]);
    });

    test('`filter` skips records without a receipt, and one for which it throws is stored', async () => {
      const service = await setting.service();
      await service.send(['mine/0', 'theirs/0', 'odd/0']);
      await service.start(undefined, {
        filter: ({ key }) => (String(key) === 'odd' ? notYet() : String(key) === 'mine'),
      });
      await service.untilNoLag();

      expect(await service.effects()).toEqual(['mine/0']);
      expect((await rowsOf('message', service.name)).toSorted()).toEqual(['dead_lettered', 'processed']);
    });

    test('without `read`, a tombstone is skipped', async () => {
      const service = await setting.service();
      await service.sendRecords([{ key: 'k', value: null }]);
      await service.start();
      await service.untilNoLag();

      expect(await rowsOf('message', service.name)).toEqual([]);
    });

    test.each(['read', 'filter'])('a promise from `%s` is named, and its rejection is handled', async option => {
      const service = await setting.service();
      await service.send(['k/0']);
      await service.start(undefined, { [option]: () => Promise.reject(new Error('late')) });
      await service.untilNoLag();

      expect(await service.listed()).toMatchObject([
        { lastError: expect.stringContaining(`\`${option}\` must be synchronous`) },
      ]);
    });
  });

  async function rowsOf(table: 'content' | 'message', consumer: string): Promise<string[]> {
    const rows = await setting.orm.em
      .fork()
      .execute(`select state from durable_inbox_${table} where consumer = ?`, [consumer]);
    return rows.map(({ state }) => state as string);
  }

  async function recreateTopic(service: Service, ids: readonly string[]): Promise<void> {
    await setting.peer.admin.deleteTopics({ topics: [service.name] });
    await setting.peer.createTopic(service.name);
    await service.send(ids);
  }
});
