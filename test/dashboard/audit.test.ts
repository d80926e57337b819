import { expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../support/builders.ts';
import { textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);

test('the audit page lists actions by actor and by job', async () => {
  await on.jobs.submit([aSubmission({ id: 'order-1' }), aSubmission({ id: 'order-2' })]);
  await on.jobs.cancel('order-1', { actor: 'ann', reason: 'wrong order' });
  await on.jobs.cancel('order-2', { actor: 'ben' });
  const textFor = async (query: Record<string, string>) =>
    textOf((await visitor.get({ page: 'audit', ...query })).text);

  expect(await textFor({})).toMatch(/ben cancel order-2 .*ann cancel order-1 .*wrong order .*cancelled/);
  expect(await textFor({ actor: 'ann' })).not.toContain('order-2');
  expect(await textFor({ target: 'order-2' })).not.toContain('order-1');
  expect(await textFor({ did: 'purge' })).toContain('No audit entries');
  expect((await visitor.get({ page: 'audit', did: 'dance' })).status).toBe(400);
});
