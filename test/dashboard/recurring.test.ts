import { beforeEach, expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../support/builders.ts';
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

test('the next five dates stand in the zone of the schedule, and as instants', async () => {
  const text = await textOfPage();

  expect(text).toContain('in 2 h · Tue 1 Jan 03:00');
  expect(text.match(/0[1-9] 02:00:00/g)).toHaveLength(5);
  expect(text).toContain('no runs yet');
});

test('a run at once leads to its job, which is the last result from then on', async () => {
  const { headers } = await visitor.post({ page: 'recurring' }, { action: 'run-recurring', ...ofNightly });
  const [job] = (await on.jobs.admin.list()).jobs;

  expect(headers.get('location')).toBe(`?page=job&scope=acme&id=${job!.id}&told=run-recurring.done`);
  expect(await textOfPage()).toContain('queued');
});

test('a recurring job is paused and goes on', async () => {
  await visitor.post({ page: 'recurring' }, { action: 'pause-recurring', ...ofNightly });
  expect(await textOfPage()).toMatch(/paused .*Resume/);

  await visitor.post({ page: 'recurring' }, { action: 'resume-recurring', ...ofNightly });
  expect(await textOfPage()).toContain('in 2 h');
});

test('one that was removed meanwhile is said to be gone', async () => {
  const { headers } = await visitor.post({}, { action: 'run-recurring', scope: 'acme', id: 'other' });

  expect(headers.get('location')).toBe('?page=recurring&told=run-recurring.gone');
});

test('people who see some scopes only see their recurring jobs', async () => {
  const textFor = async (scope: string) =>
    textOf((await visitor.get({ page: 'recurring' }, { actor: 'eve', may: 'read', scopes: [scope] })).text);

  expect(await textFor('acme')).toContain('nightly');
  expect(await textFor('globex')).toContain('No recurring jobs');
});
