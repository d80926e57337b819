import { describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import { z } from 'zod';
import { defineMessage, Jobs, PermanentError, type Message, type MessageOf, type Unit } from '../../src/index.ts';
import { ConsumeMessage } from '../../src/nestjs/index.ts';
import { kafka, type KafkaRecord } from '../../src/transports/kafka/index.ts';
import { latch } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { decorate, openShop, receipt } from '../nestjs/shop.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { documentRecord } from './support/kafka-peer.ts';
import { openShopWithKafka } from './support/shop-with-kafka.ts';

const schema = z.object({ orderId: z.string() });
const placed = defineMessage({ name: 'order.placed', schema, key: ({ orderId }) => orderId });
const paid = defineMessage({ name: 'order.paid', schema, key: ({ orderId }) => orderId });

describeWithKafka('@ConsumeMessage on Kafka', () => {
  const setting = openShopWithKafka();
  const { shop } = setting;
  const start = (provider: new () => object, logger = new Log()) =>
    shop.start([provider], { broker: kafka({ connection: setting.cluster.connection }), logger });

  test("the methods of a group share one member, which routes the relay's messages and logs to the module", async () => {
    const topics = ['order.placed', 'order.paid'];
    await Promise.all(topics.map(topic => setting.peer.createTopic(topic)));
    const filter = ({ key }: KafkaRecord) => String(key) !== 'filtered';
    const source = { group: 'shop', topics, filter, config: { 'client.id': 'shop-1' } };
    const seen: string[] = [];
    class Orders {
      placed(_: Unit<EntityManager>, { payload }: MessageOf<typeof placed>) {
        if (payload.orderId === 'bad') throw new PermanentError('bad');
        seen.push(`placed ${payload.orderId}`);
      }
      paid(_: Unit<EntityManager>, messages: Array<MessageOf<typeof paid>>) {
        seen.push(...messages.map(({ payload }) => `paid ${payload.orderId}`));
      }
    }
    decorate(Orders, 'placed', ConsumeMessage(placed, source));
    decorate(Orders, 'paid', ConsumeMessage(paid, { ...source, batch: {} }));
    const log = new Log();
    const jobs = (await start(Orders, log)).get(Jobs);

    await jobs.unitOfWork.execute(async ({ outbox }) => {
      for (const orderId of ['filtered', 'bad', '1']) outbox.add(placed.create({ orderId }));
      outbox.add(paid.create({ orderId: '1' }));
    });

    await until(async () => (await jobs.outbox.counts()).pending === 0);
    await Promise.all(topics.map(topic => setting.untilNoLag('shop', topic)));
    expect(seen.sort()).toEqual(['paid 1', 'placed 1']);
    const { groups } = await setting.peer.admin.describeGroups(['shop']);
    expect(groups[0]!.members).toMatchObject([{ clientId: 'shop-1' }]);
    expect(log.of('message_rejected')).toMatchObject([{ queue: 'shop' }]);
    const { messages } = await jobs.inbox.list({ keys: ['bad'] });
    expect(messages).toMatchObject([{ consumer: 'shop', stored: { isReplayable: true } }]);
  });

  test('a shutdown finishes the running method before providers are destroyed, commits, and leaves the group', async () => {
    await setting.peer.createTopic('closing');
    await setting.peer.send('closing', [documentRecord('running', 'key'), documentRecord('waiting', 'key')]);
    const [running, mayEnd] = [latch(), latch()];
    const steps: string[] = [];
    class Billing {
      async handle(unit: Unit<EntityManager>, { id }: Message) {
        running.open();
        await mayEnd.opened;
        await unit.stage(receipt.create({ orderId: id }));
        steps.push(id);
      }
      onModuleDestroy() {
        steps.push('destroyed');
      }
    }
    decorate(Billing, 'handle', ConsumeMessage({ group: 'closing', topics: ['closing'] }));
    await start(Billing);
    await running.opened;

    const closed = shop.close();
    await setting.peer.groupState('closing');
    mayEnd.open();
    await closed;

    expect(steps).toEqual(['running', 'destroyed']);
    expect(await setting.peer.commits('closing', 'closing')).toMatchObject([{ offset: 1 }]);
    expect(await setting.peer.groupState('closing')).toBe('Empty 0');
  });

  test("a group and topics from the module's `consumers` are read under the decorator's consumer name", async () => {
    await setting.peer.createTopic('eu.orders');
    await setting.peer.send('eu.orders', [documentRecord('bad', 'key')]);
    class Billing {
      handle() {
        throw new PermanentError('bad');
      }
    }
    decorate(Billing, 'handle', ConsumeMessage({ consumer: 'configured' }));
    const app = await shop.start([Billing], {
      broker: kafka({ connection: setting.cluster.connection }),
      consumers: { configured: { group: 'eu-billing', topics: ['eu.orders'] } },
    });

    await setting.untilNoLag('eu-billing', 'eu.orders');
    expect(await app.get(Jobs).inbox.get('bad', 'configured')).toMatchObject({ source: 'eu-billing/eu.orders' });
  });

  test("KafkaJS's spelling of an option fails the startup", async () => {
    class Billing {
      handle() {}
    }
    const options = { groupId: 'billing', topics: ['closing'] };
    decorate(Billing, 'handle', ConsumeMessage(options));

    await expect(start(Billing)).rejects.toThrow(/groupId.*`group`/s);
  });
});

describe('the methods of one Kafka group', () => {
  const shop = openShop();

  test.each([
    [
      'with',
      (topic: string) => [topic === 'a' ? placed : paid],
      /`topics` differs between Billing.a .* and Billing.b .* Pass one constant with all topics/,
    ],
    ['without', () => [], /give each its own group/],
  ])('fail the startup if their topics differ, %s definitions', async (_, definitionOf, error) => {
    class Billing {
      a() {}
      b() {}
    }
    for (const topic of ['a', 'b']) {
      const given = [...definitionOf(topic), { group: 'billing', topics: [topic] }];
      decorate(Billing, topic, Reflect.apply(ConsumeMessage, null, given));
    }

    await expect(
      shop.start([Billing], { broker: kafka({ connection: { 'bootstrap.servers': 'unused:9092' } }), executor: false }),
    ).rejects.toThrow(error);
  });
});
