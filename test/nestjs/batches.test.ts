import { AsyncLocalStorage } from 'node:async_hooks';
import { beforeEach, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import { Transactional } from '@mikro-orm/decorators/legacy';
import { Inject, Injectable, Scope, type Provider } from '@nestjs/common';
import { REQUEST } from '@nestjs/core';
import { z } from 'zod';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  Jobs,
  type BatchConsumed,
  type BatchingOptions,
  type Message,
  type MessageHandler,
} from '../../src/index.ts';
import { ConsumeMessage, HandleJob, handlersOf, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { latch, turns } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { decorate, openShop, Payment } from './shop.ts';

interface Member {
  readonly id: string;
  readonly payload: { readonly tenant: string };
}

const shop = openShop();
const book = defineJob<Member['payload']>()({ name: 'book', maxAttempts: 1 });
const paid = defineMessage<Member['payload']>()({ name: 'order.paid', key: null });
const queue = { queue: 'billing' };
const byTenant = { groupBy: ({ payload }: Member) => payload.tenant };
/** The first letter of an id is its tenant. */
const ids = ['a1', 'b1', 'a2', 'b2'];

let logger: Log;
let calls: string[];

beforeEach(async () => {
  logger = new Log();
  calls = [];
  for (const table of ['payment', 'durable_inbox_message']) await shop.orm.em.fork().execute(`delete from ${table}`);
});

describe.each([
  {
    name: '@ConsumeMessage',
    batched: (batch: BatchingOptions<Member>) => ConsumeMessage(paid, { ...queue, batch }),
    start: startWithMessages,
    subject: { consumer: 'billing' },
  },
  {
    name: '@HandleJob',
    batched: (batch: BatchingOptions<Member>) => HandleJob(book, { batch }),
    start: startWithJobs,
    subject: { name: 'book', version: '1' },
  },
])('$name with `batch`', ({ batched, start, subject }) => {
  async function handle(...given: Parameters<typeof startWithJobs>) {
    await (await start(...given)).handled();
  }

  test('gets full batches with default options', async () => {
    const many = Array.from({ length: 100 }, (_, n) => `a${n}`);
    await handle([providerWith(batched({}), pay)], many);

    expect(calls.map(call => call.split(',').length)).toEqual([50, 50]);
    expect(await payments()).toHaveLength(200);
  });

  test('rolls back the writes of repositories and `@Transactional()` services when it splits', async () => {
    await handle([providerWith(batched({}), pay)], ['a1', 'a2!', 'a3']);

    expect(calls).toEqual(['a1,a2!,a3', 'a1', 'a2!', 'a3']);
    expect(await payments()).toEqual(['a1', 'a1 fee', 'a3', 'a3 fee']);
  });

  test('runs members alone if a dependency is request-scoped, and says so once', async () => {
    const requests: string[] = [];
    const provider = providerWith(batched({}), (_, request) => requests.push(request.id));
    Inject('current')(provider, undefined, 0);
    await handle([provider, { provide: 'current', inject: [REQUEST], useFactory: (request: Member) => request }], ids);

    expect(calls.toSorted()).toEqual(ids.toSorted());
    expect(requests).toEqual(calls);
    expect(logger.of('batch_limited')).toMatchObject([{ ...subject, option: 'groupBy' }]);
  });

  test('with `groupBy`, gives a request-scoped provider the first member as `REQUEST`', async () => {
    const isFirst: boolean[] = [];
    const provider = providerWith(batched(byTenant), ([first], request) => isFirst.push(request === first));
    Inject(REQUEST)(provider, undefined, 0);
    await handle([provider], ids);

    expect(calls).toEqual(['a1,a2', 'b1,b2']);
    expect(isFirst).toEqual([true, true]);
    expect(logger.of('batch_limited')).toEqual([]);
  });

  test('needs no `groupBy` for a transient provider', async () => {
    const provider = providerWith(batched({}));
    Injectable({ scope: Scope.TRANSIENT })(provider);
    await handle([provider], ids);

    expect(calls).toHaveLength(1);
  });

  test.each([
    ['without `groupBy`', {}, ['a1', 'a2', 'b1', 'b2!']],
    ['with `groupBy`', byTenant, ['a1,a2', 'b1', 'b1,b2!', 'b2!']],
  ])('uses the tenant and EntityManager of async local storage, %s', async (_, batch, expected) => {
    const storage = new AsyncLocalStorage<{ tenant: string; em: EntityManager }>();
    const asTenant = <T>(em: EntityManager, id: string, next: () => T) => {
      em.setFilterParams('tenant', { tenant: id[0] });
      return storage.run({ tenant: id[0]!, em }, next);
    };
    const provider = providerWith(batched(batch), async members => {
      const { tenant, em } = storage.getStore()!;
      const filter = shop.orm.em.getFilterParams<Member['payload']>('tenant');
      await em.insertMany(
        Payment,
        members.map(({ id }) => ({ id: `${id} ${tenant} ${filter!.tenant}` })),
      );
    });
    await handle([provider], ['a1', 'b1', 'a2', 'b2!'], {
      executor: { middleware: [(job, next) => asTenant(job.em, job.id, next)] },
      unitOfWork: { requestContext: ({ em, message }, next) => asTenant(em, message!.id, next) },
    });

    expect(calls.toSorted()).toEqual(expected);
    expect(await payments()).toEqual(['a1 a a', 'a2 a a', 'b1 b b']);
  });

  test('commits a running batch before `app.close()` destroys providers', async () => {
    const gate = latch();
    const provider = providerWith(batched({}), members => gate.opened.then(() => pay(members)));
    const mailer = { provide: 'Mailer', useValue: { onModuleDestroy: () => calls.push('destroyed') } };
    const { app } = await start([provider, mailer], ['a1', 'a2']);
    await eventually(() => calls.length > 0);

    const closed = app.close();
    await turns(100);
    calls.push('continued');
    gate.open();
    await closed;

    expect(calls).toEqual(['a1,a2', 'continued', 'destroyed']);
    expect(await payments()).toHaveLength(4);
  });

  test.each([
    [true, 'batch'],
    [50, 'batch'],
    [null, 'batch'],
    [{ size: 0 }, 'batch.size'],
    [{ sise: 5 }, 'batch.sise'],
    [{ groupBy: 'tenant' }, 'batch.groupBy'],
    [{ splitAfter: 'soon' }, 'batch.splitAfter'],
  ])('refuses %j at decoration', (batch, option) => {
    expect(() => batched(batch as never)).toThrow(expect.objectContaining({ code: 'INVALID_OPTION', option }));
  });
});

test('the methods of a queue may differ in `batch`, which the broker does not get', async () => {
  const refunded = defineMessage<object>()({ name: 'order.refunded', key: null });
  const decorators = [
    ConsumeMessage(paid, { ...queue, batch: { size: 2 } }),
    ConsumeMessage(refunded, queue),
    ConsumeMessage({ ...queue, batch: {} }),
  ];
  const broker = new Broker();
  await shop.start(
    decorators.map(decorator => providerWith(decorator)),
    { broker },
  );

  const names = Object.entries({ p: paid.name, r: refunded.name, o: 'other' });
  await broker.deliver(names.flatMap(([letter, name]) => [1, 2, 3].map(n => ({ ...messageOf(letter + n), name }))));

  expect(calls).toEqual(['p1,p2', 'p3', 'r1', 'r2', 'r3', 'o1,o2,o3']);
  expect(broker.options).toEqual([queue]);
});

test('`drain()` runs a batch method in batches, and stores its results', async () => {
  const price = defineJob({ name: 'price', schema: z.object({}), result: z.string() });
  const provider = providerWith(HandleJob(price, { batch: {} }), members => members.map(({ id }) => `${id} priced`));
  const module = await shop.compile({ providers: [provider] });
  const jobs = module.get(Jobs);
  await jobs.submit(['a1', 'a2'].map(id => price.create({}, { id })));

  expect(await testJobs(jobs).drain({ handlers: handlersOf(module) })).toEqual({ succeeded: 2, failed: 0 });
  expect(calls).toEqual(['a1,a2']);
  expect(await jobs.get(price, 'a2')).toMatchObject({ result: 'a2 priced' });
});

test("a message that fails its schema doesn't split the batch of a method", async () => {
  const checked = defineMessage({ name: paid.name, schema: z.object({ tenant: z.literal('a') }), key: null });
  await startWithMessages([providerWith(ConsumeMessage(checked, { ...queue, batch: {} }))], ids).then(({ handled }) =>
    handled(),
  );

  expect(calls).toEqual(['a1,a2']);
  expect(logger.of('message_rejected')).toMatchObject([{ messageId: 'b1' }, { messageId: 'b2' }]);
});

test('`batch` is refused for a workflow, and with `transactional: false`', () => {
  const workflow = defineWorkflow<object>()({ name: 'fulfil', steps: ['charge'] });

  expect(() => HandleJob(workflow, { batch: {} })).toThrow('for a workflow');
  expect(() => HandleJob(book, { batch: {}, transactional: false })).toThrow('always uses a transaction');
});

/** Its method records each call. After `work`, it throws if an id ends with an exclamation mark. */
function providerWith(decorator: unknown, work?: (members: Member[], injected: Member) => unknown) {
  class Billing {
    readonly #injected: Member;

    constructor(injected: Member) {
      this.#injected = injected;
    }

    async handle(_: unknown, received: Member | Member[]) {
      const members = [received].flat();
      calls.push(members.map(({ id }) => id).join());
      const result = await work?.(members, this.#injected);
      if (members.some(({ id }) => id.endsWith('!'))) throw new Error('declined');
      return result;
    }
  }
  decorate(Billing, 'handle', decorator);

  return Billing;
}

class Fees {
  readonly em = shop.orm.em;

  async charge(members: Member[]): Promise<void> {
    members.forEach(({ id }) => this.em.create(Payment, { id: `${id} fee` }));
  }
}
const charge = Object.getOwnPropertyDescriptor(Fees.prototype, 'charge')!;
Transactional()(Fees.prototype, 'charge', charge);
Object.defineProperty(Fees.prototype, 'charge', charge);

/** Writes through the global EntityManager and its repository, which are what `MikroOrmModule` injects. */
async function pay(members: Member[]): Promise<void> {
  await new Fees().charge(members);
  members.forEach(({ id }) => shop.orm.em.getRepository(Payment).create({ id }));
}

async function payments(): Promise<string[]> {
  return (await shop.orm.em.fork().findAll(Payment)).map(({ id }) => id).sort();
}

/** A custom broker that delivers batches. */
class Broker {
  readonly options: object[] = [];
  deliver!: (messages: Message[]) => Promise<BatchConsumed[]>;

  async publish(): Promise<void> {}

  async consume(jobs: Jobs, options: typeof queue, handle: MessageHandler) {
    this.options.push(options);
    this.deliver = messages => jobs.unitOfWork.consumeBatch(messages, options.queue, handle);
    return { stop: async () => {} };
  }
}

function messageOf(id: string): Message {
  return { id, name: paid.name, version: '1', content: JSON.stringify({ tenant: id[0] }) };
}

async function startWithMessages(providers: Provider[], ids: string[], options: JobsModuleOptions = {}) {
  const broker = new Broker();
  const app = await shop.start(providers, { broker, logger, ...options });
  const delivered = broker.deliver(ids.map(messageOf));

  return { app, handled: (): Promise<unknown> => delivered };
}

async function startWithJobs(providers: Provider[], ids: string[], options: JobsModuleOptions = {}) {
  const app = await shop.compile({ providers }, { start: true, logger, ...options });
  await app.get(Jobs).submit(ids.map(id => book.create({ tenant: id[0]! }, { id })));
  await app.init();
  const active = () => shop.orm.em.fork().execute(`select 1 from durable_job where state in ('queued', 'running')`);

  return { app, handled: (): Promise<unknown> => eventually(async () => (await active()).length === 0) };
}
