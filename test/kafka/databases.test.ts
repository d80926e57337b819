import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { defineJob, Jobs, messageBatchHandler, messageHandler, PermanentError, type Unit } from '../../src/index.ts';
import {
  kafka,
  type HandleMessage,
  type KafkaConsumerOptions,
  type KafkaRecord,
} from '../../src/transports/kafka/index.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { entities, Entry, inOrder, positionsOf, post, posted, type Posting } from './support/entries.ts';
import { documentRecord, KafkaPeer } from './support/kafka-peer.ts';
import { KafkaCluster } from './support/kafka-server.ts';

type Em = TestOrm['em'];

const accounts = ['a', 'b', 'ç', 'd'];
const settle = defineJob<Posting>()({ name: 'settle', limit: { key: ({ account }) => account, ordered: true } });
const running: Array<{ stop(): Promise<unknown> }> = [];
let cluster: KafkaCluster;
let peer: KafkaPeer;
let orm: TestOrm;
let jobs: Jobs<Em>;
let topics = 0;
/** Also the name of the group. */
let topic: string;

describeWithKafka('Kafka', () => {
  beforeAll(async () => {
    cluster = await KafkaCluster.start();
    peer = await KafkaPeer.connect(cluster.brokers);
  });
  afterAll(async () => {
    await peer.close();
    await cluster.stop();
  });

  forEachDriver(driver => {
    beforeAll(async () => void (orm = await createOrm(driver, entities)));
    beforeEach(async () => {
      topic = `topic-${++topics}`;
      jobs = new Jobs({ orm, logger: new Log(), unitOfWork: { retry: { base: '10ms' } } });
      await Promise.all([peer.createTopic(topic, 2), orm.em.fork().nativeDelete(Entry, {})]);
    });
    afterEach(stopAll);
    afterAll(() => dropOrm(orm));

    test.each([
      ['singly', false],
      ['in batches', true],
    ])(
      'outbox messages that are handled %s write their rows and run their jobs once, in key order',
      async (_, isBatched) => {
        let hasFailed = false;
        let largestBatch = 0;
        const handle = async (unit: Unit<Em>, postings: Posting[]) => {
          largestBatch = Math.max(largestBatch, postings.length);
          for (const posting of postings) await write(unit.em, posting);
          await unit.stage(postings.map(posting => settle.create(posting)));
          if (!hasFailed && postings.some(({ position }) => position === 1)) {
            hasFailed = true;
            throw new Error('a transient failure');
          }
        };
        for (let position = 0; position < 5; position++) await post(orm, jobs, topic, accounts, position);
        await start(jobs.relay({ transport: kafka({ connection: cluster.connection }) }));
        await until(async () => (await peer.lag(topic, topic)) === 20);

        await consume(
          isBatched
            ? messageBatchHandler(posted, { size: 10 }, (unit: Unit<Em>, batch) =>
                handle(
                  unit,
                  batch.map(({ payload }) => payload),
                ),
              )
            : messageHandler(posted, (unit: Unit<Em>, { payload }) => handle(unit, [payload])),
        );
        await untilCommitted();
        const handler = jobs.handler(settle, job => job.transactional(em => write(em, job.payload, 'job')));
        await jobs.executor({ handlers: [handler] }).runUntilIdle();

        expect(await positionsOf(orm, { writer: 'handler' })).toEqual(inOrder(accounts, 5));
        expect(await positionsOf(orm, { writer: 'job' })).toEqual(inOrder(accounts, 5));
        expect([hasFailed, largestBatch > 1]).toEqual([true, isBatched]);
      },
    );

    test('records that are delivered again after an offset reset are skipped', async () => {
      await peer.send(topic, [recordOf(0), recordOf(1)]);
      await consume(book);
      await untilCommitted();
      await stopAll();
      await peer.rewind(topic, topic);
      await peer.send(topic, [recordOf(2)]);
      const offsets: number[] = [];

      await consume(book, { filter: ({ offset }) => offsets.push(offset) > 0 });
      await untilCommitted();

      expect(offsets).toEqual([0, 1, 2]);
      expect(await positionsOf(orm)).toEqual({ a: [0, 1, 2] });
    });

    test('a dead letter and an unreadable record are stored, and take effect when they are replayed after a fix', async () => {
      const binary = { key: 'b', value: Buffer.from([0, 0xff, 7]), headers: { origin: Buffer.from([0xfe, 0]) } };
      await peer.send(topic, [recordOf(0), recordOf(1), binary]);
      await consume(
        messageHandler(posted, async ({ em }: Unit<Em>, { payload }) => {
          await write(em, payload);
          if (payload.position === 0) throw new PermanentError('a bad deployment');
        }),
      );
      await untilCommitted();
      await stopAll();
      expect(await positionsOf(orm)).toEqual({ a: [1] });
      expect(await deadLetters()).toMatchObject([
        { stored: { isReplayable: true } },
        { stored: { isReplayable: true } },
      ]);

      const reread: KafkaRecord[] = [];
      await jobs.inbox.replayAll({ consumers: [topic] }, { limit: 'all', outOfOrder: true });
      await consume(book, {
        read(record) {
          if (String(record.key) === 'a') return JSON.parse(String(record.value));

          reread.push(record);
          const content = JSON.stringify({ account: String(record.key), position: record.value![2] });
          return { id: 'binary', name: 'posted', version: '1', content };
        },
      });
      await until(async () => (await deadLetters()).length === 0 && (await orm.em.fork().count(Entry)) === 3);

      expect(await positionsOf(orm)).toEqual({ a: [1, 0], b: [7] });
      expect(reread[0]).toMatchObject({ ...binary, topic, key: Buffer.from('b') });
    });
  });
});

const book = messageHandler(posted, ({ em }: Unit<Em>, { payload }) => write(em, payload));

async function write(em: Em, posting: Posting, writer = 'handler'): Promise<void> {
  await em.insert(Entry, { ...posting, writer });
}

function recordOf(position: number) {
  return documentRecord(`a-${position}`, 'a', { account: 'a', position }, 'posted');
}

async function start(relay: { start(): Promise<unknown>; stop(): Promise<unknown> }): Promise<void> {
  running.push(relay);
  await relay.start();
}

async function consume(handle: HandleMessage<Em>, options?: Partial<KafkaConsumerOptions>): Promise<void> {
  const broker = kafka({ connection: cluster.connection, logger: new Log() });
  running.push(await broker.consume(jobs, { group: topic, topics: [topic], ...options }, handle));
}

function untilCommitted(): Promise<void> {
  return until(async () => (await peer.lag(topic, topic)) === 0);
}

async function deadLetters() {
  return (await jobs.inbox.list({ consumers: [topic] })).messages;
}

async function stopAll(): Promise<void> {
  await Promise.all(running.splice(0).map(each => each.stop()));
}
