import { beforeEach, expect, test } from '@jest/globals';
import { anExecutor, aSubmission, buildReport, sendMail, useJobs, type SubmissionGiven } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { aRunningJob, ended, rescheduled, start } from '../adapter/store/given.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  const why = (id = 'asked') => on.jobs.scope('acme').whyWaiting(id);
  const submit = async (given: SubmissionGiven = {}) => {
    await on.jobs.submit(aSubmission({ scope: 'acme', id: 'asked', ...given }));
    on.clock.advance(1000);
  };
  beforeEach(async () => {
    const em = on.orm.em.fork();
    await em.execute('delete from durable_job_queue');
    await em.execute(`update durable_executor set state = 'stopped' where id <> 'executor-1'`);
    await em.execute(`update durable_executor set metadata = '${served()}' where id = 'executor-1'`);
  });

  test('a missing job, a running job and a job about to start have different reasons', async () => {
    expect(await why('nobody')).toEqual({ reason: 'not_found', text: expect.stringContaining('"nobody"') });

    await submit();
    expect(await why()).toEqual({ reason: 'about_to_start', text: expect.stringContaining('Nothing is blocking it') });

    await start(on, { scope: 'acme', id: 'asked' });
    expect(await why()).toEqual({
      reason: 'not_waiting',
      state: 'running',
      text: 'It is running, in attempt 1 of 10.',
    });
  });

  test('a scheduled job is due later, and one that has failed waits for its retry', async () => {
    const dueAt = new Date(on.clock.now() / 1000 + 60_000);
    await submit({ notBefore: dueAt });
    expect(await why()).toMatchObject({ reason: 'due_later', dueAt });

    await submit({ id: 'again' });
    const attempt = await start(on, { scope: 'acme', id: 'again' });
    await on.store.settle([rescheduled(attempt, { nextRunAt: dueAt.getTime() * 1000 })]);
    expect(await why('again')).toMatchObject({ reason: 'waits_for_retry', dueAt, failureReason: 'handler_error' });
  });

  test('a paused queue names who changed it', async () => {
    await submit({ queue: 'mails' });
    const changedAt = new Date(on.clock.now() / 1000);
    await on.jobs.queues.pause('mails', { actor: 'ben' });

    expect(await why()).toMatchObject({ reason: 'queue_paused', queue: 'mails', changedBy: 'ben', changedAt });
  });

  test('a full queue reports its concurrency limit and running count', async () => {
    await aRunningJob(on, { queue: 'mails' });
    await aRunningJob(on, { queue: 'mails' });
    await aRunningJob(on, { queue: 'others' });
    await submit({ queue: 'mails' });

    await on.jobs.queues.limit('mails', 3);
    expect(await why()).toMatchObject({ reason: 'executors_busy' });
    await on.jobs.queues.limit('mails', 2);
    expect(await why()).toMatchObject({ reason: 'cap_reached', queue: 'mails', maxRunning: 2, running: 2 });
  });

  test('an unserved job reports what is missing', async () => {
    await submit({ definition: buildReport });
    expect(await why()).toMatchObject({ reason: 'not_served', missing: 'definition', lapsed: [] });

    const metadata = { definitions: [{ name: 'report.build', version: '2' }], queues: null, concurrency: 1 };
    await on.store.register(anExecutor({ id: 'dead', name: 'reporter', leaseUntil: on.clock.now(), metadata }));
    expect(await why()).toMatchObject({
      missing: 'definition',
      lapsed: [{ id: 'dead', name: 'reporter', host: 'alpha' }],
    });
  });

  test('only the due jobs ahead of a job are counted', async () => {
    await on.jobs.submit([
      aSubmission({ queue: 'a' }),
      aSubmission({ priority: 1 }),
      aSubmission({ priority: -1 }),
      aSubmission({ priority: 1, notBefore: new Date(on.clock.now() / 1000 + 60_000) }),
      aSubmission({ priority: 1, queue: 'paused' }),
      aSubmission({ priority: 1, definition: buildReport }),
    ]);
    await on.jobs.queues.pause('paused');
    await submit();

    expect(await why()).toMatchObject({ reason: 'others_first', count: 2, isMore: false });
  });

  test('the next job waits for an executor that is busy', async () => {
    await aRunningJob(on);
    await aRunningJob(on);
    await submit();

    expect(await why()).toMatchObject({ reason: 'executors_busy', executors: 1, running: 2 });
  });

  test('a job with parents names the ones that it waits for', async () => {
    const parent = await aRunningJob(on, { scope: 'acme', id: 'parent' });
    await submit({ after: [parent] });
    expect(await why()).toMatchObject({ reason: 'parents', parents: [{ id: 'parent', state: 'running' }] });

    await on.store.settle([ended(parent, 'interrupted')]);
    expect(await why()).toMatchObject({ parents: [{ id: 'parent', state: 'interrupted' }] });
  });

  test('an invalid id is rejected before any SQL', async () => {
    await expect(why('')).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'id' });
  });

  /** Two `mail.send` at once, of every queue. */
  function served(): string {
    const { name, version } = sendMail;
    return JSON.stringify({ definitions: [{ name, version }], queues: null, concurrency: 2 });
  }
});
