import { beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const operator = new Operator(on);
const remind = defineJob<string>()({ name: 'remind', subject: id => `order:${id}` });
const cancelled = async () => (await on.jobs.admin.list({ states: ['cancelled'] })).jobs.map(({ id }) => id);

beforeEach(async () => {
  await on.jobs.submit([
    remind.create('42', { id: 'a', metadata: { subject: 'Hello' } }),
    remind.create('\x1b[2J', { id: 'b' }),
  ]);
});

test('--subject selects the jobs to list and to change', async () => {
  const { out } = await operator.types('list', '--subject', 'order:42', '--json');
  expect(JSON.parse(out)).toMatchObject({ jobs: [{ id: 'a', subject: 'order:42' }] });

  expect((await operator.types('cancel', '--subject', 'order:42', '--yes')).out).toContain('with subject order:42');
  expect(await cancelled()).toEqual(['a']);
});

test("an empty subject doesn't select all jobs", async () => {
  expect(await operator.types('cancel', '--subject', '', '--yes')).toMatchObject({ code: 2 });
  expect(await cancelled()).toEqual([]);
});

test('a padded subject is explained', async () => {
  expect((await operator.types('list', '--subject', 'order:42 ')).err).toContain('is matched with its spaces');
});

test('show prints the subject as text, beside a metadata key of that name', async () => {
  expect((await operator.types('show', 'a')).out).toMatch(/subject +Hello\s+job subject +order:42/);
  expect((await operator.types('show', 'b')).out).not.toContain('\x1b[2J');
});

test.each(['order:42', ' order:42 '])('find looks up the subject "%s"', async text => {
  const { code, out, err } = await operator.types('find', text, '--json');

  expect([code, JSON.parse(out), err]).toMatchObject([0, { jobs: [{ id: 'a' }] }, '']);
});

test.each([
  ['order:42', 'order:7'],
  ['order:42:mail', 'shop:7'],
])("find lists the job %s, and then the subject's jobs, each once", async (id, subject) => {
  await on.jobs.submit([remind.create('7', { id, subject }), remind.create('42', { id: 'c' })]);
  const idsFor = async (text: string) =>
    (JSON.parse((await operator.types('find', text, '--json')).out) as { jobs: Array<{ id: string }> }).jobs.map(job => job.id); // prettier-ignore

  expect(await idsFor('order:42')).toEqual([id, 'c', 'a']);

  await on.jobs.submit(remind.create('9', { id: 'order:9' }));
  expect(await idsFor('order:9')).toEqual(['order:9']);
});

test('find leaves out the jobs of a longer subject, and the preview of --text shows them', async () => {
  await on.jobs.submit(remind.create('420', { id: 'longer', metadata: { about: 'order:420' } }));

  expect(JSON.parse((await operator.types('find', 'order:42', '--json')).out)).toMatchObject({ jobs: [{ id: 'a' }] });
  expect((await operator.types('cancel', '--text', 'order:42')).out).toMatch(
    /longer +order:420 .*use --subject order:42\./s,
  );
});

test('find takes a text that is too long for a subject', async () => {
  expect(await operator.types('find', 'x'.repeat(300))).toMatchObject({ code: 1, err: '' });
});
