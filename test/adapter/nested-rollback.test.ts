import { beforeEach, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import { defineWorkflow, Jobs } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { aSubmission } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { idsIn, jobIds, orderIds, useHost } from './staging/host.ts';
import { anOrder } from './staging/order.ts';

type Work = (em: EntityManager) => Promise<undefined>;

const shared = defineWorkflow()({ name: 'shared', steps: ['step'], retry: false });
const workflow = defineWorkflow()({ name: 'workflow', steps: ['step'], retry: false });
const message = (id: string) => ({ id, name: 'placed', version: '1', content: '{}' });

forEachDriver(driver => {
  const host = useHost(driver);
  let jobs: Jobs;
  let logged: object[];

  beforeEach(async () => {
    logged = [];
    const keep = (fields: object) => void logged.push(fields);
    jobs = new Jobs({ orm: host.orm, logger: { info: () => {}, warn: keep, error: keep } });
    // Drops the warning about an old MikroORM.
    logged.length = 0;
    for (const table of ['durable_outbox_message', 'durable_job_step', 'durable_job_attempt']) {
      await host.orm.em.fork().execute(`delete from ${table}`);
    }
  });

  async function place(em: EntityManager, id: string): Promise<void> {
    await em.persist(anOrder(id)).flush();
    await jobs.stage(em, aSubmission({ id }));
    await jobs.outbox.add(em, message(id));
  }

  const inJob = (definition: typeof shared | typeof workflow, method: string) => async (work: Work) => {
    const handler = jobs.handler(definition as typeof shared, async job => {
      if (method === 'transactional') await job.transactional(work);
      if (method === 'transactionalStep') await job.transactionalStep('step', work);
      if (method === 'iterate') await job.iterate('step', 0, work);
      if (method === 'step') await job.step('step', () => job.em.transactional(work));
    });
    await jobs.submit(definition.create({}, { id: 'running' }));
    await testJobs(jobs).drain({ handlers: [handler] });

    expect(await jobs.get('running')).toMatchObject({ state: 'succeeded' });
  };

  test.each<[string, (work: Work) => Promise<unknown>]>([
    ['em.transactional()', work => host.orm.em.fork().transactional(work)],
    ['a savepoint', work => host.orm.em.fork().transactional(em => em.transactional(work))],
    ['execute()', work => jobs.unitOfWork.execute(({ em }) => work(em))],
    ['consume()', work => jobs.unitOfWork.consume(message('in'), 'billing', ({ em }) => work(em))],
    ['job.transactional()', inJob(shared, 'transactional')],
    ["a job's step", inJob(shared, 'step')],
    ["a job's transactional step", inJob(shared, 'transactionalStep')],
    ["a job's page", inJob(shared, 'iterate')],
    ["a workflow's step", inJob(workflow, 'step')],
    ["a workflow's transactional step", inJob(workflow, 'transactionalStep')],
    ["a workflow's page", inJob(workflow, 'iterate')],
  ])('in %s, a nested em.rollback() drops only the rows, jobs and messages of its savepoint', async (_, within) => {
    await within(async em => {
      await place(em, 'before');
      await em.transactional(async inner => {
        await place(inner, 'trial');
        await inner.rollback();
      });
      await place(em, 'later');
    });

    expect(await orderIds(host)).toEqual(['before', 'later']);
    expect((await jobIds(host)).filter(id => id !== 'running')).toEqual(['before', 'later']);
    expect(await idsIn(host.orm, 'durable_outbox_message')).toEqual(['before', 'later']);
    expect(logged).toEqual([]);
  });
});
