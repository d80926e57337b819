import { afterEach, describe, expect, test } from '@jest/globals';
import { EntitySchema, RequestContext, type EntityManager, type EventSubscriber } from '@mikro-orm/core';
import { AsyncLocalStorage } from 'node:async_hooks';
import { defineWorkflow, jobEntities, Jobs } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { EventRecorder } from '../../executor/support/event-recorder.ts';
import { latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { aSubmission, sendMail } from '../../support/builders.ts';
import { forEachDriver, mikroOrmMajor } from '../../support/orm.ts';
import { idsIn, jobIds, orderIds, sentDuring, useHost } from './host.ts';
import { anOrder, Order, orderSchema } from './order.ts';

class Ticket {
  id!: number;
  title = '';
}
const ticketSchema = new EntitySchema<Ticket>({
  class: Ticket,
  tableName: 'ticket',
  properties: { id: { type: 'integer', primary: true, autoincrement: true }, title: { type: 'string' } },
});

const failure = new Error('refused');
const fail = (): never => {
  throw failure;
};
const job = (id: string) => aSubmission({ id });
const nothing = { orders: [], jobs: [] };
const both = (...ids: string[]) => ({ orders: ids, jobs: ids });
const ended = { code: 'TRANSACTION_ENDED' };
const flushEvents = [
  'beforeFlush',
  'onFlush',
  'beforeTransactionStart',
  'afterCreate',
  'beforeTransactionCommit',
  'afterTransactionCommit',
  'afterFlush',
] as const;

forEachDriver(driver => {
  const log = new Log();
  const host = useHost(driver, { entities: [orderSchema, ticketSchema, ...jobEntities], jobsOptions: { logger: log } });
  afterEach(async () => {
    host.orm.config.set('allowGlobalContext', false);
    host.orm.config.set('implicitTransactions', true);
    await fork().nativeDelete(Ticket, {});
  });

  const stored = async () => ({ orders: await orderIds(host), jobs: await jobIds(host) });
  const place = (em: EntityManager, id: string) => host.jobs.stageAndFlush(em.persist(anOrder(id)), job(id));
  const statusesOf = async (...calls: Array<Promise<unknown>>) =>
    (await Promise.allSettled(calls)).map(({ status }) => status);

  function fork(subscriber?: EventSubscriber): EntityManager {
    const em = host.orm.em.fork({ cloneEventManager: subscriber !== undefined });
    if (subscriber) em.getEventManager().registerSubscriber(subscriber);
    return em;
  }

  /** A fork whose first flush stops at an event, and calls `then` when it is resumed. */
  function pausedAt(event: string, then = () => {}) {
    const [reached, resumed] = [latch(), latch()];
    let count = 0;
    const em = fork({ [event]: () => count++ === 0 && (reached.open(), resumed.opened.then(then)) });
    return { em, reached: reached.opened, resume: () => resumed.open() };
  }

  describe('outside a transaction', () => {
    test('inserts, removals and a job with a generated id commit in one transaction', async () => {
      await fork().insert(anOrder('old'));
      const em = fork({});
      const ticket = new Ticket();
      em.persist(ticket).remove(em.getReference(Order, 'old'));
      const heard = new EventRecorder(host.jobs.events);
      let calls = 0;

      const sent = await sentDuring(host, async () => {
        const result = await host.jobs.stageAndFlush(em, () => (calls++, job(`ticket-${ticket.id}`)));
        expect(result.created).toBe(true);
      });
      heard.end();

      expect(await stored()).toEqual({ orders: [], jobs: [`ticket-${(await idsIn(host.orm, 'ticket'))[0]}`] });
      expect(sent.filter(line => /\] commit/.test(line))).toHaveLength(1);
      expect([calls, heard.of('job_staged').length]).toEqual([1, 1]);
    });

    test('jobs are stored with nothing to flush, and rows with no jobs', async () => {
      const em = fork();
      const results = await host.jobs.stageAndFlush(em, [job('b'), job('a')]);
      expect(await host.jobs.stageAndFlush(em.persist(anOrder('c')), () => [])).toEqual([]);

      expect(results.map(each => each.job.id)).toEqual(['b', 'a']);
      expect(await stored()).toEqual({ orders: ['c'], jobs: ['a', 'b'] });
    });

    test('a row that fails stores no job, also with a later flush', async () => {
      await fork().insert(anOrder('a'));
      const em = fork();
      await expect(place(em, 'a')).rejects.toMatchObject({ name: 'UniqueConstraintViolationException' });
      em.clear();
      await em.persist(anOrder('b')).flush();

      expect(await stored()).toEqual({ orders: ['a', 'b'], jobs: [] });
    });

    test('a job that fails stores no row, and the call is refused until the EntityManager is cleared', async () => {
      await host.jobs.submit(sendMail.create('other', { id: 'a' }));
      const em = fork();
      await expect(place(em, 'a')).rejects.toMatchObject({ name: 'JobIdentityConflictError' });
      await expect(host.jobs.stageAndFlush(em, job('without-its-row'))).rejects.toMatchObject(ended);
      em.clear();
      await place(em, 'b');

      expect(await stored()).toEqual({ orders: ['b'], jobs: ['a', 'b'] });
    });

    test.each([fail, () => undefined, () => Promise.reject(failure)])(
      'a function that gives no submission stores no row (%#)',
      async make => {
        await expect(host.jobs.stageAndFlush(fork().persist(anOrder('a')), make as never)).rejects.toThrow(
          /refused|Invalid submission/,
        );
        expect(await stored()).toEqual(nothing);
      },
    );

    test('a call whose changes are cleared before the flush stores no job', async () => {
      const em = fork();
      const call = place(em, 'a');
      em.clear();

      await expect(call).rejects.toMatchObject(ended);
      expect(await stored()).toEqual(nothing);
    });

    test('a subscriber may clear the EntityManager after the flush', async () => {
      await place(fork({ afterFlush: ({ em }) => em.clear() }), 'a');
      expect(await stored()).toEqual(both('a'));
    });

    test('the global EntityManager works wherever it can flush', async () => {
      await expect(host.jobs.stageAndFlush(host.orm.em, job('x'))).rejects.toThrow('global EntityManager');
      await Promise.all(['a', 'b'].map(id => RequestContext.create(host.orm.em, () => place(host.orm.em, id))));
      host.orm.config.set('allowGlobalContext', true);
      await place(host.orm.em, 'c');
      host.orm.em.clear();

      expect(await stored()).toEqual(both('a', 'b', 'c'));
    });

    if (mikroOrmMajor === 7) {
      test('a flush that was rolled back without an error stores no job', async () => {
        type Kysely = { rollback(): { execute(): Promise<void> } };
        const em = fork({ afterCreate: ({ em }) => em.getTransactionContext<Kysely>()!.rollback().execute() });

        await expect(place(em, 'a')).rejects.toThrow();
        expect(await stored()).toEqual(nothing);
      });
    }

    if (driver === 'postgresql') {
      test("jobs stay in their own tables under a tenant's schema, with or without changes", async () => {
        const em = host.orm.em.fork({ schema: 'tenant' });
        await em.execute('create schema tenant');
        for (const table of ['order_', 'durable_job']) {
          await em.execute(`create table tenant.${table} (like ${table} including all)`);
        }
        await place(em, 'a');
        await host.jobs.stageAndFlush(em, job('b'));

        expect(await idsIn(host.orm, 'tenant.order_')).toEqual(['a']);
        expect(await idsIn(host.orm, 'public.durable_job')).toEqual(['a', 'b']);
      });
    }
  });

  test('invalid calls are rejected before any SQL', async () => {
    const em = fork().persist(anOrder('a'));
    const finished = await fork().transactional(async own => own);
    const codeOf = (...args: unknown[]) =>
      host.jobs.stageAndFlush(...(args as [never, never])).catch((error: { code: string }) => error.code);

    const sent = await sentDuring(host, async () => {
      for (const args of [[], [{}], [[job('a'), null]], [job('a'), job('b')], [async () => job('a')]]) {
        expect(await codeOf(em, ...args)).toBe('INVALID_SUBMISSION');
      }
      expect(await codeOf(job('a'))).toBe('INVALID_OPTION');
      expect(await codeOf(finished.persist(anOrder('b')), job('b'))).toBe('TRANSACTION_REQUIRED');
      expect(await codeOf(em.fork({ disableTransactions: true }), job('a'))).toBe('TRANSACTION_REQUIRED');
      host.orm.config.set('implicitTransactions', false);
      expect(await codeOf(em, job('a'))).toBe('TRANSACTION_REQUIRED');
      await expect(host.jobs.stage(em, job('a'))).rejects.toThrow('jobs.stageAndFlush(em, …)');
    });

    expect(sent).toEqual([]);
    await expect(fork().transactional(() => place(em, 'c'))).rejects.toMatchObject({
      name: 'EntityManagerMismatchError',
    });
  });

  describe('beside other flushes', () => {
    test('calls in one tick share one flush, and each keeps its own trace', async () => {
      const current = new AsyncLocalStorage<string>();
      const seen: unknown[] = [];
      const jobs = new Jobs({ orm: host.orm, logger: log, trace: () => void seen.push(current.getStore()) });
      const em = fork({ beforeFlush: () => void seen.push('flush') });

      await Promise.all(
        ['a', 'b'].map(id => current.run(id, () => jobs.stageAndFlush(em.persist(anOrder(id)), job(id)))),
      );

      expect(seen).toEqual(['flush', 'a', 'b']);
      expect(await stored()).toEqual(both('a', 'b'));
    });

    test('a failure rejects the other calls and the flushes behind them', async () => {
      const em = fork();
      expect(await statusesOf(place(em, 'a'), host.jobs.stageAndFlush(em, fail), em.flush())).toEqual(
        Array(3).fill('rejected'),
      );
      expect(await stored()).toEqual(nothing);
    });

    describe.each(['flush', 'stageAndFlush'])('during a %s()', method => {
      const begin = (em: EntityManager): Promise<unknown> => {
        em.persist(new Ticket());
        return method === 'flush' ? em.flush() : host.jobs.stageAndFlush(em, []);
      };

      test.each(flushEvents)('at %s, a call stores its row and job, or neither', async event => {
        for (const [id, make] of [
          ['a', () => job('a')],
          ['b', fail],
        ] as const) {
          const { em, reached, resume } = pausedAt(event);
          const first = begin(em);
          await reached;
          const call = host.jobs.stageAndFlush(em.persist(anOrder(id)), make);
          resume();
          expect((await statusesOf(call, first))[0]).toBe(id === 'a' ? 'fulfilled' : 'rejected');
        }

        expect(await stored()).toEqual(both('a'));
      });

      test.each(flushEvents.slice(0, 5))('that fails at %s, a call rejects', async event => {
        const { em, reached, resume } = pausedAt(event, fail);
        const first = begin(em);
        await reached;
        const call = place(em, 'a');
        resume();

        expect(await statusesOf(first, call)).toEqual(['rejected', 'rejected']);
        expect(await stored()).toEqual(nothing);
      });
    });

    test('a call rejects if a queued flush has taken its row and rolls back', async () => {
      const { em, reached, resume } = pausedAt('afterCreate', fail);
      em.getEventManager().registerSubscriber({ afterFlush: () => void em.persist(anOrder('a')) });
      const flushes = statusesOf(em.flush(), em.flush());
      await reached;
      const call = host.jobs.stageAndFlush(em, job('a'));
      resume();

      await expect(call).rejects.toMatchObject(ended);
      await flushes;
      expect(await stored()).toEqual(nothing);
    });

    test('an entity that is persisted after the call is not dropped by a flush that was still queued', async () => {
      const em = fork();
      const first = em.flush();
      await place(em, 'a');
      em.persist(new Ticket());
      await first;

      expect(em.getUnitOfWork().getPersistStack().size).toBe(1);
    });
  });

  describe('in a transaction', () => {
    test('it flushes, and commits or rolls back with the transaction or savepoint', async () => {
      await fork().transactional(async em => {
        const ticket = new Ticket();
        await host.jobs.stageAndFlush(em.persist(ticket), () => (expect(ticket.id).toBeDefined(), []));
        await place(host.orm.em, 'a');
        await expect(em.transactional(inner => place(inner, 'b').then(fail))).rejects.toBe(failure);
        await em.transactional(inner => place(inner, 'c'));
      });
      const em = fork();
      await em.begin();
      await place(em, 'd');
      await em.rollback();

      expect(await stored()).toEqual(both('a', 'c'));
    });

    test.each([false, true])(
      'without `await`, the commit includes the call or fails with it (nested: %s)',
      async isNested => {
        const forget = (call: (em: EntityManager) => unknown) => {
          const work = async (em: EntityManager) => void call(em);
          return fork().transactional(em => (isNested ? em.transactional(work) : work(em)));
        };

        await forget(em => place(em, 'a'));
        await expect(forget(em => place(em, 'a'))).rejects.toMatchObject({
          name: 'UniqueConstraintViolationException',
        });
        await expect(forget(em => host.jobs.stageAndFlush(em.persist(anOrder('b')), fail))).rejects.toBe(failure);
        await expect(forget(em => host.jobs.stageAndFlush(em.persist(anOrder('c')), {} as never))).rejects.toThrow(
          'Invalid',
        );
        await expect(forget(em => [place(em, 'd'), fail()])).rejects.toBe(failure);

        expect(await stored()).toEqual(both('a'));
      },
    );

    test('it works in a unit of work', async () => {
      await host.jobs.unitOfWork.execute(async ({ em }) => void (await place(em, 'a')));
      await host.jobs.unitOfWork.execute(async ({ em }) => void place(em, 'b'));

      expect(await stored()).toEqual(both('a', 'b'));
    });
  });

  describe('in a hook', () => {
    test.each([true, false])('it stages in the running flush (awaited: %s)', async isAwaited => {
      const afterCreate: EventSubscriber<Order>['afterCreate'] = async ({ em, entity }) => {
        const call = host.jobs.stageAndFlush(em, entity.id === 'x' ? fail : () => job(entity.id));
        if (isAwaited) await call;
      };
      const withOrder = (id: string) => fork({ afterCreate }).persist(anOrder(id));

      await withOrder('a').flush();
      await host.jobs.stageAndFlush(withOrder('b'), []);
      await withOrder('c').transactional(async () => {});
      await expect(withOrder('x').flush()).rejects.toBe(failure);

      expect(await stored()).toEqual(both('a', 'b', 'c'));
    });

    test('it warns of an entity that the hook has persisted, unless another flush writes it', async () => {
      const own = new Log();
      const jobs = new Jobs({ orm: host.orm, logger: own });
      const auditing = (id: string, record: object) => {
        const afterCreate: EventSubscriber<Order>['afterCreate'] = async ({ em, entity }) => {
          if (entity.id === id) await jobs.stageAndFlush(em.persist(record), job(id));
        };
        return fork({ afterCreate }).persist(anOrder(id));
      };

      const queued = auditing('a', anOrder('a2'));
      await Promise.all([queued.flush(), queued.flush()]);
      await auditing('b', anOrder('b2')).transactional(em => em.flush());
      await auditing('c', new Ticket()).flush();

      expect(await stored()).toEqual({ orders: ['a', 'a2', 'b', 'b2', 'c'], jobs: ['a', 'b', 'c'] });
      expect(own.of('unflushed_work')).toMatchObject([{ entity: 'Ticket' }]);
    });

    test.each(['beforeFlush', 'onFlush', 'afterFlush'])('it throws in %s, which has no transaction', async event => {
      const em: EntityManager = fork({ [event]: () => host.jobs.stageAndFlush(em, job('hook')) });

      await expect(host.jobs.stageAndFlush(em, job('a'))).rejects.toMatchObject({ code: 'TRANSACTION_REQUIRED' });
      expect(await stored()).toEqual(nothing);
    });
  });

  test.each(['committed', "in the test's transaction"])('it works in handlers and steps, drained %s', async where => {
    const { jobs } = host;
    const flow = defineWorkflow<object>()({ name: 'flow', steps: ['plain', 'atomic'] });
    const handler = jobs.handler(flow, async running => {
      await running.step('plain', async () => void (await place(running.em, 'a')));
      await running.transactionalStep('atomic', async () => {
        await place(running.em, `b${running.attempt}`);
        if (running.attempt === 1) fail();
      });
      await place(running.em, 'c');
      running.em.clear();
      await running.transactional(async em => void place(em, 'd'));
    });
    const kit = testJobs(jobs);
    const drain = async (em?: EntityManager) => {
      await kit.drain({ em, handlers: [handler] });
      kit.clock.advance('1h');
      expect(await kit.drain({ em, handlers: [handler] })).toEqual({ succeeded: 1, failed: 0 });
    };

    await jobs.submit(flow.create({}, { id: 'flow' }));
    await (where === 'committed' ? drain() : fork().transactional(drain));
    kit.clock.restore();

    expect(await stored()).toEqual({ orders: ['a', 'b2', 'c', 'd'], jobs: ['a', 'b2', 'c', 'd', 'flow'] });
    expect(log.troubles.filter(event => event !== 'step_failed')).toEqual([]);
  });
});
