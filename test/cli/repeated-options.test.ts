import { expect, test } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const types = (line: string) => new Operator(on).types(...line.split(' '));
const remind = defineJob<string>()({ name: 'remind', subject: id => `order:${id}` });

test('the last value is used, with a warning before the confirmation', async () => {
  await on.jobs.submit(['1', '2'].map(id => remind.create(id, { id })));
  const operator = new Operator(on, { answers: ['y'] });

  const { code, err } = await operator.types('cancel', '--subject', 'order:1', '--subject', 'order:2');

  expect(code).toBe(0);
  expect(err).toMatch(/^! --subject takes one value, so only the last one is used.\n./s);
  expect(await on.jobs.admin.list({ states: ['cancelled'] })).toMatchObject({ jobs: [{ id: '2' }] });
});

test.each([
  ['list --scope a --scope=b', '--scope takes one value'],
  ['--database other messages --database shop', '--database takes one value'],
  ['list --metadata order=1 --metadata order=2', '--metadata takes one value per key'],
])('`%s` warns', async (line, warning) => {
  expect(await types(line)).toMatchObject({ code: 0, err: expect.stringContaining(warning) });
});

test.each([
  'list --scope a --scope a --yes --yes',
  'list --name a --name b',
  'list --metadata order=1 --metadata user=1',
])("`%s` loses no value, and doesn't warn", async line => {
  expect(await types(line)).toMatchObject({ code: 0, err: '' });
});

test('with --json, the output and an error are still JSON', async () => {
  const listed = await types('list --limit 1 --limit 2 --json');
  const refused = await types('list --limit 1 --limit x --json');

  expect(JSON.parse(listed.out)).toMatchObject({ jobs: [] });
  expect(listed.err).toContain('--limit takes one value');
  expect(JSON.parse(refused.err)).toHaveProperty('error.code');
});
