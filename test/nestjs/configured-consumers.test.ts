import { expect, test } from '@jest/globals';
import { defineMessage, InvalidOptionError, type Jobs, type Message, type MessageHandler } from '../../src/index.ts';
import { ConsumeMessage, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { rabbitmq } from '../../src/transports/rabbitmq/index.ts';
import { decorate, openShop } from './shop.ts';

const shop = openShop();
const paid = defineMessage<object>()({ name: 'order.paid', key: null });
const refunded = defineMessage<object>()({ name: 'order.refunded', key: null });

interface Source {
  readonly consumer?: string;
  readonly queue?: string;
}

/** A broker in this process. Like the real ones, it names a consumer after its queue by default. */
class Broker {
  readonly sources: Source[] = [];
  stopped = 0;
  deliver!: (message: Message) => Promise<string>;

  async publish(): Promise<void> {}

  async consume(jobs: Jobs, source: Source, handle: MessageHandler) {
    this.sources.push(source);
    this.deliver = async message => {
      return (await jobs.unitOfWork.consume(message, source.consumer ?? source.queue!, handle)).outcome;
    };
    return { stop: async () => void this.stopped++ };
  }
}

/** Starts an application with one provider for each decorator. */
async function start(decorators: unknown[], options: JobsModuleOptions) {
  const broker = new Broker();
  const providers = decorators.map(decorator => {
    class Billing {
      handle(): void {}
    }
    decorate(Billing, 'handle', decorator);
    return Billing;
  });
  const app = await shop.start(providers, { broker, ...options });

  return { app, broker };
}

async function startupError(decorators: unknown[], options: JobsModuleOptions): Promise<string> {
  const error = await start(decorators, options).catch((error: unknown) => error);
  // Closing repeats the error of the startup.
  await shop.close().catch(() => {});

  expect(error).toBeInstanceOf(InvalidOptionError);
  return (error as Error).message;
}

test.each([
  { queue: 'eu.billing' },
  { stream: 'eu', durable: 'eu-billing' },
  { group: 'eu-billing', topics: ['eu.orders'] },
])('the methods of a name share one consumer of %j, which stops with the application', async source => {
  const decorators = [paid, refunded].map(each => ConsumeMessage(each, { consumer: 'billing' }));
  const { app, broker } = await start(decorators, { consumers: { billing: source } });

  expect(broker.sources).toEqual([{ consumer: 'billing', ...source }]);
  expect([await broker.deliver(paid.create({})), await broker.deliver(refunded.create({}))]).toEqual([
    'processed',
    'processed',
  ]);
  await app.close();
  expect(broker.stopped).toBe(1);
});

test("an entry overrides only its defined values, and only its own consumer's", async () => {
  const { broker } = await start(
    ['billing', 'stock', 'mail', 'constructor'].map(queue => ConsumeMessage({ queue, concurrency: 2, prefetch: 5 })),
    { consumers: { billing: { concurrency: 3, prefetch: undefined }, stock: true, mail: undefined } },
  );

  expect(broker.sources).toEqual([
    { consumer: 'billing', queue: 'billing', concurrency: 3, prefetch: 5 },
    ...['stock', 'mail', 'constructor'].map(queue => ({ queue, concurrency: 2, prefetch: 5 })),
  ]);
});

test('a consumer keeps its receipts when its queue is configured, unless the entry sets `consumer`', async () => {
  const message = paid.create({});
  const outcomes: string[] = [];
  for (const billing of [undefined, { queue: 'eu.billing' }, { queue: 'eu.billing', consumer: 'eu' }]) {
    const { app, broker } = await start([ConsumeMessage(paid, { queue: 'billing' })], { consumers: { billing } });
    outcomes.push(await broker.deliver(message));
    await app.close();
  }

  expect(outcomes).toEqual(['processed', 'already_processed', 'processed']);
});

test('`false` switches only that consumer off', async () => {
  const { broker } = await start(
    [
      ConsumeMessage(paid, { consumer: 'billing' }),
      ConsumeMessage({ queue: 'stock', consumer: 'old' }),
      ConsumeMessage({ queue: 'stock' }),
    ],
    { consumers: { billing: false, old: false } },
  );

  expect(broker.sources).toEqual([{ queue: 'stock' }]);
});

test('only a consumer that is switched on needs a broker', async () => {
  const decorators = [ConsumeMessage(paid, { consumer: 'billing' })];
  const withoutBroker = { broker: undefined as never };

  await start(decorators, { ...withoutBroker, consumers: { billing: false } });
  expect(await startupError(decorators, withoutBroker)).toContain('entry of `consumers` to `false`');
});

test('`start: false` starts no configured consumer', async () => {
  const consumers = { billing: { queue: 'eu.billing' } };
  const { broker } = await start([ConsumeMessage({ consumer: 'billing' })], { consumers, start: false });

  expect(broker.sources).toEqual([]);
});

test.each([{ queue: 'eu.billing' }, false])('an unknown name aborts the startup, with the entry %j', async biling => {
  const decorators = [ConsumeMessage({ consumer: 'billing' }), ConsumeMessage({ stream: 's', durable: 'stock' })];

  expect(await startupError(decorators, { consumers: { biling } })).toMatch(
    /`consumers` must name only consumers .* got .*'biling'.* the known names are 'billing', 'stock'/,
  );
});

test('consumers of several streams can share an entry, unless it would leave a stream unread', async () => {
  const decorators = ['orders', 'returns'].map(stream => ConsumeMessage({ stream, durable: 'billing' }));

  const { broker } = await start(decorators, { consumers: { billing: { durable: 'eu-billing' } } });
  expect(broker.sources).toHaveLength(2);
  expect(await startupError(decorators, { consumers: { billing: { stream: 'eu' } } })).toContain(
    'not the same `stream`',
  );
});

test('a missing setting fails the startup with the name of the method', async () => {
  // The option is refused before the first connection.
  const broker = rabbitmq({ url: 'amqp://broker.invalid' });
  const consumers = { billing: { queue: undefined } };

  expect(await startupError([ConsumeMessage({ consumer: 'billing' })], { broker, consumers })).toMatch(
    /^Billing\.handle.* could not start\. Invalid option: `queue` must /,
  );
});

test('a consumer that is switched off is still checked', async () => {
  const decorators = [paid, paid].map(each => ConsumeMessage(each, { consumer: 'billing' }));

  expect(await startupError(decorators, { consumers: { billing: false } })).toContain('only one method');
});

test.each([
  ['`consumers`', null],
  ['`consumers`', ['billing']],
  ['`consumers`', new Map([['billing', false]])],
  ['`consumers.billing`', { billing: 'false' }],
  ['`consumers.billing`', { billing: null }],
  ['`consumers.billing`', { billing: Promise.resolve(false) }],
])('%s refuses %p', async (option, consumers) => {
  const message = await startupError([ConsumeMessage({ queue: 'billing' })], { consumers: consumers as never });

  expect(message).toContain(`${option} must be an object`);
});
