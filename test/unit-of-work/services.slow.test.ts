// Runs ordinary service methods in a request, a unit of work, a job and a step. `docs/reference/messaging.md` lists the
// differences that this file asserts.
import { beforeAll, expect, test } from '@jest/globals';
import { LockMode, raw, RequestContext } from '@mikro-orm/core';
import type { ExecutorOptions, Jobs, Submission } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { forEachDriver, mikroOrmMajor } from '../support/orm.ts';
import { fail, ignorePlanned, plainJob, useApplication, workflow } from './application.ts';
import { aMessage, Payment, sendReceipt, type Em } from './world.ts';

type Action = () => unknown;
type Work = () => Promise<undefined>;
/** A result is whether the call succeeded, the payments, and a `+` for each job or message. */
type Service = [
  name: string,
  actions: Action[],
  inRequest: string,
  differences?: { unit?: string; unitWithContext?: string; job?: string; step?: string },
];

const events = [
  'beforeUpdate',
  'afterUpdate',
  'beforeFlush',
  'afterFlush',
  'beforeTransactionCommit',
  'afterTransactionCommit',
] as const;

forEachDriver(driver => {
  const hooks = new Map<string, Action>();
  const runHook = (event: string) => () => {
    const action = hooks.get(event);
    hooks.delete(event);
    return action?.();
  };
  const app = useApplication(driver, {
    subscribers: [Object.fromEntries(events.map(event => [event, runHook(event)]))],
  });
  let jobs: Jobs<Em>;
  let instances: Record<'plain' | 'withContext', Jobs<Em>>;

  beforeAll(() => {
    instances = { plain: app.jobs(), withContext: app.jobs({ unitOfWork: { requestContext: (_, next) => next() } }) };
  });

  const find = (options = {}) => app.em.findOneOrFail(Payment, 'x', options);
  const pay = async () => void (await find()).amount++;
  const flush = () => app.em.flush();
  const clear = () => app.em.clear();
  const payAndFlush = () => pay().then(flush);
  const create = (id: string) => () => void app.em.persist(new Payment(id));
  const hook = (event: (typeof events)[number], action: Action) => () => hooks.set(event, action);
  const caught = (call: () => Promise<unknown>) => () => call().catch(() => {});
  const transactional = (propagation?: string) => () =>
    app.decorated('Transactional', pay, propagation ? { propagation } : {});
  const requestEm = () => RequestContext.getEntityManager()!;
  const publish = () => jobs.outbox.add(requestEm(), aMessage());
  const aJob = () => sendReceipt.create({ payment: 'x' });

  const paid = 'done x1 y0';
  const failed = 'failed x0 y0';
  const audited = 'done x1 y0 z1';
  const refused = { unit: failed, job: failed, step: failed };
  /** PostgreSQL rolls back after a failed statement, which MikroORM 6 doesn't report. */
  const afterSqlError = driver !== 'postgresql' ? paid : mikroOrmMajor === 6 ? 'done x0 y0' : failed;
  const aborted = driver === 'postgresql' ? refused : {};

  const services: Service[] = [
    ['changes an entity', [pay], paid],
    [
      'removes and upserts',
      [async () => void app.em.remove(await find()), () => app.em.upsert(Payment, { id: 'y', amount: 3 })],
      'done y3',
    ],
    ['flushes and clears', [pay, flush, clear, pay], 'done x2 y0'],
    ['uses the query builder and throws', [() => app.em.qb(Payment).update({ amount: 5 }).execute(), fail], failed],
    ['assigns a raw value', [async () => void ((await find()).amount = raw('amount + 1'))], paid],
    ['sets a filter', [() => app.select('x'), app.chargeFee], paid],
    [
      'is `@Transactional()`',
      [transactional(), ...['required', 'nested', 'mandatory', 'supports'].map(transactional)],
      'done x5 y0',
    ],
    ['forbids a transaction', [transactional('never')], failed],
    [
      'has `@EnsureRequestContext()` and throws',
      [() => app.decorated('EnsureRequestContext', payAndFlush), fail],
      failed,
    ],
    [
      'catches the error of a savepoint',
      [payAndFlush, () => app.em.transactional(() => app.chargeFee().then(fail)).catch(ignorePlanned)],
      paid,
    ],
    [
      'does a dry run',
      [payAndFlush, () => app.em.transactional(em => app.chargeFee().then(() => em.rollback()))],
      paid,
    ],
    ['catches the error of `jobs.stage()`', [pay, caught(() => jobs.stage(app.em, null as never))], paid],
    ['calls `stageAndFlush()`', [pay, () => jobs.stageAndFlush(app.em, aJob())], `${paid}+`],
    ["uses the request's EntityManager in a savepoint", [pay, () => app.em.transactional(publish)], `${paid}+`],
    [
      "uses the request's EntityManager in the final flush",
      [pay, hook('beforeFlush', () => void requestEm().persist(new Payment('z')))],
      audited,
      { unit: failed, unitWithContext: audited },
    ],
    [
      'adds a message before the commit',
      [pay, hook('beforeTransactionCommit', () => jobs.outbox.add(app.em, aMessage()))],
      `${paid}+`,
    ],
    ['throws before the commit', [pay, hook('beforeTransactionCommit', fail)], failed],

    ['throws after the commit', [pay, hook('afterTransactionCommit', fail)], 'failed x1 y0', { unit: paid, job: paid }],
    [
      'creates an entity in `afterUpdate`',
      [pay, hook('afterUpdate', create('z'))],
      paid,
      { job: audited, step: audited },
    ],
    [
      'creates an entity in `afterFlush`',
      [pay, hook('afterFlush', create('z'))],
      paid,
      { job: audited, step: audited },
    ],
    ['calls `execute()`', [() => jobs.unitOfWork.execute(pay)], failed, { unit: paid }],
    [
      "catches a hook's error in a flush",
      [payAndFlush, hook('beforeUpdate', fail), caught(payAndFlush), clear],
      paid,
      { unit: failed },
    ],
    [
      'catches an SQL error in a flush',
      [payAndFlush, create('y'), caught(flush), clear],
      afterSqlError,
      { ...aborted, unit: failed },
    ],
    [
      'catches another SQL error',
      [payAndFlush, caught(() => app.em.insert(Payment, { id: 'y', amount: 1 }))],
      afterSqlError,
      aborted,
    ],
  ];
  // These need row locks or a second connection.
  if (driver !== 'sqlite') {
    services.push(
      ['locks a row', [() => find({ lockMode: LockMode.PESSIMISTIC_WRITE }), pay], paid],
      ['requires a new transaction and throws', [transactional('requires_new'), fail], 'failed x1 y0'],
      [
        'has `@CreateRequestContext()` and throws',
        [() => app.decorated('CreateRequestContext', payAndFlush), fail],
        'failed x1 y0',
        { unit: 'failed x0 y0', job: 'failed x0 y0', step: 'failed x0 y0' },
      ],
      ['calls `begin()` and `commit()`', [() => app.em.begin(), pay, () => app.em.commit()], paid, refused],
    );
  }

  const asJob = async (submission: Submission, handler: ExecutorOptions<Em>['handlers'][number]) => {
    const { job } = await jobs.submit(submission);
    await testJobs(jobs).drain({ handlers: [handler, jobs.handler(sendReceipt, async () => {})] });
    return (await jobs.get(job.id))!.state === 'succeeded';
  };
  const asUnit = async (work: Work) =>
    (await jobs.unitOfWork.consume(aMessage(), 'billing', work)).outcome === 'processed';
  const places: Record<string, (work: Work) => Promise<boolean>> = {
    request: work =>
      RequestContext.create(app.em, () => app.em.transactional(work)).then(
        () => true,
        () => false,
      ),
    unit: asUnit,
    unitWithContext: asUnit,
    job: work =>
      asJob(
        plainJob.create({}),
        jobs.handler(plainJob, job => job.transactional(work)),
      ),
    step: work =>
      asJob(
        workflow.create({}),
        jobs.handler(workflow, job => job.transactionalStep('step', work)),
      ),
  };

  for (const [name, actions, request, differences] of services) {
    test(`a service that ${name} ${differences ? 'differs only as documented' : 'works as in a request'}`, async () => {
      const results: Record<string, string> = {};
      for (const [place, run] of Object.entries(places)) {
        jobs = place === 'unitWithContext' ? instances.withContext : instances.plain;
        const hasSucceeded = await run(async () => {
          for (const action of actions) await action();
        });
        hooks.clear();
        const added = await app.sql(
          "select 1 from durable_outbox_message union all select 1 from durable_job where name = 'receipt.send'",
        );
        results[place] = `${hasSucceeded ? 'done' : 'failed'} ${await app.amounts()}${'+'.repeat(added.length)}`;
        await app.reset();
      }

      const { unit = request, unitWithContext = unit, job = request, step = request } = differences ?? {};
      expect(results).toEqual({ request, unit, unitWithContext, job, step });
    });
  }

  test("a subscriber's error after the commit is logged, and the staged jobs are still announced", async () => {
    const own = app.jobs();
    const emitted: string[] = [];
    own.events.subscribe(({ event }) => void emitted.push(event));
    await own.unitOfWork.consume(aMessage(), 'billing', async unit => {
      await unit.stage(aJob());
      hooks.set('afterTransactionCommit', fail);
    });

    expect(app.logged).toMatchObject([{ event: 'late_error', messageId: 'm-1', error: { message: 'planned' } }]);
    expect(emitted).toEqual(['job_staged']);
  });

  if (driver === 'postgresql') {
    test('a message fails if the database refuses its COMMIT', async () => {
      const consumed = await app.jobs().unitOfWork.consume(aMessage(), 'billing', async ({ em }) => {
        await em.execute('create table deferred (id int unique deferrable initially deferred)');
        await em.execute('insert into deferred values (1), (1)');
      });

      expect(consumed).toMatchObject({ outcome: 'failed', error: { code: '23505' } });
    });
  }
});
