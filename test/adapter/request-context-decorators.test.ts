import { beforeEach, describe, expect, test } from '@jest/globals';
import { TransactionPropagation, type EntityManager } from '@mikro-orm/core';
import type * as Decorators from '@mikro-orm/decorators/legacy';
import { defineWorkflow, Jobs } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { forEachDriver, mikroOrmMajor } from '../support/orm.ts';
import { gate } from '../unit-of-work/world.ts';
import { orderIds, useHost } from './staging/host.ts';
import { anOrder } from './staging/order.ts';

type Work = (em: EntityManager) => Promise<undefined>;

const { CreateRequestContext, EnsureRequestContext } = (await import(
  mikroOrmMajor === 6 ? '@mikro-orm/core' : '@mikro-orm/decorators/legacy'
)) as typeof Decorators;
const flow = defineWorkflow()({ name: 'flow', steps: ['step'], retry: false });

function serviceWith(decorator: MethodDecorator, em: EntityManager) {
  class Billing {
    readonly em = em;

    async book(flushes = false): Promise<undefined> {
      this.em.persist(anOrder('order'));
      if (flushes) await this.em.flush();
    }
  }
  const descriptor = Object.getOwnPropertyDescriptor(Billing.prototype, 'book')!;
  Object.defineProperty(Billing.prototype, 'book', decorator(Billing.prototype, 'book', descriptor)!);

  return new Billing();
}

forEachDriver(driver => {
  const host = useHost(driver);
  const warning = {
    event: 'context_outside_transaction',
    message: expect.stringMatching(/@CreateRequestContext\(\).*@EnsureRequestContext\(\)/),
    stack: expect.stringContaining('Billing'),
  };
  const leaving = () => serviceWith(CreateRequestContext(), host.orm.em);
  let jobs: Jobs;
  let logged: object[];

  beforeEach(() => {
    logged = [];
    const keep = (fields: object, message: string) => void logged.push({ ...fields, message });
    jobs = new Jobs({ orm: host.orm, logger: { info: () => {}, warn: keep, error: keep } });
    // Drops the warning about an old MikroORM.
    logged.length = 0;
  });

  async function inJob(method: string, work: Work, em?: EntityManager): Promise<void> {
    const handler = jobs.handler(flow, async job => {
      if (method === 'transactional') await job.transactional(work);
      if (method === 'transactionalStep') await job.transactionalStep('step', work);
      if (method === 'iterate') await job.iterate('step', 0, work);
      if (method === 'step') await job.step('step', () => work(job.em));
    });
    await (em ? jobs.stage(em, flow.create({})) : jobs.submit(flow.create({})));
    await testJobs(jobs).drain({ handlers: [handler], ...(em && { em }) });
  }

  describe.each<[string, (work: Work) => Promise<unknown>]>([
    ['job.transactional()', work => inJob('transactional', work)],
    ['a transactional step', work => inJob('transactionalStep', work)],
    ['a page', work => inJob('iterate', work)],
    ['a savepoint of a job', work => inJob('transactional', em => em.transactional(work))],
    ['a unit of work', work => jobs.unitOfWork.execute(({ em }) => work(em))],
    ["a job in a test's transaction", work => host.orm.em.fork().transactional(em => inJob('transactional', work, em))],
    ["a page in a test's transaction", work => host.orm.em.fork().transactional(em => inJob('iterate', work, em))],
  ])('in %s', (_, run) => {
    test('@CreateRequestContext() is reported once per call site', async () => {
      const billing = leaving();
      for (let round = 0; round < 3; round++) {
        await run(async () => {
          await billing.book();
          await Promise.all([1, 2, 3].map(() => billing.book()));
        });
      }

      expect(logged).toEqual([warning, warning]);
    });

    test('@EnsureRequestContext() stays in the transaction, without a warning', async () => {
      await run(() => serviceWith(EnsureRequestContext(), host.orm.em).book());

      expect([logged, await orderIds(host)]).toEqual([[], ['order']]);
    });

    test('deliberate forks and nested transactions are not reported', async () => {
      await run(async em => {
        em.fork().persist(anOrder('unwritten'));
        host.orm.em.fork({ useContext: true });
        await host.orm.em.transactional(async () => {});
        await em.transactional(async () => {}, { propagation: TransactionPropagation.NOT_SUPPORTED });
      });

      expect(logged).toEqual([]);
    });
  });

  test('@EnsureRequestContext() gets its own context after a unit of work has ended', async () => {
    const billing = serviceWith(EnsureRequestContext(), host.orm.em);
    const committed = gate();
    const { late } = await jobs.unitOfWork.execute(async () => ({
      late: committed.promise.then(() => billing.book(true)),
    }));
    committed.resolve();
    await late;

    expect([logged, await orderIds(host)]).toEqual([[], ['order']]);
  });

  // On SQLite, the flush would wait for the transaction's connection.
  if (driver !== 'sqlite') {
    test('a method that flushes is reported', async () => {
      await inJob('transactional', () => leaving().book(true));

      expect([logged, await orderIds(host)]).toEqual([[warning], ['order']]);
    });
  }

  test.each([
    ['@CreateRequestContext()', CreateRequestContext],
    ['@EnsureRequestContext()', EnsureRequestContext],
  ])('%s around steps is not reported', async (_, decorator) => {
    const handler = jobs.handler(flow, async job => {
      const value = async () => {
        await job.step('step:1', () => {});
        await job.transactionalStep('step:2', async () => {});
      };
      const service = { em: host.orm.em, handle: decorator()({}, 'handle', { value })!.value! };
      await service.handle();
    });
    await jobs.submit(flow.create({}));

    expect(await testJobs(jobs).drain({ handlers: [handler] })).toEqual({ succeeded: 1, failed: 0 });
    expect(logged).toEqual([]);
  });

  test("it is not reported in a plain step, in the application's transaction, or after the commit", async () => {
    const committed = gate();
    let late: Promise<unknown> | undefined;
    await inJob('transactional', async () => void (late = committed.promise.then(() => leaving().book())));
    committed.resolve();
    await late;
    await inJob('step', () => leaving().book(true));
    await host.orm.em.fork().transactional(() => leaving().book());

    expect(logged).toEqual([]);
  });
});
