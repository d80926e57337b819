import fs from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import kafkajs from 'kafkajs';
import { PermanentError } from '../../src/core/basics/handler-errors.ts';
import { messagingProblemsOf } from '../../src/core/events/problems.ts';
import { isUnavailable, type PublishAnswer, type Transport } from '../../src/core/messages/transport.ts';
import { kafka, type KafkaOptions } from '../../src/transports/kafka/index.ts';
import { kafkaPublisher } from '../../src/transports/kafka/publisher.ts';
import { ids, World } from '../relay/world.ts';
import { dropOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { KafkaCluster } from './support/kafka-server.ts';
import {
  countRecords,
  keyFor,
  outgoing,
  partitionOf,
  publish,
  publishUntilStored,
  readRecords,
} from './support/publishing.ts';

function kindOf(answer: PublishAnswer): string {
  if (typeof answer === 'string') return 'stored';
  if (isUnavailable(answer)) return 'unavailable';

  return answer instanceof PermanentError ? 'permanent' : 'failed';
}

describeWithKafka('publishing to Kafka', () => {
  let cluster: KafkaCluster;
  let peer: KafkaPeer;
  let world: World;
  const brokers: Array<Required<Transport>> = [];

  beforeAll(async () => {
    cluster = await KafkaCluster.start({
      settings: ({ folder }) => ({
        'log.dirs': `${folder}/a,${folder}/b`,
        'metadata.log.dir': `${folder}/a`,
        // Writing this checkpoint is how an idle broker notices a failed disk.
        'replica.high.watermark.checkpoint.interval.ms': 300,
        'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'allow.everyone.if.no.acl.found': true,
      }),
    });
    [peer, world] = await Promise.all([KafkaPeer.connect(cluster.brokers), World.open('sqlite')]);
  });
  afterEach(async () => {
    cluster.nodes[0]!.process.thaw();
    world = await world.refreshed();
    await Promise.all(brokers.splice(0).map(broker => broker.close()));
  });
  afterAll(async () => {
    await Promise.all([peer.close(), dropOrm(world.orm)]);
    await cluster.stop();
  });

  function open(options: Partial<KafkaOptions> = {}): Required<Transport> {
    brokers.push(kafka({ connection: cluster.connection, ...options }));
    return brokers.at(-1)!;
  }
  const problems = () => messagingProblemsOf(world.jobs).current.map(({ code }) => code);
  const isSent = async (id: string) => (await world.message(id)).state === 'sent';

  test('a key goes to the partition that Java chooses, and the receipt names its place', async () => {
    await peer.createTopic('keys', 7);
    const keys = ['', 'a\0b', 'a\0c', 'größe', '订单', '🧾', ...ids(20).map(({ id }) => id)];

    const receipts = await publish(open(), ...keys.map((key, n) => outgoing('keys', `m-${n}`, { key })));

    expect(receipts).toEqual(keys.map(key => expect.stringMatching(`^keys:${partitionOf(key, 7)}:\\d+$`)));
    expect((await readRecords(peer, 'keys')).map(({ key }) => String(key)).sort()).toEqual(keys.sort());
  });

  test('a record has the document, the ids and the trace context, or what `write` returns', async () => {
    await peer.createTopic('order.placed');
    const context = { correlationId: 'größe', traceParent: '00-1-2-01', traceState: 'a=1', baggage: 'b=2' };
    const plain = outgoing('', 'm-1', { destination: null, ...context });

    await publish(open(), plain);
    await publish(
      open({ write: () => ({ body: '', headers: { nul: 'a\0b', empty: '' } }) }),
      outgoing('order.placed', 'm-2'),
    );

    const records = (await readRecords(peer, 'order.placed')).map(({ key, value, headers }) => ({
      key,
      value: String(value),
      ...Object.fromEntries(Object.entries(headers!).map(([name, text]) => [name, String(text)])),
    }));
    expect(records).toEqual([
      {
        key: null,
        value: plain.document,
        'message-id': 'm-1',
        'correlation-id': 'größe',
        traceparent: '00-1-2-01',
        tracestate: 'a=1',
        baggage: 'b=2',
      },
      { key: null, value: '', 'message-id': 'm-2', nul: 'a\0b', empty: '' },
    ]);
  });

  test('a reserved header from `write` fails only its message', async () => {
    await peer.createTopic('reserved');
    const broker = open({ write: ({ id }) => ({ headers: { [id]: 'x' } }) });

    const answers = await publish(
      broker,
      ...['Message-Id', 'correlation-id', 'traceparent', 'free'].map(id => outgoing('reserved', id)),
    );

    expect(answers.map(kindOf)).toEqual(['failed', 'failed', 'failed', 'stored']);
  });

  test('of a refused batch, only the records at fault fail, and the others are stored once', async () => {
    await peer.createTopic('strict', 1, { 'max.message.bytes': 2000, 'cleanup.policy': 'compact' });
    const faults = new Map([
      [3, { content: 'x'.repeat(3000) }],
      [17, { key: null }],
      [30, { content: 'x'.repeat(2 ** 20) }],
    ]);
    const messages = ids(40).map(({ id }, n) => outgoing('strict', id, { key: id, ...faults.get(n) }));

    const answers = await publish(open(), ...messages);

    expect(answers.map(kindOf)).toEqual(messages.map((_, n) => (faults.has(n) ? 'permanent' : 'stored')));
    expect(String(answers[3])).toContain('`max.message.bytes`');
    expect(String(answers[17])).toContain('needs a `key`');
    expect(await countRecords(peer, 'strict')).toBe(37);
  });

  test('a record is not blamed for one that another call sends at the same time', async () => {
    await peer.createTopic('shared', 1, { 'cleanup.policy': 'compact' });
    const broker = open({ producer: { 'linger.ms': 50 } });

    const answers = await Promise.all([null, 'key'].map(key => publish(broker, outgoing('shared', `${key}`, { key }))));

    expect(answers.flat().map(kindOf)).toEqual(['permanent', 'stored']);
  });

  test('a missing or invalid topic fails only its messages, and a topic that is created later works', async () => {
    await peer.createTopic('present');
    const broker = open();
    const topics = ['present', 'later', '__consumer_offsets', 'no spaces', '..', 'x'.repeat(250)];

    const answers = await publish(broker, ...topics.map(topic => outgoing(topic, 'm-1')));

    expect(answers.map(kindOf)).toEqual(['stored', 'failed', 'failed', 'failed', 'failed', 'failed']);
    expect(String(answers[1])).toContain('The topic "later" doesn\'t exist');
    expect(String(answers[3])).toContain('Invalid Kafka topic "no spaces"');
    await peer.createTopic('later');
    expect(await publishUntilStored(broker, outgoing('later', 'm-1'))).toBe('later:0:0');
  });

  test('a topic that an ACL denies fails only its messages, until it is allowed', async () => {
    await Promise.all([peer.createTopic('denied'), peer.createTopic('allowed')]);
    const { AclResourceTypes, ResourcePatternTypes, AclOperationTypes, AclPermissionTypes } = kafkajs;
    const allow = (operation: number) => {
      const resource = {
        resourceType: AclResourceTypes.TOPIC,
        resourceName: 'denied',
        resourcePatternType: ResourcePatternTypes.LITERAL,
      };
      return peer.admin.createAcls({
        acl: [{ ...resource, principal: 'User:*', host: '*', operation, permissionType: AclPermissionTypes.ALLOW }],
      });
    };
    await allow(AclOperationTypes.DESCRIBE);
    const broker = open();
    let answers: readonly PublishAnswer[] = [];

    await until(
      async () =>
        kindOf((answers = await publish(broker, outgoing('denied', 'm-1'), outgoing('allowed', 'm-2')))[0]) !==
        'stored',
    );

    expect(answers.map(kindOf)).toEqual(['failed', 'stored']);
    expect(String(answers[0])).toContain('authorized to write to the topic "denied"');
    await allow(AclOperationTypes.WRITE);
    await publishUntilStored(broker, outgoing('denied', 'm-1'));
  });

  test('a topic that is deleted and created again gets the later messages', async () => {
    await peer.createTopic('again');
    const broker = open();
    await publish(broker, ...ids(3).map(({ id }) => outgoing('again', id)));
    await peer.admin.deleteTopics({ topics: ['again'] });
    await peer.createTopic('again');

    expect(await publishUntilStored(broker, outgoing('again', 'new'))).toBe('again:0:0');
  });

  test('a fatal error of the client is an outage, and the next call connects again', async () => {
    await peer.createTopic('fatal', 1, { 'cleanup.policy': 'compact' });
    // This property makes a refused record fatal, which is why `kafka()` doesn't accept it.
    const broker = kafkaPublisher({
      connection: cluster.connection,
      producer: { 'enable.gapless.guarantee': true },
    });
    brokers.push(broker);

    await expect(publish(broker, outgoing('fatal', 'm-1'))).rejects.toThrow(/producer has failed.*gap-less/);

    expect(await publish(broker, outgoing('fatal', 'm-2', { key: 'a' }))).toEqual(['fatal:0:0']);
  });

  test("messages that don't fit into the client's queue count no failure", async () => {
    await peer.createTopic('full');
    const broker = open({ producer: { 'queue.buffering.max.messages': 2 } });

    const answers = await publish(broker, ...ids(3).map(({ id }) => outgoing('full', id)));

    expect(answers.map(kindOf)).toEqual(['stored', 'stored', 'unavailable']);
  });

  test('a retry after an abort sends no second copy, but another message with the same id is sent', async () => {
    await peer.createTopic('aborted');
    const broker = open();
    await publish(broker, outgoing('aborted', 'first'));
    cluster.nodes[0]!.process.freeze();

    await expect(broker.publish([outgoing('aborted', 'm-1')], AbortSignal.timeout(50))).rejects.toThrow('timeout');
    cluster.nodes[0]!.process.thaw();
    await until(async () => (await countRecords(peer, 'aborted')) === 2);

    expect(await publishUntilStored(broker, outgoing('aborted', 'm-1', { content: 'other' }))).toBe('aborted:0:2');
    expect(await publishUntilStored(broker, outgoing('aborted', 'm-1'))).toBe('aborted:0:1');
  });

  test('close() rejects a running call, and the next call connects again', async () => {
    await peer.createTopic('closed');
    const broker = open();
    await publish(broker, outgoing('closed', 'first'));
    cluster.nodes[0]!.process.freeze();
    const running = publish(broker, outgoing('closed', 'm-1')).catch(String);
    await new Promise(setImmediate);

    await broker.close();

    expect(await running).toContain('closed');
    cluster.nodes[0]!.process.thaw();
    expect((await publish(broker, outgoing('closed', 'm-2'))).map(kindOf)).toEqual(['stored']);
  });

  test('a frozen cluster is an outage, which counts against no message', async () => {
    await peer.createTopic('frozen');
    await world.relay({ transport: open(), maxFailures: 1 }).start();
    await world.add([{ id: 'first' }], { destination: 'frozen' });
    await until(() => isSent('first'));
    cluster.nodes[0]!.process.freeze();

    await world.add(ids(1), { destination: 'frozen', key: 'a' });
    await world.add(ids(1, 'next'), { destination: 'frozen', key: 'a' });
    expect(String((await world.log.until('relay_failed')).error)).toContain('Kafka is unreachable');
    await until(() => problems().includes('relay_failing'));
    cluster.nodes[0]!.process.thaw();
    await until(() => isSent('next-1'));

    expect(await world.message('m-1')).toMatchObject({ state: 'sent', failureCount: 0 });
    const stored = (await readRecords(peer, 'frozen')).map(({ headers }) => String(headers!['message-id']));
    expect([...new Set(stored)]).toEqual(['first', 'm-1', 'next-1']);
  });

  // Last, because the broker's second disk stays failed.
  test('a partition without a leader degrades health, counts no failure, and does not hold up the others', async () => {
    await peer.createTopic('leaderless', 12);
    const { folder } = cluster.nodes[0]!;
    const keyOn = (disk: string) => {
      const name = fs.readdirSync(`${folder}/${disk}`).find(each => each.startsWith('leaderless-'))!;
      return { destination: 'leaderless', key: keyFor(Number(name.split('-')[1]), 12) };
    };
    const [healthy, lost] = [keyOn('a'), keyOn('b')];
    fs.renameSync(`${folder}/b`, `${folder}/failed`);
    const describeTopic = () => peer.admin.fetchTopicMetadata({ topics: ['leaderless'] }).then(() => '', String);
    await until(async () => (await describeTopic()).includes('no leader'));
    // A call that waited for the client's own timeout would never end.
    await world.relay({ transport: open({ producer: { 'message.timeout.ms': 600_000 } }), maxFailures: 1 }).start();

    await world.add(ids(2, 'lost'), lost);
    for (const { id } of ids(5)) {
      await world.add([{ id }], healthy);
      await until(() => isSent(id));
      world.clock.advance(30_000);
    }

    await until(() => problems().includes('relay_failing'));
    expect((await world.jobs.health()).checks.messages.status).toBe('degraded');
    expect(String(world.log.of('relay_failed')[0]!.error)).toContain('"leaderless". Its partition may have no leader');
    await world.stop();
    expect(await world.message('lost-1')).toMatchObject({ state: 'pending', failureCount: 0 });
    expect(await world.message('lost-2')).toMatchObject({ state: 'pending', sendCount: 0 });
  });
});
