import { beforeEach, describe, expect, test } from '@jest/globals';
import { TransactionContext, type EntityManager as Em } from '@mikro-orm/core';
import { defineJob, defineWorkflow, Job, SavepointConflictError } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { Log } from '../../executor/support/log.ts';
import { forEachDriver, mikroOrmMajor } from '../../support/orm.ts';
import { aMessage } from '../../unit-of-work/world.ts';
import { idsIn, jobIds, orderIds, sentDuring, useHost } from './host.ts';
import { anOrder, Order } from './order.ts';

type Work = (em: Em) => Promise<unknown>;

const mail = defineWorkflow()({ name: 'mail', signals: { go: true } });
const flow = defineWorkflow()({ name: 'flow', steps: ['step'], retry: false });
const declined = new Error('declined');
const nothing = async () => {};

/** Opens a savepoint with `begin()`, for which other branches don't wait, runs `work` in it, and leaves it open. */
async function openNested(em: Em, work: Work = nothing) {
  const inner = em.fork({ cloneEventManager: true });
  await inner.begin({ ctx: em.getTransactionContext<unknown>() });
  await TransactionContext.create(inner, () => work(inner));

  let rolledBack: Promise<void> | undefined;

  return { commit: () => inner.commit(), rollBack: () => (rolledBack ??= inner.rollback()) };
}

async function besideRollback(em: Em, work: Work, inside?: Work): Promise<void> {
  const nested = await openNested(em, inside);
  await work(em);
  await nested.rollBack();
}

forEachDriver(driver => {
  let beforeCommit: (() => Promise<unknown>) | undefined;
  let onMessageInsert: (() => unknown) | undefined;
  const host = useHost(driver, {
    subscribers: [{ beforeTransactionCommit: async () => void (await beforeCommit?.()) }],
    onQuery: sql => (/insert.*durable_outbox/s.test(sql) && onMessageInsert?.(), sql),
    jobsOptions: { logger: new Log() },
  });
  const transaction = (work: Work) => host.orm.em.fork().transactional(work);
  const stage = (id: string) => (em: Em) => host.jobs.stage(em, mail.create({}, { id }));
  const add = (id: string) => (em: Em) => host.jobs.outbox.add(em, aMessage({ id }));

  beforeEach(async () => {
    beforeCommit = onMessageInsert = undefined;
    for (const table of [
      'durable_outbox_message',
      'durable_job_step',
      'durable_job_attempt',
      'durable_recurring_job',
    ]) {
      await host.orm.em.fork().execute(`delete from ${table}`);
    }
  });

  describe.each([
    ['job', stage, 'durable_job'],
    ['outbox message', add, 'durable_outbox_message'],
  ])('the %s', (kind, write, table) => {
    const stored = () => idsIn(host.orm, table);

    test.each<[string, Work]>([
      ['as the first call', em => besideRollback(em, write('a'))],
      ['after another call', em => write('b')(em).then(() => besideRollback(em, write('a')))],
      ['in a savepoint that is released', em => em.transactional(inner => besideRollback(inner, write('a')))],
      ["as a duplicate of the savepoint's", em => besideRollback(em, write('a'), write('a'))],
    ])('fails the commit if it was written beside a rollback %s', async (_, work) => {
      const commit = transaction(em => em.insert(Order, anOrder('order')).then(() => work(em)));

      await expect(commit).rejects.toThrow(SavepointConflictError);
      await expect(commit).rejects.toThrow(`nested transaction (savepoint) also undid the ${kind} "a"`);
      expect([await stored(), await orderIds(host)]).toEqual([[], []]);
    });

    test('commits before and after a savepoint that rolls back its own', async () => {
      await transaction(async em => {
        await write('a')(em);
        await besideRollback(em, nothing, write('b'));
        await em.transactional<unknown>(write('c'));
        await besideRollback(em, nothing, inner => inner.transactional<unknown>(write('d')));
        await besideRollback(em, nothing, inner => besideRollback(inner, write('e')));
        await write('f')(em);
      });

      expect(await stored()).toEqual(['a', 'c', 'f']);
    });

    test('commits beside a savepoint that is released', async () => {
      await transaction(async em => {
        const nested = await openNested(em);
        await write('a')(em);
        await nested.commit();
        await besideRollback(em, nothing);
      });

      expect(await stored()).toEqual(['a']);
    });

    test('commits if it was stored before, or is written again', async () => {
      await transaction(write('a'));
      await transaction(async em => {
        await write('b')(em);
        for (const id of ['a', 'b', 'c']) await besideRollback(em, write(id));
        await write('c')(em);
      });

      expect(await stored()).toEqual(['a', 'b', 'c']);
    });

    test("commits whenever it races with a nested transaction's rollback", async () => {
      for (let round = 0; round < 60; round += 5) {
        const id = `race-${round}`;
        await transaction(async em => {
          const nested = em.transactional(async inner => {
            if (round % 2 === 0) await inner.count(Order);
            throw declined;
          });
          const late = async () => {
            for (let query = 0; query < round % 3; query++) await em.count(Order);
            for (let tick = 0; tick < round; tick++) await nothing();
            await write(id)(em);
          };
          await Promise.all([nested.catch(nothing), late()]);
        });

        expect(await stored()).toContain(id);
      }
    });
  });

  test('em.commit() fails too', async () => {
    const em = host.orm.em.fork();
    await em.begin();
    await besideRollback(em, stage('a'));

    await expect(em.commit()).rejects.toThrow(SavepointConflictError);
    await em.rollback();
  });

  test('a job that the transaction deletes is not missed, and the check sends no statement', async () => {
    const em = host.orm.em.fork();
    await em.begin();
    await besideRollback(em, nothing);
    await stage('a')(em);
    await em.nativeDelete(Job, { id: 'a' });

    expect(await sentDuring(host, () => em.commit())).toEqual([expect.stringContaining('commit')]);
  });

  test('jobs with a dedupe key commit around a rollback, and fail the commit beside one', async () => {
    const sync = defineJob()({ name: 'sync' });
    const write: Work = em => host.jobs.stage(em, sync.create({}, { dedupe: { key: 'key', replace: true } }));

    await transaction(em =>
      write(em)
        .then(() => besideRollback(em, nothing, write))
        .then(() => write(em)),
    );
    await expect(transaction(em => besideRollback(em, write))).rejects.toThrow(SavepointConflictError);
  });

  test('parallel siblings that all succeed commit', async () => {
    await transaction(em => Promise.all(['a', 'b'].map(id => em.transactional(stage(id)))));

    expect(await jobIds(host)).toEqual(['a', 'b']);
  });

  test('a savepoint that fails to open after a failed statement ends with its parent', async () => {
    await transaction(async em => {
      const failing = em.transactional(async inner => {
        await stage('a')(inner);
        await (inner as typeof host.orm.em).execute('select missing').finally(() => inner.transactional(nothing));
      });
      await expect(failing).rejects.toThrow();
      await stage('b')(em);
    });

    expect(await jobIds(host)).toEqual(['b']);
  });

  test('a savepoint without events, as the migrator opens, lets the transaction commit', async () => {
    await transaction(async em => {
      await em.transactional(stage('a'));
      await em.getConnection().transactional(nothing, { ctx: em.getTransactionContext<unknown>() });
    });

    expect(await jobIds(host)).toEqual(['a']);
  });

  if (mikroOrmMajor === 7) {
    test('a savepoint whose start a subscriber has refused lets the transaction commit', async () => {
      await transaction(async em => {
        await stage('a')(em);
        em.getEventManager().registerSubscriber({ afterTransactionStart: () => Promise.reject(declined) });
        await expect(em.transactional(nothing)).rejects.toBe(declined);
      });

      expect(await jobIds(host)).toEqual(['a']);
    });

    test("a savepoint of the application's own needs no release", async () => {
      await transaction(async em => {
        await em.transactional(stage('a'));
        await em.getTransactionContext().savepoint('own').execute();
      });

      expect(await jobIds(host)).toEqual(['a']);
    });
  }

  const schedule = { cron: '0 0 * * *', job: mail.create({}) };
  test.each<[string, Work]>([
    ['cancel', em => host.jobs.in(em).cancel('a')],
    ['signal', em => host.jobs.in(em).signal(mail, 'a', 'go', 1)],
    ['reschedule', em => host.jobs.in(em).reschedule('a', new Date('2100-01-01'))],
    ['runNow', em => host.jobs.in(em).runNow('a')],
    ['repair', em => host.jobs.in(em).repair('a', { priority: 3 })],
    ['retry', em => host.jobs.in(em).retry('cancelled')],
    ['resurrect', em => host.jobs.in(em).resurrect('cancelled')],
    ['recurring.upsert', em => host.jobs.in(em).recurring.upsert('new', schedule)],
    ['recurring.remove', em => host.jobs.in(em).recurring.remove('old')],
  ])('in(em).%s() beside a rollback fails the commit', async (name, work) => {
    await transaction(em => stage('a')(em).then(() => stage('cancelled')(em)));
    await host.jobs.reschedule('a', new Date('2099-01-01'));
    await host.jobs.cancel('cancelled');
    await host.jobs.recurring.upsert('old', schedule);

    await expect(transaction(em => besideRollback(em, work))).rejects.toThrow(`undid the change of \`in(em).${name}()`);
  });

  test('in(em) calls that change nothing commit beside a rollback', async () => {
    const work: Work = em => Promise.all([host.jobs.in(em).get('a'), host.jobs.in(em).cancel('missing')]);
    await transaction(em => stage('a')(em).then(() => besideRollback(em, work)));

    expect(await jobIds(host)).toEqual(['a']);
  });

  test('a unit of work fails', async () => {
    const unit = host.jobs.unitOfWork.execute(unit => besideRollback(unit.em, () => unit.stage(mail.create({}))));

    await expect(unit).rejects.toThrow(SavepointConflictError);
  });

  test('a unit of work fails if a savepoint that it left open undoes its messages', async () => {
    const unit = host.jobs.unitOfWork.execute(async ({ em, outbox }) => {
      onMessageInsert = (await openNested(em)).rollBack;
      for (let index = 0; index < 201; index++) outbox.add(aMessage({ id: `m-${index}` }));
    });

    await expect(unit).rejects.toThrow(SavepointConflictError);
  });

  test('job.transactional() rolls back if a savepoint that it left open undoes its outcome', async () => {
    const handler = host.jobs.handler(flow, job =>
      job.transactional(async em => {
        await em.insert(Order, anOrder('order'));
        beforeCommit = (await openNested(em)).rollBack;
      }),
    );
    const { job } = await host.jobs.submit(flow.create({}));
    await testJobs(host.jobs).drain({ handlers: [handler] });

    expect([await host.jobs.get(job.id), await orderIds(host)]).toMatchObject([{ state: 'failed' }, []]);
  });

  describe.each(['transactional', 'transactionalStep', 'iterate'])('job.%s()', method => {
    test.each([false, true])("fails its attempt (in a test's transaction: %s)", async isInTest => {
      const work = (em: Em) => besideRollback(em, stage('a')).then(() => undefined);
      const handlers = [
        host.jobs.handler(flow, async job => {
          if (method === 'transactional') await job.transactional(work);
          else await (method === 'iterate' ? job.iterate('step', 0, work) : job.transactionalStep('step', work));
        }),
      ];
      const { job } = await host.jobs.submit(flow.create({}));
      const kit = testJobs(host.jobs);
      await (isInTest ? transaction(em => kit.drain({ em, handlers })) : kit.drain({ handlers }));

      expect(await host.jobs.get(job.id)).toMatchObject({ state: 'failed' });
      expect(JSON.stringify(await host.jobs.attempts(job.id))).toContain('SavepointConflictError');
    });
  });
});
