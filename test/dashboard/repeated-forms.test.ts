import { beforeEach, expect, test } from '@jest/globals';
import type { MikroOrmJobStore } from '../../src/adapter/store/job-store.ts';
import { defineJob, PermanentError } from '../../src/index.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { aShopJob, blockKey, bookEntry, useLimits } from './support/limited-jobs.ts';
import { everything, textOf, Visitor, type Answer } from './support/visitor.ts';

const logger = { info: () => {}, warn: () => {}, error: () => {} };
const job = { page: 'job', scope: '', id: 'a' };
const queues = { page: 'queues' };
const runNightly = { action: 'run-recurring', scope: '', id: 'nightly', request: 'r' };
const nightly = { cron: '0 3 * * *', timeZone: 'UTC', job: aSubmission() };

/** The hidden fields of the page's form for an action. */
function formOf({ text }: Answer, action: string): Record<string, string> {
  const form = text.split('<form').find(each => each.includes(`name="action" value="${action}"`))!;
  const fields = form.split('</form>')[0]!.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g);

  return Object.fromEntries([...fields].map(([, name, value]) => [name!, textOf(value!)]));
}

forEachDriver(driver => {
  const on = useJobs(driver);
  useLimits(on);
  // A visitor creates a dashboard for each request, so requests share only the database.
  const visitor = new Visitor(on, { logger });
  const execute = (statement: string) => on.orm.em.fork().execute(statement);
  const stateOfJob = async () => (await on.jobs.get('a'))?.state;

  async function failAgain(): Promise<void> {
    const attempt = (await on.store.tryStart({ scope: '', id: 'a' }, 'executor-1'))!;
    on.clock.advance(1);
    await on.store.settle([
      { ...attempt, progress: null, outcome: 'failed', failureReason: 'attempts_exhausted', error: 'again' },
    ]);
  }

  async function withoutTable<T>(table: string, work: () => Promise<T>): Promise<T> {
    await execute(`alter table ${table} rename to absent`);
    return work().finally(() => execute(`alter table absent rename to ${table}`));
  }

  beforeEach(() => execute('delete from durable_idempotency_claim'));

  test('concurrent submissions of a form enqueue one job, and all show it', async () => {
    await on.jobs.recurring.upsert('nightly', nightly);

    const answers = await Promise.all([1, 2, 3].map(() => visitor.post({ page: 'recurring' }, runNightly)));

    const { jobs } = await on.jobs.admin.list();
    expect(jobs).toHaveLength(1);
    for (const answer of answers) {
      expect(await visitor.resultOf(answer)).toEqual({
        to: `?page=job&scope=&id=${jobs[0]!.id}`,
        notice: 'Recurring job nightly: The recurring job enqueued this job.',
      });
    }
  });

  test('a form that Back has rendered with a new revision and CSRF token is a repeat, and says so', async () => {
    await failJob(on, aSubmission({ id: 'a' }));
    const open = async (token: string) =>
      formOf(await visitor.get(job, { ...everything, formFields: { token } }), 'retry');
    const send = (form: Record<string, string>) =>
      visitor.post(job, form, { ...everything, formFields: { token: '' } });
    const first = await open('1');
    const answer = await send(first);
    await failAgain();
    on.clock.advance(120_000);

    const repeat = await send({ ...(await open('2')), request: first.request! });

    expect(await stateOfJob()).toBe('failed');
    expect(await visitor.noticeOf(answer)).toBe('Job a: The job was requeued.');
    expect(await visitor.noticeOf(repeat)).toMatch(/already submitted 2 min ago .*Job a: The job was requeued/);
    expect(await visitor.noticeOf(await send(await open('3')))).toBe('Job a: The job was requeued.');
  });

  test('the forms of one page are applied independently', async () => {
    for (const queue of ['one', 'two']) {
      const answer = await visitor.post(queues, { action: 'pause-queue', queue, request: 'r' });
      expect(await visitor.noticeOf(answer)).toContain(`Queue ${queue}: The queue is paused`);
    }
  });

  test('a preview keeps its page’s id, and its repeated confirmation reports the first count', async () => {
    await failJob(on, aSubmission({ id: 'a' }));
    const selection = { action: 'bulk-purge', job: JSON.stringify(['', 'a']), request: 'r' };
    const confirm = async (preview: Answer) => {
      return visitor.noticeOf(await visitor.post({ page: 'jobs' }, { ...formOf(preview, 'bulk-purge'), typed: '1' }));
    };
    const first = await visitor.post({ page: 'jobs' }, selection);
    on.clock.advance(1);
    const second = await visitor.post({ page: 'jobs' }, selection);

    expect([await confirm(first), await confirm(second)]).toEqual(['1 job was deleted.', '1 job was deleted.']);
  });

  test('a rejected form is rejected again, and a form without a request id asks for a reload', async () => {
    await on.jobs.submit(aSubmission({ id: 'a' }));
    const twice = async (...args: Parameters<Visitor['post']>) => {
      return [(await visitor.post(...args)).status, (await visitor.post(...args)).status];
    };

    expect(await twice(queues, { action: 'limit-queue', queue: 'q', cap: 'x', request: 'r' })).toEqual([400, 400]);
    expect(await twice(job, { action: 'repair', priority: 'x', request: 'r' })).toEqual([422, 422]);
    const { status, text } = await visitor.post(job, { action: 'cancel', request: [] });
    expect([status, textOf(text)]).toEqual([400, expect.stringMatching(/Nothing was changed.*reload/)]);
    expect(await stateOfJob()).toBe('queued');
  });

  test('only its own actor sees a result, until the record is pruned after a day', async () => {
    const answer = await visitor.post(queues, { action: 'resume-queue', queue: 'Call 555-0100' });

    expect(await visitor.noticeOf(answer, { ...everything, actor: 'ben' })).toBe('');
    expect(await visitor.noticeOf(answer)).toContain('555-0100');
    on.clock.advance(24 * 3600_000);
    expect(await (on.store as MikroOrmJobStore).idempotency.pruneKeys(10)).toBe(1);
  });

  test.each(['retry', 'mark-succeeded', 'cancel', 'purge'])('%s refuses a job that has failed again', async action => {
    await failJob(on, aSubmission({ id: 'a' }));
    const form = formOf(await visitor.get(job), action);
    await on.jobs.resurrect('a');
    await failAgain();

    expect(await visitor.noticeOf(await visitor.post(job, form))).toContain('Job a: The job has changed');
    expect(await stateOfJob()).toBe('failed');
    await visitor.post(job, formOf(await visitor.get(job), action));
    expect(await stateOfJob()).not.toBe('failed');
  });

  test.each(['retry', 'mark-succeeded', 'cancel', 'purge'])(
    '%s refuses a job that fails again after the check',
    async action => {
      await failJob(on, aSubmission({ id: 'a' }));
      const form = formOf(await visitor.get(job), action);
      let isFirstRead = true;
      const scope = (name: string) => {
        const scoped = on.jobs.scope(name);
        const get = async (...args: Parameters<typeof scoped.get>) => {
          const read = await scoped.get(...args);
          if (isFirstRead) await on.jobs.resurrect('a').then(failAgain);
          isFirstRead = false;
          return read;
        };
        return { ...scoped, get };
      };
      const jobs = Object.create(on.jobs, { scope: { value: scope } }) as typeof on.jobs;

      await new Visitor({ jobs, clock: on.clock }).post(job, form);

      expect([isFirstRead, await stateOfJob()]).toEqual([false, 'failed']);
    },
  );

  test('the overview’s Skip refuses a job that has been retried since', async () => {
    await blockKey(on, aShopJob(bookEntry, 'ledger', { id: 'a' }), aShopJob(bookEntry, 'ledger'));
    const overview = await visitor.get({ page: 'overview' });

    expect(await visitor.noticeOf(await visitor.post(job, formOf(overview, 'retry')))).toContain('was requeued');
    expect(await visitor.noticeOf(await visitor.post(job, formOf(overview, 'cancel')))).toContain('has changed');
  });

  /** Opens a page, and returns a function that submits its form for an action, and returns the notice. */
  async function open(query: Record<string, string>, action: string, by = visitor) {
    const access = { ...everything, mayRunAgain: true };
    const form = formOf(await by.get(query, access), action);

    return async (typed: Record<string, string> = {}) =>
      by.noticeOf(await by.post(query, { ...form, ...typed }, access));
  }

  const jobCount = async () => (await on.jobs.admin.list()).jobs.length;

  test('operators who run a job again from one state get one copy, together or in turn', async () => {
    await failJob(on, aSubmission({ id: 'a' }));
    await on.jobs.markSucceeded('a');
    const [first, second, late] = [
      await open(job, 'run-again'),
      await open(job, 'run-again'),
      await open(job, 'run-again'),
    ];

    await Promise.all([first(), second()]);

    expect(await late()).toContain('the job was run again after you opened it');
    expect(await jobCount()).toBe(2);
    expect(await (await open(job, 'run-again'))()).toContain('This copy of the job was enqueued');
  });

  test('“Make a copy anyway” refuses a failed job that has since succeeded', async () => {
    await failJob(on, aSubmission({ id: 'a' }));
    const copy = await open(job, 'run-again');
    await on.jobs.markSucceeded('a');

    expect(await copy({ force: 'yes' })).toContain('The job has changed');
    expect(await jobCount()).toBe(1);
  });

  test('“Run now” refuses a schedule that has enqueued a job since, and names its scope', async () => {
    await on.jobs.scope('acme').recurring.upsert('nightly', { ...nightly, job: aSubmission({ scope: 'acme' }) });
    const runNow = () => open({ page: 'recurring' }, 'run-recurring');
    const [first, second] = [await runNow(), await runNow()];

    expect(await first()).toBe('Recurring job nightly in scope acme: The recurring job enqueued this job.');
    expect(await second()).toContain('no other was enqueued');
    expect(await jobCount()).toBe(1);
    expect(await (await runNow())()).toContain('enqueued this job');
  });

  test('a queue’s limit that another operator has just changed is kept', async () => {
    await execute('delete from durable_job_queue');
    await on.jobs.submit(aSubmission());
    const save = await open(queues, 'limit-queue');
    await on.jobs.queues.limit('default', 1);

    expect(await save({ cap: '50' })).toContain('Yours was not saved');
    expect(await on.jobs.queues.list()).toMatchObject([{ maxRunning: 1 }]);
    expect(await (await open(queues, 'limit-queue'))({ cap: '50' })).toContain('was updated');
  });

  test.each(['limit-key', 'clear-key'])('%s keeps an override that another operator has just changed', async action => {
    await on.jobs.limits.set('bank', { concurrency: 5 });
    const save = await open({ page: 'limits' }, action);
    await on.jobs.limits.set('bank', { concurrency: 5, rate: { max: 1, per: '1s' } });

    expect(await save({ concurrency: '9' })).toContain('Its limits have changed');
    expect(await on.jobs.limits.list({ keys: ['bank'] })).toMatchObject([{ override: { rate: { max: 1 } } }]);
    expect(await (await open({ page: 'limits' }, action))({ concurrency: '9' })).toMatch(/were updated|was removed/);
  });

  test.each(['resend-message', 'discard-message'])('%s refuses a message that was refused again', async action => {
    const stopped = { page: 'messages', view: 'stopped' };
    const refuse = () => execute(`update durable_outbox_message set state = 'review', stop_code = 'refused', send_count = send_count + 1`); // prettier-ignore
    await execute('delete from durable_outbox_message');
    await on.orm.em
      .fork()
      .transactional(em => on.jobs.outbox.add(em, { id: 'm', name: 'paid', version: '1', content: '{}' }));
    await refuse();
    const send = await open(stopped, action);
    await refuse();

    expect(await send()).toContain('The message has changed');
    expect((await on.jobs.outbox.list()).messages).toMatchObject([{ stopCode: 'refused' }]);
    expect(await (await open(stopped, action))()).toMatch(/will be resent|was discarded/);
  });

  test.each(['replay-message', 'discard-dead-letter'])('%s refuses a message that has failed again', async action => {
    const received = { page: 'messages', view: 'received' };
    const fail = () => {
      on.clock.advance(1000);
      const reject = () => Promise.reject(new PermanentError('no'));
      return on.jobs.unitOfWork
        .consume({ id: 'in', name: 'paid', version: '1', content: '{}' }, 'billing', reject)
        .catch(() => {});
    };
    await execute('delete from durable_inbox_message');
    await fail();
    const send = await open(received, action);
    await on.jobs.inbox.replay('in', 'billing');
    await fail();

    expect(await send()).toContain('The message has changed');
    expect((await on.jobs.inbox.list()).messages).toHaveLength(1);
    expect(await (await open(received, action))()).toMatch(/next delivery|was discarded/);
  });

  test('an edit after Back doesn’t run the job again, and says that its text wasn’t saved', async () => {
    const charge = defineJob<{ n: number }>()({ name: 'charge' });
    const editor = new Visitor(on, { definitions: [charge] });
    const save = async (payload: string) =>
      (await open({ ...job, page: 'edit' }, 'repair', editor))({ payload, request: 'r' });
    await failJob(on, charge.create({ n: 1 }, { id: 'a' }));
    expect([await save('{"n":2}'), await save('{"n":2}')]).toEqual(
      Array(2).fill('Job a: Changes saved. The job was requeued.'),
    );
    await failAgain();

    expect(await save('{ "n": 2 }')).toContain('What you just submitted was not saved');
    expect(await save('{"n":3}')).toContain('What you just submitted was not saved');
    expect(await stateOfJob()).toBe('failed');
  });

  test.each([
    ['job', 'retry', {}, 'The job was requeued, with 2 dependent jobs.'],
    ['job', 'retry', { children: 'no' }, 'The job was requeued.'],
    ['edit', 'repair', {}, 'The job was requeued, with 2 dependent jobs.'],
  ])('the page %s counts the dependent jobs that %s requeues with %j', async (page, action, typed, notice) => {
    await failJob(on, aSubmission({ id: 'a' }));
    await on.jobs.submit(['b', 'c'].map(id => aSubmission({ id, after: [{ scope: '', id: 'a' }] })));

    expect(await (await open({ ...job, page }, action))(typed)).toContain(notice);
  });

  test('“Cancel workflow” refuses a workflow that was retried, and says when nothing was left', async () => {
    const cancel = async (fields = {}) =>
      visitor.noticeOf(await visitor.post(job, { action: 'cancel-workflow', ...fields }));
    await failJob(on, aSubmission({ id: 'a' }));
    const seen = String((await on.jobs.get('a'))!.finishedAt!.getTime());
    await on.jobs.resurrect('a');

    expect(await cancel({ seen })).toContain('The job has changed');
    expect(await cancel()).toContain('It had no descendants left to cancel');
    expect(await cancel()).toContain('Nothing was changed');
  });

  test('a form whose claim fails says that it wasn’t applied, and can be submitted again', async () => {
    await on.jobs.submit(aSubmission({ id: 'a' }));
    const cancel = () => visitor.post(job, { action: 'cancel', request: 'r' });

    const { status, text } = await withoutTable('durable_idempotency_claim', cancel);

    expect([status, await stateOfJob()]).toEqual([500, 'queued']);
    expect(textOf(text)).toContain('The action was not applied');
    expect(text).toContain('data-refresh="0"');
    expect(text).not.toMatch(/retries automatically|data-failed/);
    expect(await visitor.noticeOf(await cancel())).toContain('The job was cancelled');
  });

  test('an action that throws may have been applied, and doesn’t run again', async () => {
    await on.jobs.submit(aSubmission({ id: 'a' }));
    const cancel = () => visitor.post(job, { action: 'cancel', request: 'r' });

    const answers = [await withoutTable('durable_job_audit', cancel), await cancel()];

    expect(answers.map(({ status }) => status)).toEqual([500, 409]);
    answers.forEach(({ text }) => expect(textOf(text)).toMatch(/may have been applied.*Check the current state/));
    expect(await stateOfJob()).toBe('queued');
  });

  test('the claim of a process that has died doesn’t run again', async () => {
    await on.jobs.recurring.upsert('nightly', nightly);
    await visitor.post({ page: 'recurring' }, runNightly);
    await execute(`update durable_idempotency_claim set value = '{"at":${on.clock.now()}}'`);
    on.clock.advance(21_000);

    const { text } = await visitor.post({ page: 'recurring' }, runNightly);

    expect(textOf(text)).toContain('may have been applied');
    expect((await on.jobs.admin.list()).jobs).toHaveLength(1);
  });

  test('the error page of a GET marks itself for the script to replace', async () => {
    const { text } = await withoutTable('durable_job_audit', () => visitor.get({ page: 'audit' }));

    expect(text).toMatch(/data-refresh="5"\s+data-failed/);
    expect(textOf(text)).toContain('This page retries automatically.');
  });
});
