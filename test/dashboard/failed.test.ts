import { expect, test } from '@jest/globals';
import type { DashboardAccess } from '../../src/dashboard/index.ts';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { failJob } from './support/failed-job.ts';
import { textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);

async function failSome(): Promise<void> {
  for (const id of ['order-1', 'order-2', 'order-3']) {
    await failJob(on, aSubmission({ id, scope: 'acme' }), { error: `Error: no answer for ${id} after 30 s` });
  }
  await failJob(on, aSubmission({ id: 'order-4' }), { error: 'Error: no such card' });
}

/** The address that a link of the page leads to. */
async function addressOf(
  label: string,
  query: Record<string, string> = { page: 'failed' },
): Promise<Record<string, string>> {
  const { text } = await visitor.get(query);
  const [, href] = new RegExp(`href="([^"]+)">${label}`).exec(text)!;
  return Object.fromEntries(new URLSearchParams(href!.replaceAll('&#38;', '&')));
}

test('jobs with similar errors are one row, the largest group first', async () => {
  await failSome();

  const text = textOf((await visitor.get({ page: 'failed' })).text);
  expect(text).toMatch(/no answer for .* 3 now .*no such card .* 1 now/);
});

test('a group is retried after a preview, and no other job is', async () => {
  await failSome();
  const address = await addressOf('Retry all');
  expect(textOf((await visitor.get(address)).text)).toContain('Retry 3 jobs?');

  // Jobs that fail meanwhile aren't included.
  on.clock.advance(1000);
  await failJob(on, aSubmission({ id: 'order-5' }), { error: 'Error: no answer for order-5 after 30 s' });
  const form = { action: 'bulk-retry', confirmed: 'yes', until: '2030-01-01T00:00:00.000Z' };
  const { headers } = await visitor.post(address, form);

  expect(await visitor.noticeOf({ headers })).toContain('3 jobs were requeued');
  expect((await on.jobs.admin.counts()).byState).toMatchObject({ queued: 3, failed: 2 });
});

test.each(['password=horse', 'x://app1:2-horse@db', '\u001b[1mpassword\u001b[0m=horse', 'token2=horse'])(
  'neither the text nor the links of a group reveal the secret in %j',
  async error => {
    await failJob(on, aSubmission(), { error });

    for (const page of ['overview', 'failed']) {
      const { text } = await visitor.get({ page });
      const ids = text.match(/(?<=group=)[\w-]+/g)!.map(id => Buffer.from(id, 'base64url').toString());
      expect(text + ids.join()).not.toContain('horse');
    }
  },
);

test('the audit log has only the class of a retried group’s error', async () => {
  const submission = aSubmission();
  await failJob(on, submission, { error: 'password=horse' });
  await failJob(on, aSubmission(), { error: 'password=mule' });
  const until = '2030-01-01T00:00:00.000Z';
  const { groups } = await on.jobs.deadLetters.groups();
  const group = groups.find(({ examples }) => examples[0]!.id === submission.id)!.id;

  await visitor.post({ page: 'bulk', view: 'failed', group }, { action: 'bulk-retry', confirmed: 'yes', until });

  expect((await on.jobs.admin.list({ states: ['queued'] })).jobs).toMatchObject([{ id: submission.id }]);
  expect(textOf((await visitor.get({ page: 'audit' })).text)).toContain('"error":"Error"');
});

test('a group is deleted when its number was typed', async () => {
  await failSome();
  const address = await addressOf('Delete all');
  const purge = (typed: string) =>
    visitor.post(address, { action: 'bulk-purge', confirmed: 'yes', until: '2030-01-01T00:00:00.000Z', count: '3', typed }); // prettier-ignore

  expect((await purge('4')).status).toBe(422);
  expect((await purge('3')).status).toBe(303);
  expect((await on.jobs.admin.counts()).total).toBe(1);
});

test('users limited to some scopes see the groups of one scope at a time', async () => {
  await failSome();
  const eve: DashboardAccess = { actor: 'eve', may: 'read', scopes: ['globex', 'acme'] };
  const textFor = async (query: Record<string, string>) =>
    textOf((await visitor.get({ page: 'failed', ...query }, eve)).text);

  expect(await textFor({})).toContain('No failed jobs');
  expect(await textFor({ scope: 'acme' })).toContain('no answer for');
  expect((await visitor.get({ page: 'failed', scope: '' }, eve)).status).toBe(404);
});

test('a time filter excludes earlier failures from the groups and from their actions', async () => {
  await failSome();
  on.clock.advance(13 * 3_600_000);
  await failJob(on, aSubmission({ id: 'order-5' }), { error: 'Error: no answer for order-5 after 30 s' });
  const tonight = { page: 'failed', within: '12h' };

  expect((await visitor.get(tonight)).text).not.toContain('no such card');
  expect(textOf((await visitor.get(await addressOf('Retry all', tonight))).text)).toContain('Retry 1 job?');
});

test('past the scan limit, counts are shown as inexact, with a link to earlier jobs', async () => {
  await insertMany(on.orm, 'old', 2003, { state: 'failed', name: `case when i <= 3 then 'rare' else 'common' end` });
  await on.orm.em.fork().execute('update durable_job set finished_at = finished_at * 1000');

  expect(textOf((await visitor.get({ page: 'failed' })).text)).toContain('common@1 2,000+');
  expect(textOf((await visitor.get(await addressOf('Search further'))).text)).toContain('rare@1 3 ');
});

test("a search that hit its scan limit doesn't claim that no job has failed", async () => {
  await insertMany(on.orm, 'foreign', 12_000, { state: 'failed' });
  await on.jobs.submit(Array.from({ length: 2001 }, () => aSubmission({ scope: 'acme' })));

  const text = textOf((await visitor.get({ page: 'failed', scope: 'acme' })).text);

  expect(text).toMatch(/No failures found among the jobs that finished since .* Search further/);
  expect(text).not.toContain('No failed jobs');
});

test('the pages of a group are full even if jobs with other errors lie between its jobs', async () => {
  await insertMany(on.orm, 'job', 500, { state: 'failed' });
  await on.orm.em.fork().execute(`update durable_job set last_error = 'rare' where created_at % 100 = 0`);
  const group = (await on.jobs.deadLetters.groups()).groups[1]!.id;

  const first = await on.jobs.deadLetters.list({ group }, { order: 'ended', limit: 3 });
  const second = await on.jobs.deadLetters.list({ group }, { order: 'ended', limit: 3, cursor: first.next! });

  expect(first.jobs.map(({ id }) => id)).toEqual(['job-500', 'job-400', 'job-300']);
  expect(second).toMatchObject({ jobs: [{ id: 'job-200' }, { id: 'job-100' }], next: null });
});
