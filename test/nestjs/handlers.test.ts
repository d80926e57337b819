import { afterEach, describe, expect, test } from '@jest/globals';
import { EntityManager } from '@mikro-orm/core';
import { Inject, Injectable, Scope, type Provider } from '@nestjs/common';
import { ContextIdFactory, REQUEST, type ContextId, type ContextIdStrategy } from '@nestjs/core';
import { defineJob, Jobs, type JobOf } from '../../src/index.ts';
import { getJobsToken, HandleJob, handlersOf, InjectJobs, JobsModule } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { createOrm, dropOrm } from '../support/orm.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { charge, decorate, openShop, ormModule, Payment, receipt } from './shop.ts';

const shop = openShop();

class Billing {
  readonly charged: string[] = [];
  readonly em: EntityManager;

  constructor(em: EntityManager) {
    this.em = em;
  }

  async charge({ payload }: JobOf<typeof charge>): Promise<string> {
    this.charged.push(payload.orderId);
    await this.em.persist(this.em.create(Payment, { id: payload.orderId })).flush();
    return `payment ${payload.orderId}`;
  }
}
Inject(EntityManager)(Billing, undefined, 0);
decorate(Billing, 'charge', HandleJob(charge));

const payments = async () => (await shop.orm.em.fork().find(Payment, {}, { orderBy: { id: 1 } })).map(({ id }) => id);

test('jobs run from the start of the application to its end, and use the injected EntityManager', async () => {
  const app = await shop.start([Billing]);
  const jobs = app.get(Jobs);
  const { job } = await jobs.submit(charge.create({ orderId: '1' }));

  expect(await jobs.wait(job.id, { timeout: '30s' })).toMatchObject({ state: 'succeeded', resultRef: 'payment 1' });
  expect(await jobs.admin.executors()).toHaveLength(1);
  await app.close();

  expect(app.get(Billing).charged).toEqual(['1']);
  expect(await jobs.admin.executors()).toEqual([]);
  expect(process.listenerCount('SIGTERM')).toBe(0);
});

test.each([false, true])(
  "a method's return value is the job's result, with `transactional: %s`",
  async transactional => {
    const double = defineJob<string | null, { n: number }>()({ name: `double-${transactional}`, result: true });
    class Doubler {
      async run(job: JobOf<typeof double>): Promise<{ n: number }> {
        return { n: job.payload === null ? 1 : 2 * (await job.resultOf(double, job.payload)).n };
      }
    }
    decorate(Doubler, 'run', HandleJob(double, { transactional }));
    const module = await shop.compile({ providers: [Doubler] });
    const jobs = module.get(Jobs);
    const parent = double.create(null);
    const child = double.create(parent.id, { after: [parent] });
    await jobs.submit([parent, child]);

    await testJobs(jobs).drain({ handlers: handlersOf(module) });

    expect(await jobs.wait(double, child.id, { timeout: '30s' })).toEqual({ n: 2 });
  },
);

test('a method handles the jobs that its definition converts', async () => {
  const from = { '1': (order: string) => ({ orderId: order }) };
  const refund = defineJob<{ orderId: string }, string>()({ name: 'refund', version: '2', result: true, from });
  class Refunds {
    run(job: JobOf<typeof refund>): string {
      return job.payload.orderId;
    }
  }
  decorate(Refunds, 'run', HandleJob(refund));
  const module = await shop.compile({ providers: [Refunds] });
  const jobs = module.get(Jobs);
  const { job } = await jobs.submit(defineJob<string>()({ name: 'refund' }).create('a'));

  await testJobs(jobs).drain({ handlers: handlersOf(module) });

  expect(await jobs.wait(refund, job.id, { timeout: '30s' })).toBe('a');
});

test('several executors share the handlers, each for its queues', async () => {
  const executor = [{ queues: ['mail'], concurrency: 3 }, { queues: ['default'] }];
  const app = await shop.start([Billing], { executor });
  const jobs = app.get(Jobs);
  const submissions = ['mail', 'default'].map(queue => charge.create({ orderId: queue }, { queue }));
  for (const { job } of await jobs.submit(submissions)) {
    expect(await jobs.wait(job.id, { timeout: '30s' })).toMatchObject({ state: 'succeeded' });
  }

  expect((await jobs.admin.executors()).map(({ queues }) => queues).sort()).toEqual([['default'], ['mail']]);
});

test('the executor takes a concurrency per queue', async () => {
  const app = await shop.start([Billing], { executor: { queues: { mail: 3, reports: 1 } } });

  expect(await app.get(Jobs).admin.executors()).toMatchObject([{ queueConcurrency: { mail: 3, reports: 1 } }]);
});

test('a script runs the handlers until no job is due', async () => {
  const app = await shop.start([Billing], { start: false });
  await app.get(Jobs).submit(charge.create({ orderId: 'script' }, { queue: 'script' }));

  const executor = app.get(Jobs).executor({ handlers: handlersOf(app), queues: ['script'] });

  expect(await executor.runUntilIdle()).toMatchObject({ succeeded: 1, timedOut: false });
  expect(app.get(Billing).charged).toEqual(['script']);
});

test('a test drains the handlers of a module that was only compiled', async () => {
  const module = await shop.compile({ providers: [Billing] });
  await module.get(Jobs).submit(charge.create({ orderId: '2' }));

  const drained = await testJobs(module.get(Jobs)).drain({ handlers: handlersOf(module) });

  expect(drained).toEqual({ succeeded: 1, failed: 0 });
  expect(await payments()).toContain('2');
});

test('a failure job is handled by a decorated method, with the injected EntityManager', async () => {
  const order = defineJob<{ orderId: string }>()({ name: 'order.place', retry: false, onFailure: charge });
  class Orders {
    place(): void {
      throw new Error('out of stock');
    }
  }
  decorate(Orders, 'place', HandleJob(order));
  const module = await shop.compile({ providers: [Billing, Orders] });
  await module.get(Jobs).submit(order.create({ orderId: 'failed' }));

  const drained = await testJobs(module.get(Jobs)).drain({ handlers: handlersOf(module) });

  expect(drained).toMatchObject({ succeeded: 1, failed: 1 });
  expect(await payments()).toContain('failed');
});

test("a decorated method and its schedule obey the definition's limit", async () => {
  const sync = defineJob<{ shop: string }>()({ name: 'shop.sync', limit: { key: ({ shop }) => shop } });
  class Shops {
    sync(): void {}
  }
  decorate(Shops, 'sync', HandleJob(sync, { cron: '@yearly', payload: { shop: 'paused' } }));
  const module = await shop.compile({ providers: [Shops] });
  const jobs = module.get(Jobs);
  const drain = () => testJobs(jobs).drain({ handlers: handlersOf(module) });
  await jobs.limits.pause('paused');
  await drain();

  const scheduled = await jobs.recurring.runNow('declared:shop.sync');
  await jobs.submit(sync.create({ shop: 'open' }));

  expect(await drain()).toMatchObject({ succeeded: 1 });
  expect(await jobs.get(scheduled!.id)).toMatchObject({ state: 'queued', limitKey: 'paused' });
  await jobs.limits.resume('paused');
  expect(await drain()).toMatchObject({ succeeded: 1 });
  await jobs.recurring.remove('declared:shop.sync');
});

test('a request-scoped provider is created for each attempt, and its request is the job', async () => {
  class Receipts {
    static readonly made: Receipts[] = [];
    readonly request: unknown;
    readonly billing: Billing;

    constructor(request: unknown, billing: Billing) {
      this.request = request;
      this.billing = billing;
      Receipts.made.push(this);
    }

    async send(job: JobOf<typeof receipt>): Promise<void> {
      this.billing.charged.push(`${job.payload.orderId} ${this.request === job}`);
    }
  }
  Injectable({ scope: Scope.REQUEST })(Receipts);
  Inject(REQUEST)(Receipts, undefined, 0);
  Inject(Billing)(Receipts, undefined, 1);
  decorate(Receipts, 'send', HandleJob(receipt));

  const module = await shop.compile({ providers: [Billing], controllers: [Receipts] });
  const jobs = module.get(Jobs);
  await jobs.submit([receipt.create({ orderId: 'a' }), receipt.create({ orderId: 'b' })]);
  await testJobs(jobs).drain({ handlers: handlersOf(module), throwErrors: true });

  expect(module.get(Billing).charged).toEqual(['a true', 'b true']);
  expect(Receipts.made).toHaveLength(2);
});

test("a transactional handler's writes commit with its job's completion, or not at all", async () => {
  class Books {
    readonly em: EntityManager;
    readonly seen: unknown[] = [];

    constructor(em: EntityManager) {
      this.em = em;
    }

    async close(job: JobOf<typeof receipt>): Promise<string> {
      this.seen.push(this.em.getContext() === job.em, job.em.isInTransaction());
      this.em.persist(this.em.create(Payment, { id: job.payload.orderId }));
      if (job.payload.orderId === 'bad') throw new Error('books are wrong');
      return 'closed';
    }
  }
  Inject(EntityManager)(Books, undefined, 0);
  decorate(Books, 'close', HandleJob(receipt, { transactional: true }));

  const module = await shop.compile({ providers: [Books] });
  const jobs = module.get(Jobs);
  await jobs.submit([receipt.create({ orderId: 'good' }, { id: 'good' }), receipt.create({ orderId: 'bad' })]);
  const drained = await testJobs(jobs).drain({ handlers: handlersOf(module) });

  expect(drained).toMatchObject({ succeeded: 1, rescheduled: 1, errors: [{ error: { message: 'books are wrong' } }] });
  expect(await jobs.get('good')).toMatchObject({ resultRef: 'closed' });
  expect(module.get(Books).seen).toEqual([true, true, true, true]);
  expect(await payments()).toContain('good');
  expect(await payments()).not.toContain('bad');
});

test('jobs that a provider stages through the injected EntityManager are merged after the outermost commit', async () => {
  const module = await shop.compile({});
  const [em, jobs] = [module.get(EntityManager), module.get(Jobs)];
  const dedupe = { key: 'a', replace: true };
  const stage = (orderId: string) => em.transactional(() => jobs.stage(em, receipt.create({ orderId }, { dedupe })));

  const { job } = await em.transactional(() => stage('old').then(() => stage('new')));

  expect(await jobs.listByKey(receipt, 'a')).toMatchObject([{ id: job.id, state: 'queued' }]);
});

test("a provider cancels a subject's jobs in the transaction of the injected EntityManager", async () => {
  const module = await shop.compile({});
  const [em, jobs] = [module.get(EntityManager), module.get(Jobs)];

  const result = await em.transactional(async () => {
    await jobs.stage(em, receipt.create({ orderId: '42' }, { subject: 'order:42' }));
    return jobs.in(em).cancelBySubject('order:42');
  });

  expect(result).toEqual({ cancelled: 1, requested: 0, withdrawn: 0 });
});

test('an additional ORM can be used in handlers, and has its own jobs', async () => {
  const archive = defineJob()({ name: 'archive' });
  const audit = await createOrm('sqlite', jobEntities, { contextName: 'audit' });

  class Archive {
    readonly ran: string[] = [];
    readonly jobs: Jobs;

    constructor(jobs: Jobs) {
      this.jobs = jobs;
    }

    async charge(): Promise<void> {
      await audit.em.transactional(em => this.jobs.stage(em, archive.create({})));
      this.ran.push('charge');
    }

    archive(): void {
      this.ran.push('archive');
    }
  }
  InjectJobs('audit')(Archive, undefined, 0);
  decorate(Archive, 'charge', HandleJob(charge));
  decorate(Archive, 'archive', HandleJob(archive, { contextName: 'audit' }));

  const module = await shop.compile({
    imports: [ormModule(audit, 'audit'), JobsModule.forRoot({ contextName: 'audit', logger: shop.log })],
    providers: [Archive],
  });
  await module.get(Jobs).submit(charge.create({ orderId: '3' }));
  await testJobs(module.get(Jobs)).drain({ handlers: handlersOf(module), throwErrors: true });
  await testJobs(module.get<Jobs>(getJobsToken('audit'))).drain({ handlers: handlersOf(module, 'audit') });

  expect(module.get(Archive).ran).toEqual(['charge', 'archive']);
  await dropOrm(audit);
});

test('a method keeps its definitions when it is replaced, inherited, or has several', async () => {
  const old = defineJob<{ orderId: string }>()({ name: 'card.charge', version: '0' });

  class Base {
    readonly ran: string[] = [];

    async charge({ version }: JobOf<typeof charge>): Promise<void> {
      this.ran.push(version);
    }
  }
  decorate(Base, 'charge', HandleJob(charge), HandleJob(old));
  const { charge: inner } = Base.prototype;
  Base.prototype.charge = async function (this: Base, job) {
    this.ran.push('wrapped');
    await inner.call(this, job);
  };
  class Cards extends Base {}

  const module = await shop.compile({
    providers: [
      Cards,
      { provide: 'cards', useExisting: Cards },
      { provide: 'port', useFactory: (it: Cards) => it, inject: [Cards] },
    ],
  });
  const jobs = module.get(Jobs);
  await jobs.submit([charge.create({ orderId: '' }, { priority: 1 }), old.create({ orderId: '' })]);
  await testJobs(jobs).drain({ handlers: handlersOf(module), throwErrors: true });

  expect(module.get(Cards).ran).toEqual(['wrapped', '1', 'wrapped', '0']);
});

describe('a handler is found on', () => {
  class Receipts {
    send(): string {
      return 'sent';
    }
  }
  decorate(Receipts, 'send', HandleJob(receipt));
  const useFactory = () => new Receipts();

  test.each<[string, Provider]>([
    ['a request-scoped factory', { provide: Receipts, useFactory, scope: Scope.REQUEST }],
    ['a factory that injects the request', { provide: Receipts, useFactory, inject: [REQUEST] }],
    ['a transient factory', { provide: Receipts, useFactory, scope: Scope.TRANSIENT }],
    ['a value with a symbol token', { provide: Symbol('receipts'), useValue: new Receipts() }],
    ['a factory with a symbol token', { provide: Symbol('receipts'), useFactory }],
  ])('%s', async (_, provider) => {
    const module = await shop.compile({ providers: [provider] });
    const jobs = module.get(Jobs);
    const { job } = await jobs.submit(receipt.create({ orderId: '' }));
    await testJobs(jobs).drain({ handlers: handlersOf(module), throwErrors: true });

    expect(await jobs.get(job.id)).toMatchObject({ state: 'succeeded', resultRef: 'sent' });
  });
});

describe('with a ContextIdStrategy', () => {
  interface Request {
    readonly scope: string;
    readonly headers?: Readonly<Record<string, string>>;
  }
  const scopes = ['acme', 'globex', 'acme', 'globex'];

  afterEach(() => ContextIdFactory.apply(undefined as never));

  /** Runs a job in each of `scopes`, and returns what each instance of the provider got as its request. */
  async function requestsWith(tenantOf: (request: Request) => string | undefined, durable = true): Promise<unknown[]> {
    const subtrees = new Map<string | undefined, ContextId>();
    ContextIdFactory.apply({
      attach: (contextId, request) => {
        const tenant = tenantOf(request);
        const subtree = subtrees.get(tenant) ?? ContextIdFactory.create();
        subtrees.set(tenant, subtree);
        return { resolve: ({ isTreeDurable }) => (isTreeDurable ? subtree : contextId), payload: { tenant } };
      },
    } satisfies ContextIdStrategy<Request>);

    const requests: unknown[] = [];
    class Receipts {
      constructor(request: unknown) {
        requests.push(request);
      }

      send(): void {}
    }
    Injectable({ scope: Scope.REQUEST, durable })(Receipts);
    Inject(REQUEST)(Receipts, undefined, 0);
    decorate(Receipts, 'send', HandleJob(receipt));

    const module = await shop.compile({ providers: [Receipts] });
    const jobs = module.get(Jobs);
    await jobs.submit(scopes.map((scope, index) => receipt.create({ orderId: '' }, { scope, priority: -index })));
    await testJobs(jobs).drain({ handlers: handlersOf(module), throwErrors: true });

    return requests;
  }

  test('a durable provider is created once per tenant, with the payload of the strategy', async () => {
    const requests = await requestsWith(({ headers, scope }) => headers?.['x-tenant'] ?? scope);

    expect(requests).toEqual([{ tenant: 'acme' }, { tenant: 'globex' }]);
  });

  test('any other provider gets the job with that payload merged in', async () => {
    const requests = await requestsWith(({ scope }) => scope, false);

    expect(requests).toMatchObject(scopes.map(scope => ({ scope, tenant: scope })));
  });

  test.each<[string, (request: Request) => string | undefined]>([
    ['throws without them', ({ headers }) => headers!['x-tenant']],
    ['finds no tenant without them', ({ headers }) => headers?.['x-tenant']],
  ])('that reads only HTTP headers and %s, jobs share no instance', async (_, tenantOf) => {
    const requests = (await requestsWith(tenantOf)) as Request[];

    expect(requests.map(({ scope }) => scope)).toEqual(scopes);
  });
});
