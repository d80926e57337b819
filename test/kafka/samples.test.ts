import { afterEach, expect, test } from '@jest/globals';
import { Injectable, type Type } from '@nestjs/common';
import type { Message as KafkaJsMessage } from 'kafkajs';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { z } from 'zod';
import { defineMessage, Jobs, messageHandler, type Message } from '../../src/index.ts';
import { ConsumeMessage, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { kafka, type HandleMessage, type KafkaConsumerOptions } from '../../src/transports/kafka/index.ts';
import { samplesOf } from '../docs/support/pages.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { latch } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { charge, Payment, receipt } from '../nestjs/shop.ts';
import { spawnNode } from '../support/child.ts';
import type { TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { openShopWithKafka } from './support/shop-with-kafka.ts';

const guide = 'docs/kafka.md';
const formats = 'docs/message-formats.md';

describeWithKafka("the manual's Kafka samples", () => {
  const setting = openShopWithKafka();
  const { shop } = setting;
  const running: Array<{ stop(): Promise<void> }> = [];
  afterEach(() => Promise.all(running.splice(0).map(each => each.stop())));

  const onCluster = (code: string) => code.replace('host:9092', setting.cluster.brokers[0]!);
  const newJobs = () => new Jobs({ orm: shop.orm, logger: new Log(), notifications: false });

  test('create a topic, also twice, through which a message becomes a job', async () => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-setup-'));
    const script = path.join(folder, 'setup.mjs');
    fs.writeFileSync(script, onCluster(samplesOf(guide, 'js')[0]!.code));
    for (const _ of ['creates', 'skips']) {
      const child = spawnNode('test/docs/support/run-as-copied.ts', [script]);
      expect([await child.exited, child.stderr()]).toEqual([{ code: 0, signal: null }, '']);
    }
    fs.rmSync(folder, { recursive: true });
    const jobs = newJobs();
    const code = onCluster(sampleWith(guide, 'broker.consume'))
      .replace('relay.stopOnSignals();', '')
      .replace('await broker.consume', 'const consumer = $&');
    const scope = { defineMessage, messageHandler, kafka, z, jobs, sendReceipt: receipt };
    const result = `[orderPaid.create({ orderId: '1' }), relay, consumer]`;
    const [message, ...started] = await runSample<[Message, ...typeof running]>(code, scope, result);
    running.push(...started);

    await jobs.unitOfWork.execute(async ({ outbox }) => void outbox.add(message));

    await until(async () => (await setting.staged()).length > 0);
    expect(await setting.staged()).toEqual(['1']);
    expect(await setting.peer.admin.fetchTopicOffsets('order.paid')).toHaveLength(12);
  });

  test("move a NestJS service from KafkaJS's group, and neither lose nor repeat a record", async () => {
    const { peer, cluster } = setting;
    const [topic, group] = ['order.moved', 'billing-server'];
    const orderIds = Array.from({ length: 30 }, (_, n) => `order-${n}`);
    const send = (ids: string[]) =>
      peer.send(
        topic,
        ids.map(orderId => ({ key: orderId, value: JSON.stringify({ eventId: `paid:${orderId}`, orderId }) })),
      );
    await peer.createTopic(topic, 2);
    await send(orderIds.slice(0, 20));
    const ofOld: string[] = [];
    const mayContinue = latch();
    const old = peer.client.consumer({ groupId: group, maxWaitTimeInMs: 100, heartbeatInterval: 200 });
    await old.subscribe({ topics: [topic], fromBeginning: true });
    await old.run({
      async eachMessage({ message }) {
        if (ofOld.push(String(message.key)) === 5) await mayContinue.opened;
      },
    });
    await until(() => ofOld.length === 5);

    let options!: JobsModuleOptions;
    const handled: string[] = [];
    const provider = await runSample<Type>(
      sampleWith(guide, 'class Payments').replace("'order.paid'", `'${topic}'`),
      {
        JobsModule: { forRoot: (given: JobsModuleOptions) => (options = given) },
        broker: kafka({ connection: cluster.connection }),
        orderPaid: defineMessage({ name: topic, schema: z.object({ orderId: z.string() }), key: null }),
        Payment: new Proxy(Payment, {
          construct(_, [id]: [string]) {
            handled.push(id);
            return Object.assign(new Payment(), { id });
          },
        }),
        Injectable,
        ConsumeMessage,
      },
      'Payments',
    );
    await shop.start([provider], options);
    const { error } = await shop.log.until('broker_warning');
    const disconnected = old.disconnect();
    mayContinue.open();
    await disconnected;
    await send(orderIds.slice(20));

    await setting.untilNoLag(group, topic);
    expect(error).toMatch(/inconsistent group protocol/i);
    expect(ofOld.length).toBeLessThan(20);
    expect([...ofOld, ...handled].sort()).toEqual(orderIds.toSorted());
  });

  test('read CloudEvents in both modes, whose id is unique within their source', async () => {
    const code = [sampleWith(formats, 'function readCloudEvent'), sampleWith(formats, 'ce_source')].join('\n');
    const read = await runSample<Read>(code, {}, 'readKafkaCloudEvent');
    const attributes = { specversion: '1.0', id: '1', type: 'order.placed' };
    const structured = (source: string) => ({
      headers: { 'content-type': 'Application/CloudEvents+json; charset=UTF-8' },
      value: JSON.stringify({ ...attributes, source, data: { orderId: '7' } }),
    });
    const binary = (source: string) => ({
      headers: Object.fromEntries(Object.entries({ ...attributes, source }).map(([name, v]) => [`ce_${name}`, v])),
      value: '{ "orderId": "7" }',
    });

    const records = [binary('/a'), structured('/b'), structured('/a'), binary('/b'), { value: '{}' }];
    const { messages, deadLetters } = await consume('cloud-events', read, records);

    const message = { name: 'order.placed', version: '1', content: '{"orderId":"7"}' };
    expect(messages).toEqual(['/a 1', '/b 1'].map(id => ({ id, ...message })));
    expect(deadLetters).toEqual(['unreadable']);
  });

  test("read the records of Debezium's outbox event router, with an escaped or an expanded payload", async () => {
    const read = await runSample<Read>(sampleWith(formats, 'readDebezium'), {}, 'readDebezium');
    const content = '{"orderId": 9007199254740993}';
    const record = (id: string, value: string) => ({ headers: { id, type: 'OrderCreated' }, value });
    const escaped = record('e-1', JSON.stringify(content));

    const records = [escaped, record('e-2', content), escaped, { headers: { type: 'OrderCreated' }, value: content }];
    const { messages, deadLetters } = await consume('outbox.event.order', read, records);

    expect(messages).toEqual(['e-1', 'e-2'].map(id => ({ id, name: 'OrderCreated', version: '1', content })));
    expect(deadLetters).toEqual(['unreadable']);
  });

  test("decode a binary value in the handler, and take a producer's retry for another message", async () => {
    const registry = { decode: async (bytes: Buffer) => ({ orderId: bytes.toString('hex') }) };
    const scope = { registry, chargeCard: charge };
    const code = sampleWith(formats, 'readBinary');
    const [read, handle] = await runSample<[Read, Handle]>(code, scope, '[readBinary, chargeBinary]');
    const value = Buffer.from('0000000007ff80c3', 'hex');

    await consume('avro', read, [{ value }, { value }], handle);

    expect(await setting.staged()).toEqual(['0000000007ff80c3', '0000000007ff80c3']);
  });

  /** Sends the records with one key, and consumes them all. */
  async function consume(topic: string, read: Read, records: KafkaJsMessage[], handle?: Handle) {
    const jobs = newJobs();
    const messages: Message[] = [];
    await setting.peer.createTopic(topic);
    await setting.peer.send(
      topic,
      records.map(record => ({ ...record, key: 'key' })),
    );
    const broker = kafka({ connection: setting.cluster.connection, logger: new Log() });
    const collect: Handle = async (_, message) => void messages.push(message);

    running.push(await broker.consume(jobs, { group: topic, topics: [topic], read }, handle ?? collect));
    await setting.untilNoLag(topic, topic);

    const listed = await jobs.inbox.list({ consumers: [topic] });
    return { messages, deadLetters: listed.messages.map(({ name }) => name) };
  }
});

type Read = NonNullable<KafkaConsumerOptions['read']>;
type Handle = HandleMessage<TestOrm['em']>;
