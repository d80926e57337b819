import { beforeEach, expect, test } from '@jest/globals';
import { declaredMetadata } from '../../src/core/recurring/recurring-options.ts';
import { anExecutor, aSubmission, useJobs } from '../support/builders.ts';
import { textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);
const ofNightly = { scope: 'acme', id: 'nightly' };

beforeEach(async () => {
  await on.jobs.scope('acme').recurring.upsert('nightly', {
    cron: '0 3 * * *',
    timeZone: 'Europe/Berlin',
    job: aSubmission({ scope: 'acme' }),
  });
});

async function textOfPage(): Promise<string> {
  return textOf((await visitor.get({ page: 'recurring' })).text);
}

test("the next five occurrences are shown in the schedule's time zone and as timestamps", async () => {
  const text = await textOfPage();

  expect(text).toContain('in 2 h · Tue 1 Jan 03:00');
  expect(text.match(/0[1-9] 02:00:00/g)).toHaveLength(5);
  expect(text).toContain('no runs yet');
});

test('a manual run redirects to its job, which then is the last result', async () => {
  const { headers } = await visitor.post({ page: 'recurring' }, { action: 'run-recurring', ...ofNightly });
  const [job] = (await on.jobs.admin.list()).jobs;

  expect(await visitor.resultOf({ headers })).toEqual({
    to: `?page=job&scope=acme&id=${job!.id}`,
    notice: expect.stringContaining('enqueued this job'),
  });
  expect(await textOfPage()).toContain('queued');
});

test('a recurring job is paused and resumed', async () => {
  await visitor.post({ page: 'recurring' }, { action: 'pause-recurring', ...ofNightly });
  expect(await textOfPage()).toMatch(/paused .*Resume/);

  await visitor.post({ page: 'recurring' }, { action: 'resume-recurring', ...ofNightly });
  expect(await textOfPage()).toContain('in 2 h');
});

test('a recurring job that was removed meanwhile is reported as gone', async () => {
  const { headers } = await visitor.post({}, { action: 'run-recurring', scope: 'acme', id: 'other' });

  expect(await visitor.resultOf({ headers })).toEqual({
    to: '?page=recurring',
    notice: expect.stringContaining('no longer exists'),
  });
});

test('users limited to some scopes see only their recurring jobs', async () => {
  const textFor = async (scope: string) =>
    textOf((await visitor.get({ page: 'recurring' }, { actor: 'eve', may: 'read', scopes: [scope] })).text);

  expect(await textFor('acme')).toContain('nightly');
  expect(await textFor('globex')).toContain('No recurring jobs');
});

test('an interval is shown with units', async () => {
  await on.jobs.scope('acme').recurring.upsert('nightly', { every: '90m', job: aSubmission({ scope: 'acme' }) });

  expect(await textOfPage()).toMatch(/every 1 h 30 min UTC .*Tue 1 Jan 01:30/);
});

test('a declared schedule is inactive unless an executor declares it', async () => {
  await on.jobs.recurring.upsert('declared:a', { cron: '@daily', job: aSubmission({ metadata: declaredMetadata }) });
  expect(await textOfPage()).toContain('No running executor declares it.');

  await on.store.register(anExecutor({ id: 'declarer', metadata: { schedules: ['declared:a'] } }));
  expect(await textOfPage()).not.toContain('No running executor declares it.');
  await on.jobs.recurring.remove('declared:a');
});
