import { hostname } from 'node:os';
import { expect, test } from '@jest/globals';
import { defineJob, SnoozeError } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { useJobs } from '../support/builders.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);
const operator = new Operator(on);
const send = defineJob<{ apiKey: string }>()({ name: 'receipt.send' });
const apiKey = 'zq81-"kfj2-09dk-77ab-ppq1';
const page = { page: 'job', scope: 'acme', id: 'a' };

/** Runs one attempt, which logs these lines and snoozes. */
async function run(...lines: unknown[]): Promise<void> {
  const handler = on.jobs.handler(send, job => {
    lines.forEach(job.log);
    throw new SnoozeError('1h');
  });
  await on.jobs.submit(send.create({ apiKey }, { scope: 'acme', id: 'a' }));
  await on.jobs.scope('acme').runNow('a');
  await on.jobs.executor({ handlers: [handler], name: '<b>mailer' }).runUntilIdle();
}

async function outputs(): Promise<string[]> {
  const shown = [await operator.types('show', 'a'), await operator.types('show', 'a', '--json')];
  return [textOf((await visitor.get(page)).text), ...shown.map(({ out }) => out)];
}

test('the page and `show` have the lines and the executor as text', async () => {
  await run('sent to <b>ann', '\u001b[2Jcleared');

  for (const text of await outputs()) {
    for (const part of ['sent to <b>ann', '<b>mailer', hostname()]) expect(text).toContain(part);
    expect(text).not.toContain('\u001b');
  }
  expect((await visitor.get(page)).text).not.toContain('<b>');
});

test('secrets are masked, also where a line is cut and after a repair', async () => {
  await run(`using ${apiKey}`, { password: 'hunter2' }, '.'.repeat(1990) + apiKey, `token="${'hunter2 '.repeat(500)}"`);
  await on.jobs.scope('acme').repair('a', { repaired: send.create({ apiKey: 'another' }) });

  for (const text of await outputs()) {
    expect(text).toContain('using ‹hidden›');
    expect(text).not.toMatch(/zq81|hunter/);
  }
});

test.each([
  { credentials: { user: '}', pass: 'hunter2' } },
  { 'set-cookie': ['sid=hunter2'] },
  { tokens: Array.from({ length: 500 }, () => 'hunter2') },
  { cardNumber: 'hunter2' },
  { body: JSON.stringify({ key: apiKey }) },
])('the secret in logged object %# is masked', async value => {
  await run(value, { tokens: [1], status: 'delivered' });

  for (const text of await outputs()) {
    expect(text).toContain('delivered');
    expect(text).not.toMatch(/kfj2|hunter/);
  }
});

test("lines are never searched, and `redact: 'all'` hides them", async () => {
  await run('needle');
  const { text } = await new Visitor(on, { redact: 'all' }).get(page);

  expect(text).toContain('mayReadPayloads');
  expect(text).not.toContain('needle');
  expect((await on.jobs.admin.list({ text: 'needle' })).jobs).toEqual([]);
});

test('a user of one scope sees the log, but not the executor', async () => {
  await run('delivered');
  const { text } = await visitor.get(page, { ...everything, scopes: ['acme'] });

  expect(text).toContain('delivered');
  expect(text).not.toContain('mailer');
});

test('a pruned executor is shown by its id', async () => {
  await run();
  await on.orm.em.fork().execute('delete from durable_executor');
  const [attempt] = await on.jobs.scope('acme').attempts('a');

  for (const text of await outputs()) expect(text).toContain(attempt!.executorId);
});

test('only the last 20 attempts are shown', async () => {
  for (let attempt = 1; attempt <= 21; attempt++) await run(`poll ${attempt}.`);

  for (const text of await outputs()) {
    expect(text).toMatch(/Earlier (log )?lines|"isMore": ?true/);
    expect(text).toContain('poll 2.');
    expect(text).not.toContain('poll 1.');
  }
});
