import { describe, expect, jest, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import { Inject, Injectable, Scope } from '@nestjs/common';
import { REQUEST } from '@nestjs/core';
import {
  defineJob,
  defineMessage,
  Jobs,
  type Consumed,
  type Message,
  type OutgoingMessage,
  type Unit,
} from '../../src/index.ts';
import { ConsumeMessage, JobsHealth } from '../../src/nestjs/index.ts';
import { latch, turns } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { openShop, decorate, Payment } from './shop.ts';

const shop = openShop();

type Handle = (unit: Unit<EntityManager>, message: Message) => Promise<void>;

/** A broker in this process. */
class Broker {
  readonly sent: string[] = [];
  readonly log: string[] = [];
  deliver!: (message: Message) => Promise<Consumed>;

  async publish(messages: readonly OutgoingMessage[]): Promise<void> {
    this.sent.push(...messages.map(({ id }) => id));
    this.log.push('sent');
  }

  async consume(jobs: Jobs, options: { readonly queue: string }, handle: Handle) {
    this.log.push(`consuming ${options.queue}`);
    this.deliver = message => jobs.unitOfWork.consume(message, options.queue, unit => handle(unit, message));
    return { stop: async () => void this.log.push('stopped') };
  }
}

class Refunds {
  readonly request: unknown;

  constructor(request: unknown) {
    this.request = request;
  }

  async refunded(unit: Unit<EntityManager>, message: Message): Promise<void> {
    unit.em.persist(unit.em.create(Payment, { id: `${message.id} ${this.request === message}` }));
    unit.outbox.add({ ...message, id: `${message.id}:booked` });
  }
}
Injectable({ scope: Scope.REQUEST })(Refunds);
Inject(REQUEST)(Refunds, undefined, 0);
decorate(Refunds, 'refunded', ConsumeMessage({ queue: 'billing' }));

test('messages are handled once and sent, from the start of the application to its end', async () => {
  const broker = new Broker();
  const app = await shop.start([Refunds], { broker });
  const message = { id: 'm-1', name: 'order.refunded', version: '1', content: '{}' };

  expect(await broker.deliver(message)).toMatchObject({ outcome: 'processed' });
  expect(await broker.deliver(message)).toMatchObject({ outcome: 'already_processed' });
  while (broker.sent.length === 0) await new Promise(resolve => setImmediate(resolve));
  expect(await app.get(JobsHealth).check('jobs')).toEqual({ jobs: { status: 'up' } });
  await app.close();

  expect(broker.sent).toEqual(['m-1:booked']);
  expect(broker.log).toEqual(['consuming billing', 'sent', 'stopped']);
  expect(await shop.orm.em.fork().find(Payment, {})).toEqual([{ id: 'm-1 true' }]);
});

test("a shutdown awaits the application's own consume() calls before it destroys providers, even without an executor", async () => {
  let handled = 0;
  let handledAtDestroy = 0;
  const provider = { provide: 'Mailer', useValue: { onModuleDestroy: () => void (handledAtDestroy = handled) } };
  const app = await shop.start([provider], { executor: false });
  for (const id of ['a', 'b', 'c']) {
    const message = { id, name: 'order.paid', version: '1', content: '{}' };
    void app.get(Jobs).unitOfWork.consume(message, 'own', async () => void handled++);
  }

  await app.close();

  expect(handledAtDestroy).toBe(3);
});

test('a shutdown listens for a repeated signal until those calls have ended', async () => {
  const broker = new Broker();
  const app = await shop.start([Refunds], { broker });
  const gate = latch();
  const message = { id: 'm-1', name: 'order.paid', version: '1', content: '{}' };
  // The call stays open after its commit, and leaves the only connection to the relay's shutdown.
  void app.get(Jobs).unitOfWork.consume(message, 'own', async ({ em }) => {
    em.getEventManager().registerSubscriber({ afterTransactionCommit: () => gate.opened });
  });

  const closed = app.close();
  await eventually(() => broker.log.includes('stopped'));
  await turns(100);
  const listeners = process.listenerCount('SIGTERM');
  gate.open();
  await closed;

  expect([listeners, process.listenerCount('SIGTERM')]).toEqual([1, 0]);
});

test.each([
  ['SIGTERM', () => void process.once('SIGTERM', () => {}).emit('SIGTERM', 'SIGTERM')],
  ['`jobs.stop()`', (jobs: Jobs) => jobs.stop()],
])('%s stops the consumer of a custom broker, also if the application stays open', async (_, stop) => {
  const broker = new Broker();
  const app = await shop.start([Refunds], { broker });

  await stop(app.get(Jobs));

  await eventually(() => broker.log.includes('stopped'));
});

test('a shutdown stops the consumers while a job still runs', async () => {
  const [broker, began, gate] = [new Broker(), latch(), latch()];
  const slow = defineJob<null>()({ name: 'slow' });
  const app = await shop.start([Refunds], { broker });
  const jobs = app.get(Jobs);
  await jobs.submit(slow.create(null));
  await jobs.executor({ handlers: [jobs.handler(slow, () => (began.open(), gate.opened))] }).start();
  await began.opened;

  const beganAt = performance.now();
  const closed = app.close();
  await eventually(() => broker.log.includes('stopped')).finally(() => gate.open());

  expect(performance.now() - beganAt).toBeLessThan(10_000);
  await closed;
});

test('a shutdown logs that it gives up on a consumer after 25 s', async () => {
  const logger = new Log();
  const stopping = latch();
  const stop = () => (stopping.open(), new Promise<void>(() => {}));
  const app = await shop.start([Refunds], {
    broker: { publish: async () => {}, consume: async () => ({ stop }) },
    logger,
  });

  jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] });
  const closed = app.close();
  await stopping.opened;
  await jest.advanceTimersByTimeAsync(25_000);
  await closed.finally(() => jest.useRealTimers());

  expect(logger.of('stop_incomplete')).toContainEqual({ level: 'error', event: 'stop_incomplete', queue: 'billing' });
});

test("an application that only consumes isn't advised to set `executor: false`, which stops its consumers", async () => {
  const warnings: unknown[] = [];
  const logger = { info() {}, error() {}, warn: (_: unknown, text: unknown) => void warnings.push(text) };
  await shop.start([Refunds], { broker: new Broker(), logger });

  expect(warnings).toEqual([expect.stringMatching(/`@HandleJob` method; the relay and the consumers still run$/)]);
});

describe('several methods on one queue', () => {
  const placed = defineMessage<{ id: number }>()({ name: 'order.placed', key: null });
  const cancelled = defineMessage<{ id: number }>()({ name: 'order.cancelled', key: null });
  const queue = { queue: 'stock' };
  const calls: unknown[] = [];

  /** One request-scoped provider for each decorator. */
  const providersWith = (...decorators: unknown[]) =>
    decorators.map((decorator, index) => {
      class Stock extends Refunds {
        override async refunded(_: unknown, message: Message & { payload?: unknown }) {
          calls.push([index, message.payload, this.request === message]);
        }
      }
      decorate(Stock, 'refunded', decorator);
      return Stock;
    });

  test('share a consumer that routes by definition, and to the method without one otherwise', async () => {
    const broker = new Broker();
    const decorators = [ConsumeMessage(queue), ConsumeMessage(placed, queue), ConsumeMessage(cancelled, { ...queue })];
    await shop.start(providersWith(...decorators), { broker });

    await broker.deliver(cancelled.create({ id: 1 }));
    await broker.deliver(placed.create({ id: 2 }));
    await broker.deliver({ id: 'other', name: 'order.paid', version: '1', content: '{}' });

    expect(broker.log).toEqual(['consuming stock']);
    expect(calls).toEqual([
      [2, { id: 1 }, true],
      [1, { id: 2 }, true],
      [0, undefined, true],
    ]);
  });

  test('fail the start if two have no definition, because each would get half of the messages', async () => {
    const started = shop.start(providersWith(ConsumeMessage(queue), ConsumeMessage(queue)), { broker: new Broker() });

    await expect(started).rejects.toThrow('decorate only one method without a definition per queue');
  });

  test('stay apart if their queues differ', async () => {
    const broker = new Broker();
    const queues = [queue, { stream: 'a', durable: 'stock' }, { stream: 'b', durable: 'stock' }];
    await shop.start(providersWith(...queues.map(each => ConsumeMessage(placed, each))), { broker });

    expect(broker.log).toHaveLength(3);
  });

  test("stay apart if a custom broker's options differ, even if those are named like Kafka's", async () => {
    const broker = new Broker();
    const queues = ['orders', 'returns'].map(topic => ({ group: 'stock', topics: [topic] }));
    await shop.start(providersWith(...queues.map(each => ConsumeMessage(placed, each))), { broker });

    expect(broker.log).toHaveLength(2);
  });

  test.each([
    ['for order.placed@1', [ConsumeMessage(placed, queue)]],
    ['without a definition', [ConsumeMessage(queue), ConsumeMessage(queue)]],
    ['`concurrency` differs between Stock.refunded', [ConsumeMessage(cancelled, { ...queue, concurrency: 2 })]],
    ['`key` differs', [ConsumeMessage(cancelled, { ...queue, key: () => null })]],
  ])('abort the startup: %s', async (text, others) => {
    const providers = providersWith(ConsumeMessage(placed, queue), ...others);

    await expect(shop.start(providers, { broker: new Broker() })).rejects.toThrow(text);
    // Closing repeats the error of the startup.
    await shop.close().catch(() => {});
  });

  test('`@ConsumeMessage` refuses a missing definition or missing options', () => {
    expect(() => ConsumeMessage(undefined as never, queue)).toThrow('`defineMessage`');
    expect(() => ConsumeMessage(placed as never)).toThrow('`queue`');
  });
});
