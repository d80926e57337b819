import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import { z } from 'zod';
import {
  defineMessage,
  Jobs,
  messageHandler,
  routeMessages,
  type Message,
  type MessageOf,
  type Unit,
} from '../../src/index.ts';
import { ConsumeMessage } from '../../src/nestjs/index.ts';
import { Log } from '../executor/support/log.ts';
import { decorate, openShop } from '../nestjs/shop.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { brokerAt, sourceAt } from './support/topic-clients.ts';
import { topicServers, type TopicServer } from './support/topics.ts';

const schema = z.object({ orderId: z.number() });
const key = ({ orderId }: z.infer<typeof schema>) => `order:${orderId}`;
const placed = defineMessage({ name: 'order.placed', schema, key });
const paid = defineMessage({ name: 'order.paid', schema, key });
const paidV2 = defineMessage({ name: 'order.paid', version: '2', schema, key });
const refunded = defineMessage({ name: 'order.refunded', schema, key });

type Handle = (unit: Unit<EntityManager>, message: MessageOf<typeof placed>) => void;
type Route = readonly [definition: typeof placed, handle: Handle];
type Stop = () => Promise<void>;
/** Starts a consumer with default options. */
type Host = (url: string, queue: string, routes: readonly Route[], logger: Log) => Promise<Stop>;

const shop = openShop();
const stops: Stop[] = [];
let queues = 0;

for (const broker of topicServers) {
  describeWith(broker.program, broker.find() !== null)(`routing on ${broker.title}`, () => {
    let server: TopicServer;
    beforeAll(async () => void (server = await broker.start(broker.find()!)));
    afterEach(async () => void (await Promise.all(stops.splice(0).map(stop => stop()))));
    afterAll(() => server.stop());

    describe.each<[string, Host]>([
      ['routeMessages()', startRouter],
      ['@ConsumeMessage methods on one queue', startNest],
    ])('with %s', (_, host) => {
      test('each message reaches the handler of its name and version', async () => {
        const queue = await openQueue(server, host);
        const orderIds = [1, 2, 3, 4, 5, 6, 7];
        await queue.consume(placed, paid, paidV2);

        await queue.send(orderIds.flatMap(orderId => [paid, placed, paidV2].map(each => each.create({ orderId }))));

        expect(await queue.handled(21)).toEqual(
          Object.fromEntries(orderIds.map(id => [id, ['order.paid@1', 'order.placed@1', 'order.paid@2']])),
        );
        expect(queue.troubles()).toEqual([]);
      });

      test('invalid content is dead-lettered without a retry and holds its key, and the log names the field', async () => {
        const queue = await openQueue(server, host);
        const invalid = { id: `invalid-${queues}`, name: 'order.placed', version: '1', content: '{"orderId":"1"}' };
        await queue.consume(placed, paid);

        await queue.send([invalid, paid.create({ orderId: 1 })], { key: 'order:1' });
        await queue.send([paid.create({ orderId: 2 })]);

        expect(await queue.handled(1)).toEqual({ 2: ['order.paid@1'] });
        expect(JSON.parse(await eventually(() => queue.deadLetters[0]))).toEqual(invalid);
        expect(queue.troubles()).toEqual(['message_rejected']);
        expect(await queue.errorOf('message_rejected', invalid)).toContain('orderId');
      });

      test('an unknown name or version is logged, and holds only its key until a newer consumer takes over', async () => {
        const queue = await openQueue(server, host);
        const [newName, newVersion] = [refunded.create({ orderId: 1 }), paidV2.create({ orderId: 2 })];
        const stopOld = await queue.consume(placed, paid);

        await queue.send([newName, newVersion, placed.create({ orderId: 1 }), placed.create({ orderId: 2 })]);
        expect(await queue.errorOf('message_not_handled', newName)).toMatch(/No handler .*order\.refunded@1/);
        expect(await queue.errorOf('message_not_handled', newVersion)).toMatch(/No handler .*order\.paid@2/);
        await queue.send([placed.create({ orderId: 3 }), paid.create({ orderId: 3 })]);
        expect(await queue.handled(2)).toEqual({ 3: ['order.placed@1', 'order.paid@1'] });

        await stopOld();
        await queue.consume(placed, paid, paidV2, refunded);

        expect(await queue.handled(6)).toEqual({
          1: ['order.refunded@1', 'order.placed@1'],
          2: ['order.paid@2', 'order.placed@1'],
          3: ['order.placed@1', 'order.paid@1'],
        });
        expect(queue.deadLetters).toEqual([]);
      });
    });
  });
}

/** A new queue, with a relay that sends to it. */
async function openQueue(server: TopicServer, host: Host) {
  const name = `queue-${++queues}`;
  const destination = `order.${name}`;
  const { deadLetters } = await server.bind(name, destination);
  const sender = new Jobs({ orm: shop.orm, logger: new Log() });
  const relay = sender.relay({ transport: brokerAt(server.url) });
  stops.push(() => relay.stop());
  await relay.start();
  const log = new Log();
  const calls: Record<number, string[]> = {};
  const routeOf = (definition: typeof placed): Route => [
    definition,
    (_, { payload }) => void (calls[payload.orderId] ??= []).push(`${definition.name}@${definition.version}`),
  ];

  return {
    troubles: () => log.troubles.filter(event => event.startsWith('message_')),
    deadLetters,
    async send(messages: readonly Message[], options: { key?: string } = {}) {
      await sender.outbox.addAndFlush(shop.orm.em.fork(), messages, { destination, ...options });
      await eventually(async () => (await sender.outbox.counts()).pending === 0);
    },
    async consume(...definitions: Array<typeof placed>) {
      const stop = await host(server.url, name, definitions.map(routeOf), log);
      stops.push(stop);
      return stop;
    },
    /** Waits for so many calls, and returns which handlers each order has reached. */
    handled: (count: number) => eventually(() => Object.values(calls).flat().length >= count && calls),
    async errorOf(event: string, { id }: Message) {
      const { error } = await eventually(() => log.of(event).find(({ messageId }) => messageId === id));
      return (error as Error).message;
    },
  };
}

async function startRouter(...[url, queue, routes, logger]: Parameters<Host>): Promise<Stop> {
  const jobs = new Jobs({ orm: shop.orm, logger });
  const router = routeMessages(routes.map(route => messageHandler(...route)));
  const consumer = await brokerAt(url, logger).consume(jobs, sourceAt(url, queue) as never, router);

  return () => consumer.stop();
}

async function startNest(...[url, queue, routes, logger]: Parameters<Host>): Promise<Stop> {
  class Orders {}
  for (const [index, [definition, handle]] of routes.entries()) {
    Object.assign(Orders.prototype, { [`method${index}`]: handle });
    decorate(Orders, `method${index}`, ConsumeMessage(definition, sourceAt(url, queue)));
  }
  await shop.start([Orders], { broker: brokerAt(url), logger });

  return () => shop.close();
}
