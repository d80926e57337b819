import { afterEach, expect, test } from '@jest/globals';
import { Injectable, type Type } from '@nestjs/common';
import type { Message as KafkaJsMessage } from 'kafkajs';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { z } from 'zod';
import { defineMessage, Jobs, messageHandler, PermanentError, type Message, type Transport } from '../../src/index.ts';
import { ConsumeMessage, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { kafka, type HandleMessage, type KafkaConsumerOptions } from '../../src/transports/kafka/index.ts';
import { samplesOf } from '../project/docs/support/pages.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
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
      const child = spawnNode('test/project/docs/support/run-as-copied.ts', [script]);
      expect([await child.exited, child.stderr()]).toEqual([{ code: 0, signal: null }, '']);
    }
    fs.rmSync(folder, { recursive: true });
    const jobs = newJobs();
    const code = onCluster(sampleWith(guide, 'broker.consume'))
      .replace('jobs.stopOnSignals();', '')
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

  test("send a binary value beside an envelope, and handle it once by its header's id", async () => {
    const { peer } = setting;
    const [jobs, topic] = [newJobs(), 'order.paid-binary'];
    await peer.createTopic(topic);
    const sending = onCluster(sampleWith(formats, 'registry.encode')).replaceAll("'order.paid'", `'${topic}'`);
    const scope = { kafka, registry, jobs, em: shop.orm.em.fork(), order: { id: '7' } };
    const [transport, id] = await runSample<[Transport, string]>(sending, scope, '[broker, id]');
    const other = { id: 'm-1', name: 'order.noted', version: '1', content: '{}' };
    await jobs.outbox.addAndFlush(shop.orm.em.fork(), other, { destination: topic, key: '7' });
    const relay = jobs.relay({ transport });
    running.push(relay);
    await relay.start();
    await until(async () => (await jobs.outbox.counts()).pending === 0);
    const [read] = await binarySample();
    const repeated = {
      value: await registry.encode(200, { eventId: id, orderId: '7' }),
      headers: { 'message-id': id },
    };

    const { messages, deadLetters } = await consume(topic, read, [repeated]);

    expect(messages.map(({ id, content }) => [id, Buffer.from(content, 'base64')])).toEqual([
      [id, repeated.value],
      [other.id, Buffer.from(JSON.stringify(other))],
    ]);
    expect(deadLetters).toEqual([]);
  });

  test('stage one job for an event whose id is inside its value, also if it is repeated with another schema', async () => {
    const [read, handle] = await binarySample();
    const record = async (schemaId: number, event: object) => ({ value: await registry.encode(schemaId, event) });
    const event = { eventId: 'e-1', orderId: '7' };
    const records = await Promise.all([
      record(200, event),
      record(200, event),
      record(201, { ...event, note: 'new' }),
      record(200, { ...event, eventId: 'e-2' }),
      record(200, { orderId: '8' }),
    ]);

    const { deadLetters } = await consume('avro', read, records, handle);

    expect(await setting.staged()).toEqual(['7', '7']);
    expect(deadLetters).toEqual(['avro']);
  });

  function binarySample(): Promise<[Read, Handle]> {
    const scope = { registry, PermanentError, chargeCard: charge };
    return runSample(sampleWith(formats, 'readBinary'), scope, '[readBinary, chargeBinary]');
  }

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

/** Stands in for a schema registry's client. A value is a zero byte, the schema's id and the data, so it isn't valid UTF-8. */
const registry = {
  getRegistryId: async () => 200,
  encode: async (schemaId: number, payload: object) =>
    Buffer.concat([Buffer.from([0, 0, 0, 0, schemaId]), Buffer.from(JSON.stringify(payload))]),
  decode: async (value: Buffer) => JSON.parse(String(value.subarray(5))) as object,
};

type Read = NonNullable<KafkaConsumerOptions['read']>;
type Handle = HandleMessage<TestOrm['em']>;
