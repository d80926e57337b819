import { expect, test } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { useJobs } from '../support/builders.ts';
import { textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const sendCode = defineJob<null>()({ name: 'code.send', expiresAfter: '5m' });

test('the dashboard and the CLI explain an expired job, although it has no attempt', async () => {
  await on.jobs.submit(sendCode.create(null, { id: 'a', notBefore: new Date(0) }));
  await on.jobs.executor({ handlers: [on.jobs.handler(sendCode, () => {})] }).runUntilIdle();

  const page = textOf((await new Visitor(on).get({ page: 'job', scope: '', id: 'a' })).text);
  const { out } = await new Operator(on).types('show', 'a');

  expect(page).toContain('The job expired before it could start');
  expect(page).toContain('start within 300 s of its due time');
  expect(out).toContain('start within 300 s of its due time');
});
