import { beforeEach, expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../support/builders.ts';
import { failJob } from './support/failed-job.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);
const allowed = { ...everything, mayRunAgain: true };
const id = '"><b>&a';
const page = { page: 'job', scope: '', id };

beforeEach(async () => {
  await on.orm.em.fork().execute('delete from durable_job_audit');
  await failJob(on, aSubmission({ id, uniqueKey: 'k' }));
});

/** Sends the form, and returns the markup of the page to which it redirects. */
async function send(fields: Readonly<Record<string, string>>): Promise<string> {
  const { headers } = await visitor.post(page, { action: 'run-again', ...fields }, allowed);
  return (await visitor.get(Object.fromEntries(new URLSearchParams(headers.get('location')!)), allowed)).text;
}

test("`may: 'act'` doesn't allow it, and the page names the missing permission", async () => {
  await on.jobs.markSucceeded(id);
  const text = textOf((await visitor.get(page)).text);

  expect(text).toContain('Run again: you need the permission mayRunAgain');
  expect(text).not.toContain('Run again…');
  expect(await visitor.post(page, { action: 'run-again' })).toMatchObject({ status: 403 });
  expect(await visitor.get(page, { ...everything, mayRunAgain: 'false' as never })).toMatchObject({ status: 403 });
});

test('the two jobs name each other as text, and the next confirmation mentions the copy', async () => {
  await on.jobs.markSucceeded(id);

  const copy = await send({});
  await on.jobs.admin.cancelAll({ states: ['queued'] }, { limit: 1 });
  await on.jobs.runAgain(id, { copyId: `${id}2`, actor: 'ann' });
  const original = (await visitor.get(page, allowed)).text;

  expect(textOf(copy)).toContain(`This job is a copy of ${id} `);
  expect(textOf(original)).toContain(`ann ran it again as ${id}2`);
  expect(textOf(original)).toContain('ann already ran it again');
  expect(copy + original).not.toContain('<b>');
});

test('a failed job is copied only with the checkbox', async () => {
  expect(textOf((await visitor.get(page, allowed)).text)).toContain('Make a copy anyway');
  expect(textOf(await send({}))).toContain('No copy was made, because the job didn’t succeed.');
  expect(textOf(await send({ force: 'yes' }))).toContain('This copy of the job was enqueued.');
});

test('a refusal stays on the page of the original, so that the next try copies the same job', async () => {
  await on.jobs.submit(aSubmission({ id: 'holder', uniqueKey: 'k' }));

  const markup = await send({ force: 'yes' });

  expect(textOf(markup)).toContain('No copy was made, because another job has the same');
  expect(textOf(markup)).toContain(id);
});
