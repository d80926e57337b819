import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { commands } from '../../src/cli/commands/index.ts';
import { defineJob } from '../../src/index.ts';
import { aSubmission, buildReport, useJobs } from '../support/builders.ts';
import { failJob } from '../dashboard/support/failed-job.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const operator = new Operator(on);

test('status exits with 0 when nothing needs attention', async () => {
  expect(await operator.types('status')).toMatchObject({ code: 0, err: '' });
  expect((await operator.types('status')).out).toMatch(
    /^shop · 16 executors · .*\nNo problems\. No jobs are waiting\.\n$/,
  );
});

test('status reports failures and the next step, and exits with 1', async () => {
  for (const id of ['a', 'b']) {
    await failJob(on, aSubmission({ id }), { error: `Error: connect ECONNREFUSED 10.0.0.7:${id.length}` });
  }
  const { code, out } = await operator.types('status');

  expect(code).toBe(1);
  expect(out).toMatch(/2 jobs failed, most recently at .* mail\.send {2}Error: connect ECONNREFUSED/);
  expect(out).toContain('→ list --state failed --name mail.send');
  const { status, failed } = JSON.parse((await operator.types('status', '--json')).out);
  expect({ status, count: failed[0].count }).toEqual({ status: 'needs_you', count: 2 });
});

test('status shows the queue counts', async () => {
  await on.jobs.submit([aSubmission(), aSubmission({ queue: 'mail' }), aSubmission({ queue: 'mail' })]);
  await on.jobs.queues.pause('mail', { actor: 'ben' });
  on.clock.advance(240_000);

  const { out } = await operator.types('status');

  expect(out).toMatch(/mail +2 +4 min +– +– {2}paused, changed by ben/);
  expect(out).toMatch(/default +1 +4 min +– +–\n/);
});

test('status summarizes unhandled jobs beyond the first five definitions', async () => {
  await on.jobs.submit([...'abcdefg'].map(name => defineJob<null>()({ name }).create(null)));
  await Promise.all((await on.jobs.admin.executors()).map(({ id }) => on.jobs.store.retire(id)));

  const { out } = await operator.types('status');

  expect(out.match(/1 job waiting/g)).toHaveLength(5);
  expect(out).toMatch(/No executor handles 2 more jobs +→ doctor/);
});

test.each([
  ['--name', 'mail.send@1'],
  ['--name', 'mail.send,report.build'],
  ['--queue', 'default,mail'],
  ['--queue', 'default '],
])('%s "%s" matches nothing, and the CLI says why', async (option, value) => {
  await on.jobs.submit(aSubmission());

  for (const command of ['list', 'cancel']) {
    const { code, err } = await operator.types(command, option, value);
    expect({ code, err }).toEqual({ code: 0, err: expect.stringContaining(`${option} "${value}" is matched exactly`) });
  }
});

test('a queue name with a comma is matched without a warning', async () => {
  await on.jobs.submit(aSubmission({ queue: 'a,b' }));

  expect(await operator.types('list', '--queue', 'a,b')).toMatchObject({
    out: expect.stringContaining('1 job'),
    err: '',
  });
});

test('an id is found in any scope, and other text is searched for in the jobs', async () => {
  await on.jobs.submit([
    aSubmission({ id: 'one', scope: 'acme' }),
    aSubmission({ id: 'two', metadata: { city: 'Bonn' } }),
  ]);

  expect((await operator.types('find', 'one')).out).toMatch(/one +acme +queued/);
  expect((await operator.types('find', 'Bonn')).out).toContain('two');
  expect(await operator.types('find', 'nix')).toMatchObject({ code: 1, out: 'shop · no matching jobs\n' });
});

test("show explains a job's state, and redacts secrets everywhere", async () => {
  const payload = { orderId: 77, apiKey: 'sk-12345678', big: 1 };
  await failJob(on, aSubmission({ id: 'a', payload }), { error: 'Error: sk-12345678 was refused\n    at charge' });
  const { code, out } = await operator.types('show', 'a');

  expect(code).toBe(0);
  expect(out).toContain('To run it again, use `retry`.');
  expect(out).toContain('Error: ‹hidden› was refused');
  expect(out).toContain('"apiKey": "‹hidden /apiKey›"');
  const json = (await operator.types('show', 'a', '--json')).out;
  expect(json).not.toContain('sk-12345678');
  expect(JSON.parse(json)).toMatchObject({
    job: { id: 'a' },
    attempts: [{ attempt: 1 }],
    why: { reason: 'not_waiting' },
  });
});

test('CLI advice never names an API function', async () => {
  await on.jobs.submit([
    aSubmission({ id: 'paused', queue: 'mail' }),
    aSubmission({ id: 'later', notBefore: new Date('2031-01-01T00:00:00Z') }),
    aSubmission({ id: 'full', queue: 'full' }),
    aSubmission({ id: 'unserved', definition: buildReport }),
  ]);
  await on.jobs.queues.pause('mail');
  await failJob(on, aSubmission({ id: 'held' }), { outcome: 'interrupted', reason: 'lease_lapsed' });
  await on.jobs.submit(aSubmission({ id: 'child', after: [aSubmission({ id: 'held' })] }));
  await on.jobs.submit(aSubmission({ id: 'gone' }));
  await on.jobs.cancel('gone');

  for (const id of ['paused', 'later', 'full', 'unserved', 'held', 'child', 'gone']) {
    expect((await operator.types('show', id)).out).not.toContain('()');
  }
});

test('a list is truncated to the terminal width, and never in a pipe', async () => {
  const error = `Error: ${'long '.repeat(50)}end`;
  await failJob(on, aSubmission({ id: 'a' }), { error });

  const narrow = new Operator(on, { columns: 40 });
  const { out } = await narrow.types('list');
  expect(Math.max(...out.split('\n').map(line => line.length))).toBeLessThanOrEqual(40);
  expect((await narrow.types('show', 'a')).out).toContain(error);
  expect((await narrow.types('list', '--state', 'nix')).err).toContain('cancelled, interrupted.');
  expect((await operator.types('list')).out).toContain(error);
});

test('docs/command-line.md has every command, and no other', () => {
  const page = readFileSync('docs/command-line.md', 'utf8');
  const [, table = ''] = /\| Command \| Description \|\n\|---\|---\|\n((?:\|.*\n)+)/.exec(page) ?? [];
  const documented = table
    .split('\n')
    .flatMap(row => [...(row.split('|')[1]?.matchAll(/`([^`]+)`/g) ?? [])].map(([, name]) => name));

  expect(documented).toEqual(commands.map(({ name }) => name));
});

test('help lists every command, and each command has its own help', async () => {
  const { code, out } = await operator.types('--help');

  expect(code).toBe(0);
  for (const { name, summary, examples } of commands) {
    expect(out).toContain(summary);
    const own = (await operator.types(...name.split(' '), '--help')).out;
    examples.forEach(example => expect(own).toContain(`npx mikro-orm-jobs ${example}`));
  }
});

test.each([
  [['lst'], 'Did you mean `list`?'],
  [['rerun'], 'Did you mean `run-again`?'],
  [['constructor'], 'Run `--help` to list the commands.'],
  [['complete'], 'Did you mean `mark-succeeded`?'],
  [['delete'], 'Did you mean `purge`?'],
  [['list', '--sate', 'failed'], 'Did you mean --state?'],
  [['list', '--state', 'broken'], 'Invalid --state "broken". Use one of:'],
  [['list', '--state'], '--state requires a value: --state STATE'],
  [['list', '--state', '--json'], '--state requires a value'],
  [['list', '--json=yes'], '--json takes no value.'],
  [['list', 'a'], 'To find a job, use `find`.'],
  [['show'], 'Missing argument: job ID.'],
  [['list', '--metadata', 'Bonn'], 'Invalid --metadata "Bonn". Use KEY=VALUE.'],
])('%j is rejected with a suggestion', async (args, message) => {
  const { code, out, err } = await operator.types(...args);

  expect({ code, out }).toEqual({ code: 2, out: '' });
  expect(err).toContain(message);
});

test.each([
  [['status'], ['status', 'health', 'queues', 'unknown', 'failed', 'hasMoreFailed', 'outbox', 'inbox']],
  [['list'], ['jobs', 'next', 'searchedTo']],
  [
    ['find', 'a'],
    ['jobs', 'next', 'searchedTo'],
  ],
  [
    ['show', 'a'],
    ['job', 'attempts', 'why', 'family', 'audit'],
  ],
  [['queues'], ['queues']],
  [['recurring'], ['recurring']],
  [['messages'], ['counts', 'outgoing', 'received', 'inbox']],
  [['doctor'], ['versions', 'checks']],
])('%j --json prints one document with a stable shape', async (command, fields) => {
  await on.jobs.submit(aSubmission({ id: 'a' }));
  const { out, err } = await operator.types(...command, '--json');

  expect(Object.keys(JSON.parse(out))).toEqual(fields);
  expect(err).toBe('');
});

test('with --json, errors are JSON on stderr', async () => {
  const { code, out, err } = await operator.types('show', 'nix', '--json');

  expect({ code, out }).toEqual({ code: 1, out: '' });
  expect(JSON.parse(err)).toMatchObject({ error: { code: 'NOT_FOUND' } });
});
