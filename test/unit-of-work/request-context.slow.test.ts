import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, test } from '@jest/globals';
import { LockMode, RequestContext, type TransactionEventArgs } from '@mikro-orm/core';
import { Jobs, PermanentError, type ExecutorOptions, type Unit, type UnitOfWorkOptions } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { brokerCall } from '../../src/unit-of-work/broker-call.ts';
import { followTenants } from '../adapter/tables/schemas.ts';
import { forEachDriver, mikroOrmMajor } from '../support/orm.ts';
import { fail, plainJob, useApplication, workflow, type Application } from './application.ts';
import { aMessage, Payment, receiptOf, stored, type Em } from './world.ts';

type Option = UnitOfWorkOptions<Em>['requestContext'];

const storage = new AsyncLocalStorage<{ tenant: string; em: Em }>();

/** Delivers 8 messages of `x` and 4 of `y` at once, and then again. */
async function burst(app: Application, select: (tenant: string) => unknown): Promise<void> {
  let calls = 0;
  const requestContext: Option = async ({ em, message }, next) => {
    calls++;
    select(message!.content);
    await em.count(Payment);
    return storage.run({ tenant: message!.content, em }, next);
  };
  const jobs = app.jobs({ unitOfWork: { requestContext } });
  const deliver = (_: unknown, index: number) => {
    const message = aMessage({ id: `m-${index}`, content: index % 3 ? 'x' : 'y' });
    return jobs.unitOfWork.consume(message, 'billing', unit =>
      app.decorated('Transactional', async () => {
        expect(storage.getStore()!.tenant).toBe(message.content);
        await app.chargeFee();
        await unit.stage(plainJob.create({}));
        unit.outbox.add(message);
      }),
    );
  };

  for (const outcome of ['processed', 'already_processed']) {
    expect(await Promise.all(Array.from({ length: 12 }, deliver))).toEqual(Array(12).fill({ outcome, reply: 'ack' }));
  }
  const rows = await stored(app);
  expect([calls, rows.jobs.length, rows.outbox.length]).toEqual([12, 12, 12]);
}

forEachDriver(driver => {
  const app = useApplication(driver);
  const withOption = (requestContext: Option) => app.jobs({ unitOfWork: { requestContext } });
  const consume = (jobs: Jobs<Em>, work = app.chargeFee, id = 'm-1') =>
    jobs.unitOfWork.consume(aMessage({ id }), 'billing', work);
  const inRequestOfX = <T>(work: () => Promise<T>, select = app.select) =>
    RequestContext.create(app.em, () => {
      select('x');
      return work();
    });
  const selections = [
    ['filter parameters', app.select],
    ['`addFilter()`', app.addFilter],
  ] as const;

  describe('without `requestContext`', () => {
    test("options of the type `UnitOfWorkOptions` leave `unit.em` with its driver's type", async () => {
      const options: UnitOfWorkOptions = { lease: '1m' };
      const { unitOfWork } = new Jobs({ orm: app.orm, unitOfWork: options });
      await unitOfWork.execute(({ em }) => em.execute('update payment set amount = 1'));

      expect(await app.amounts()).toBe('x1 y1');
    });

    test('a listener with `@EnsureRequestContext()` that the final flush starts can flush its own rows', async () => {
      let listener: Promise<void> | undefined;
      const record = () => app.em.persist(new Payment('audit')).flush();
      await app.jobs().unitOfWork.execute(async ({ em }) => {
        em.getEventManager().registerSubscriber({
          afterCreate: () => void (listener ??= app.decorated('EnsureRequestContext', record)),
        });
        em.persist(new Payment('z'));
      });
      await listener;

      expect(await app.amounts()).toBe('audit1 x0 y0 z1');
    });

    test('a service with `@EnsureRequestContext()` that outlives the commit writes as the same tenant', async () => {
      const resumed = Promise.withResolvers<void>();
      let late!: Promise<void>;
      await consume(app.jobs(), async () => {
        app.select('x');
        late = resumed.promise.then(() => app.decorated('EnsureRequestContext', app.chargeFee));
      });
      resumed.resolve();
      await late;

      expect(await app.amounts()).toBe('x1 y0');
    });

    test('`@EnsureRequestContext()` still gets a context of its own after the commit', async () => {
      const afterTransactionCommit = () => app.decorated('EnsureRequestContext', app.chargeFee);
      await app
        .jobs()
        .unitOfWork.execute(async ({ em }) => em.getEventManager().registerSubscriber({ afterTransactionCommit }));

      expect(await app.amounts()).toBe('x1 y1');
    });
  });

  describe.each<[string, Option]>([
    ['without a function', undefined],
    ['with a function', (_, next) => next()],
  ])('%s', (_, option) => {
    test.each(selections)("a unit inherits its caller's %s", async (_, select) => {
      await inRequestOfX(() => consume(withOption(option)), select);
      await inRequestOfX(() => withOption(option).unitOfWork.execute(app.chargeFee), select);

      expect(await app.amounts()).toBe('x2 y0');
      expect(app.events).toEqual([]);
    });

    test("a broker consumer's unit has no tenant, in whichever request it runs", async () => {
      const { unitOfWork } = withOption(option);
      await inRequestOfX(() => unitOfWork.consume(aMessage(), 'billing', app.chargeFee, { [brokerCall]: {} } as never));

      expect(await app.amounts()).toBe('x1 y1');
    });

    test('a unit takes the tenant that was selected at its call', async () => {
      const jobs = withOption(option);
      const consumeAs = (tenant: string, index: number) => {
        app.select(tenant);
        return consume(jobs, app.chargeFee, `m-${index}`);
      };
      await app.decorated('CreateRequestContext', () => Promise.all(['x', 'x', 'y'].map(consumeAs)));

      expect(await app.amounts()).toBe('x2 y1');
    });

    test("a unit neither flushes its caller's entities nor changes its tenant", async () => {
      await inRequestOfX(async () => {
        app.em.persist(new Payment('z'));
        await consume(withOption(option), async () => app.select('y'));

        expect(app.em.getFilterParams('tenant')).toEqual({ id: 'x' });
      });

      expect(await app.amounts()).toBe('x0 y0');
    });
  });

  describe('a unit that a job calls', () => {
    const payIn = (jobs: Jobs<Em>, then = async () => {}) =>
      jobs.unitOfWork.execute(async ({ em }) => {
        (await em.findOneOrFail(Payment, 'x', { lockMode: LockMode.PESSIMISTIC_WRITE })).amount++;
        await then();
      });
    const payOnSecondTry = (jobs: Jobs<Em>) => payIn(jobs, fail).catch(() => payIn(jobs));

    test.each<[string, (jobs: Jobs<Em>) => ExecutorOptions<Em>['handlers'][number], string]>([
      [
        'fails in a handler that catches the error',
        jobs => jobs.handler(plainJob, () => payOnSecondTry(jobs)),
        'x1 y0',
      ],
      [
        'fails in a step that catches the error',
        jobs => jobs.handler(workflow, job => job.step('step', () => payOnSecondTry(jobs))),
        'x1 y0',
      ],
      [
        'locks the same row as that of a parallel step',
        jobs =>
          jobs.handler(workflow, async job => {
            await job.parallel([1, 2].map(n => () => job.step(`step:${n}`, () => payIn(jobs))));
          }),
        'x2 y0',
      ],
    ])('lets the job succeed if it %s', async (_, handlerOf, amounts) => {
      const jobs = app.jobs();
      await jobs.submit([plainJob, workflow].map(each => each.create({})));

      expect(await jobs.executor({ handlers: [handlerOf(jobs)] }).runUntilIdle()).toMatchObject({ succeeded: 1 });
      expect([await app.amounts(), app.events]).toEqual([amounts, []]);
    });
  });

  describe('with a fork in place of the ORM', () => {
    const onFork = (id?: string) => {
      const em = app.em.fork();
      if (id !== undefined) em.setFilterParams('tenant', { id });
      return app.jobs({ orm: { em } });
    };

    test.each([undefined, 'x'])("a unit has its caller's tenant if the fork has %s", async id => {
      const jobs = onFork(id);
      await inRequestOfX(() => consume(jobs));

      expect(await app.amounts()).toBe('x1 y0');
    });

    test("a unit has the fork's tenant if its caller has none", async () => {
      const jobs = onFork('y');
      await RequestContext.create(app.em, () => consume(jobs));

      expect(await app.amounts()).toBe('x0 y1');
    });

    test('a unit is refused if the fork and its caller have different tenants', async () => {
      const jobs = onFork('y');

      await expect(inRequestOfX(() => consume(jobs))).rejects.toThrow("can't have both");
      expect(await app.amounts()).toBe('x0 y0');
    });
  });

  describe('with `allowGlobalContext`', () => {
    const script = useApplication(driver, { allowGlobalContext: true });

    test('a unit takes the tenant that the global EntityManager had at its call', async () => {
      const jobs = script.jobs();
      const consumeAs = (tenant: string, index: number) => {
        script.select(tenant);
        return consume(jobs, script.chargeFee, `m-${index}`);
      };
      await Promise.all(['x', 'x', 'y'].map(consumeAs));

      expect(await script.amounts()).toBe('x2 y1');
    });
  });

  describe('a `requestContext` function', () => {
    test.each(selections)('selects the tenant of each message of a burst by %s', async (_, select) => {
      await burst(app, select);

      expect(await app.amounts()).toBe('x8 y4');
    });

    test('gets the message and the consumer, or null, and is skipped for a nested unit', async () => {
      const seen: unknown[] = [];
      const jobs = withOption(({ em, message, consumer }, next) => {
        seen.push([message, consumer, em.isInTransaction()]);
        return next();
      });
      await consume(jobs, () => jobs.unitOfWork.execute(app.chargeFee));

      expect(await jobs.unitOfWork.execute(async () => 7)).toBe(7);
      expect(seen).toEqual([
        [aMessage(), 'billing', false],
        [null, null, false],
      ]);
    });

    test.each<[string, Option, string, string]>([
      ['throws', fail, 'failed', 'x0 y0'],
      ['throws a `PermanentError`', () => Promise.reject(new PermanentError('unknown')), 'dead_lettered', 'x0 y0'],
      ['omits `next()`', () => {}, 'failed', 'x0 y0'],
      ['opens a transaction', ({ em }, next) => em.transactional(next), 'failed', 'x0 y0'],
      ["doesn't await `next()`", (_, next) => void next(), 'processed', 'x1 y1'],
      ['enters its own request context', (_, next) => inRequestOfX(next), 'processed', 'x1 y0'],
    ])('that %s', async (_, option, outcome, amounts) => {
      expect(await consume(withOption(option))).toMatchObject({ outcome });

      expect(await app.amounts()).toBe(amounts);
      expect(await receiptOf(app)).toMatchObject({ state: outcome, failureCount: outcome === 'processed' ? 0 : 1 });
    });

    test("can't hide the callback's error", async () => {
      expect(
        await consume(
          withOption((_, next) => next().catch(() => {})),
          fail,
        ),
      ).toMatchObject({ outcome: 'failed' });
    });

    test("can't run the callback twice, or fail a message that has committed", async () => {
      expect(await consume(withOption((_, next) => next().then(next)))).toMatchObject({ outcome: 'processed' });

      expect(await app.amounts()).toBe('x1 y1');
      expect(app.events).toEqual(['request_context_failed']);
    });

    test("can't run the callback after it has returned", async () => {
      let late!: () => Promise<unknown>;
      await expect(withOption((_, next) => void (late = next)).unitOfWork.execute(app.chargeFee)).rejects.toThrow(
        'call `next()` once',
      );

      await expect(late()).rejects.toMatchObject({ code: 'INVALID_OPTION' });
      expect(await app.amounts()).toBe('x0 y0');
    });

    test('can call `execute()` itself', async () => {
      const jobs: Jobs<Em> = withOption((_, next) => jobs.unitOfWork.execute(app.chargeFee).then(next));
      await consume(jobs);

      expect(await app.amounts()).toBe('x2 y2');
    });

    test.each([true, false, null, {}])('must not be %j', value => {
      expect(() => withOption(value as never)).toThrow('`unitOfWork.requestContext`');
    });
  });

  describe("with MikroORM's `context` option and a pool of one", () => {
    const custom = useApplication(driver, { context: () => storage.getStore()?.em, pool: { min: 1, max: 1 } });

    test('a burst reaches the right tenants', async () => {
      await burst(custom, custom.select);

      expect(await custom.amounts()).toBe('x8 y4');
    });
  });

  describe('with two ORMs', () => {
    const other = useApplication('sqlite', { contextName: 'other' });
    const jobsOfBoth = (requestContext: Option) => app.jobs({ context: [other.em], unitOfWork: { requestContext } });
    const selectInBoth = (tenant: string) => [app, other].forEach(each => each.select(tenant));
    const chargeBoth = () =>
      app
        .chargeFee()
        .then(other.chargeFee)
        .then(() => undefined);
    const amounts = async () => [await app.amounts(), await other.amounts()];
    const inRequest = <T>(work: () => Promise<T>) => RequestContext.create([app.em, other.em], work);

    test.each([
      ['listed in `context`', jobsOfBoth],
      ["only in the caller's request", withOption],
    ])('concurrent units have their own forks of an ORM that is %s', async (_, create) => {
      const jobs = create(async ({ message }, next) => {
        selectInBoth(message!.id[0]!);
        await other.em.count(Payment);
        return next();
      });
      await inRequest(async () => {
        await Promise.all(['x1', 'y1', 'x2'].map(id => consume(jobs, chargeBoth, id)));

        expect(other.em.getFilterParams('tenant')).toBeUndefined();
      });

      expect(await amounts()).toEqual(['x2 y1', 'x2 y1']);
    });

    test("a broker consumer's unit has no tenant in the other ORM either", async () => {
      await inRequest(() => {
        selectInBoth('x');
        return jobsOfBoth(undefined).unitOfWork.consume(aMessage(), 'billing', chargeBoth, {
          [brokerCall]: {},
        } as never);
      });

      expect(await amounts()).toEqual(['x1 y1', 'x1 y1']);
    });

    test("a unit stays in the other ORM's open transaction", async () => {
      const outer = inRequest(() =>
        other.em.transactional(() => consume(jobsOfBoth(undefined), chargeBoth).then(fail)),
      );

      await expect(outer).rejects.toThrow('planned');
      expect(await amounts()).toEqual(['x1 y1', 'x0 y0']);
    });

    test.each<Option>([undefined, (_, next) => next()])(
      "the other ORM's transaction doesn't leave the unit (%s)",
      async option => {
        await consume(jobsOfBoth(option), () => other.em.transactional(chargeBoth).then(fail));

        expect(await amounts()).toEqual(['x0 y0', 'x1 y1']);
      },
    );

    const inFlushHook = async (em: Em) =>
      em.getEventManager().registerSubscriber({ afterFlush: chargeBoth }) as undefined;
    test.each<[string, (jobs: Jobs<Em>) => ExecutorOptions<Em>['handlers'][number]]>([
      ['`job.transactional()`', jobs => jobs.handler(plainJob, job => job.transactional(chargeBoth))],
      [
        '`job.once()`',
        jobs => jobs.handler(plainJob, job => job.once(job.id, { ttl: '1h' }, chargeBoth).then(() => {})),
      ],
      ['a unit', jobs => jobs.handler(plainJob, () => jobs.unitOfWork.execute(chargeBoth))],
      [
        "a unit's final flush",
        jobs => jobs.handler(plainJob, () => jobs.unitOfWork.execute(({ em }) => inFlushHook(em))),
      ],
      ['a step', jobs => jobs.handler(workflow, job => job.step('step', chargeBoth))],
      ['a transactional step', jobs => jobs.handler(workflow, job => job.transactionalStep('step', chargeBoth))],
      [
        'a unit in a step',
        jobs => jobs.handler(workflow, job => job.step('step', () => jobs.unitOfWork.execute(chargeBoth))),
      ],
    ])("%s keeps the tenant that a job's middleware has selected", async (_, handlerOf) => {
      const jobs = jobsOfBoth(undefined);
      await jobs.submit([plainJob, workflow].map(each => each.create({}, { scope: 'x' })));
      const middleware: ExecutorOptions<Em>['middleware'] = [
        (job, next) => {
          selectInBoth(job.scope);
          return next();
        },
      ];
      await jobs.executor({ handlers: [handlerOf(jobs)], middleware }).runUntilIdle();

      expect(await amounts()).toEqual(['x1 y0', 'x1 y0']);
    });

    test("`drain({ em })` keeps the tenant of the test's request", async () => {
      const jobs = jobsOfBoth(undefined);
      const handlers = [jobs.handler(workflow, job => job.step('step', chargeBoth))];
      await jobs.submit(workflow.create({}));
      await inRequest(() => {
        selectInBoth('x');
        return app.em.transactional(em => testJobs(jobs).drain({ em, handlers }));
      });

      expect(await amounts()).toEqual(['x1 y0', 'x1 y0']);
    });
  });

  if (driver === 'postgresql') {
    test("a unit has its caller's schema, and its jobs and messages stay in the library's tables", async () => {
      await app.sql("create schema x; create table x.payment as select * from payment where id = 'x'");
      const jobs = app.jobs();
      const work = async ({ em, stage }: Unit<Em>) => {
        await app.chargeFee();
        await stage(plainJob.create({}));
        await jobs.outbox.add(em, aMessage());
      };
      await RequestContext.create(app.em, () => jobs.unitOfWork.execute(work), { schema: 'x' });

      const rows = await stored(app);
      expect([await app.amounts(), await app.amounts('x.payment'), rows.jobs.length, rows.outbox.length]).toEqual([
        'x0 y0',
        'x1',
        1,
        1,
      ]);
    });

    describe('with job tables for each tenant', () => {
      const shop = useApplication(driver);

      test("`jobs.outbox.add()` writes to the tenant's outbox, even if the unit holds its key", async () => {
        await shop.sql(
          'create schema x; create table x.durable_outbox_message (like durable_outbox_message including all)',
        );
        followTenants(shop.orm);
        const jobs = shop.jobs();
        await jobs.unitOfWork.execute(async ({ em, outbox }) => {
          em.schema = 'x';
          outbox.add(aMessage({ id: 'shared' }), { key: 'k' });
          await jobs.outbox.add(em, aMessage({ id: 'own' }), { key: 'k' });
        });

        expect((await stored(shop)).outbox).toEqual(['shared']);
        expect(await shop.sql('select id from x.durable_outbox_message')).toEqual([{ id: 'own' }]);
      });
    });

    describe("with a `search_path` from the function's async context", () => {
      const afterTransactionStart = async ({ em, transaction }: TransactionEventArgs) => {
        const tenant = storage.getStore()?.tenant;
        if (tenant) await em.getConnection().execute(`set local search_path to ${tenant}`, [], 'run', transaction);
      };
      const shop = useApplication(driver, { subscribers: [{ afterTransactionStart }] });

      test('the first message finds the inbox', async () => {
        await shop.sql("create schema x; create table x.payment as select * from payment where id = 'x'");
        const requestContext: Option = ({ em }, next) => storage.run({ tenant: 'x', em }, next);
        const consumed = await consume(shop.jobs({ unitOfWork: { requestContext } }), shop.chargeFee);

        expect([consumed.outcome, await shop.amounts('x.payment')]).toEqual(['processed', 'x1']);
      });
    });

    describe('with shared job tables', () => {
      const onMetadata = (meta: { tableName: string; schema?: string }) => {
        if (meta.tableName?.startsWith('durable_')) meta.schema = 'public';
      };
      const shop = useApplication(driver, { discovery: { onMetadata } });

      test('a burst reaches the schema of each tenant', async () => {
        for (const id of ['x', 'y']) {
          await shop.sql(`create schema ${id}; create table ${id}.payment as select * from payment where id = '${id}'`);
        }
        await burst(shop, tenant => (shop.em.schema = tenant));

        expect(await Promise.all(['payment', 'x.payment', 'y.payment'].map(table => shop.amounts(table)))).toEqual([
          'x0 y0',
          'x8',
          'y4',
        ]);
      });

      if (mikroOrmMajor === 7) {
        test('a burst obeys row-level security', async () => {
          const role = `${shop.orm.config.get('dbName')}_tenant`;
          await shop.sql(`
            create role ${role};
            grant all on all tables in schema public to ${role};
            alter table payment enable row level security;
            create policy own on payment using (id = current_setting('app.tenant'))
          `);
          const select = (tenant: string) => shop.em.setSessionContext({ role, variables: { 'app.tenant': tenant } });
          await burst(shop, select).finally(() => shop.sql(`drop owned by ${role}; drop role ${role}`));

          expect(await shop.amounts()).toBe('x8 y4');
        });
      }
    });
  }
});
