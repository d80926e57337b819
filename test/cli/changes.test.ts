import { beforeEach, expect, test } from '@jest/globals';
import { ended } from '../adapter/store/given.ts';
import { aSubmission, buildReport, useJobs } from '../support/builders.ts';
import { failJob } from '../dashboard/support/failed-job.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const operator = new Operator(on);

async function stateOf(id: string): Promise<string | undefined> {
  return (await on.jobs.get(id))?.state;
}

beforeEach(async () => {
  for (const id of ['a', 'b', 'c']) {
    await failJob(on, aSubmission({ id, maxAttempts: 1 }));
  }
  await on.jobs.submit(aSubmission({ id: 'report', definition: buildReport }));
});

test('a single job is retried without a prompt, and the audit trail records the actor', async () => {
  expect(await new Operator(on, { answers: [] }).types('retry', 'a')).toEqual({
    code: 0,
    out: 'shop\n✓ a is queued\n',
    err: '',
  });

  expect(await stateOf('a')).toBe('queued');
  const { entries } = await on.jobs.admin.audit({ targets: ['a'] });
  expect(entries).toMatchObject([{ actor: 'ann@alpha (command line)', action: 'resurrect', answer: 'queued' }]);
});

test('with --yes, a retry by id requires --attempts at a terminal too', async () => {
  expect(await new Operator(on, { answers: [] }).types('retry', 'a', '--yes')).toMatchObject({ code: 2 });
  expect(await stateOf('a')).toBe('failed');
});

test.each(['9am CET', '9am monday'])('reschedule --at %s without quotes changes nothing', async at => {
  const before = await on.jobs.get('report');

  const { code, err } = await operator.types('reschedule', 'report', '--at', ...at.split(' '), '--yes');

  expect([code, err]).toEqual([1, expect.stringContaining('put the time in quotes')]);
  expect(await on.jobs.get('report')).toEqual(before);
});

test('a period that ends before it starts is refused with both instants', async () => {
  const { code, err } = await operator.types('list', '--since', '2020-01-02T00:00Z', '--before', '2020-01-01T23:00Z');

  expect([code, err]).toEqual([2, expect.stringMatching(/--since .*2020-01-02T00:00.*--before .*2020-01-01T23:00/)]);
});

test('an inapplicable action names the alternative and exits with 1', async () => {
  expect(await operator.types('retry', 'a', '--attempts', 'remaining')).toMatchObject({
    code: 1,
    out: 'shop\n✗ a has no attempts left: use `--attempts new`\n',
  });
  expect(await operator.types('retry', '--state', 'failed', '--attempts', 'remaining', '--yes')).toMatchObject({
    code: 1,
    out: 'shop: 0 failed jobs would be retried with their remaining attempts.\n3 jobs skipped, no attempts left: use `--attempts new`.\n',
  });
  expect(await operator.types('cancel', 'nix')).toMatchObject({ code: 1, out: 'shop\n✗ nix was not found\n' });
});

test('a confirmed retry by filter grants new attempts, and counts the dependent jobs', async () => {
  await on.jobs.submit(aSubmission({ id: 'child', after: [{ scope: '', id: 'a' }] }));

  const { code, out } = await new Operator(on, { answers: ['y', 'shop'] }).types('retry', '--name', 'mail.send', '--database', 'shop'); // prettier-ignore

  expect([code, out.split('\n').at(-2)]).toEqual([0, '3 jobs queued, and 1 dependent job requeued.']);
  expect(out).toContain('Up to 1 dependent job would be requeued too.');
  expect([await stateOf('a'), await stateOf('child')]).toEqual(['queued', 'awaiting']);
});

test.each(['new', 'remaining'])('a retry with %s attempts reports the children of a succeeded parent', async which => {
  const command = ['retry', '--attempts', which];
  await on.jobs.submit(aSubmission({ id: 'child', after: [{ scope: '', id: 'a' }] }));
  await on.store.markSucceeded({ scope: '', id: 'a' }, { resultRef: null });
  const out = 'shop\n✗ a has already succeeded\n';

  expect(await operator.types(...command, 'a', '--alone')).toMatchObject({ code: 1, out });
  const first = await operator.types(...command, 'a');

  expect(await stateOf('child')).toBe('queued');
  expect(first).toMatchObject({ code: 1, out: `${out}✓ 1 dependent job requeued\n` });
  expect((await operator.types(...command, 'a', '--children')).err).toContain('it is the default');
});

test('cancel --subject also cancels failed jobs, and cancel --name leaves them', async () => {
  await failJob(on, aSubmission({ id: 'charge', subject: 'order:1', maxAttempts: 1 }));

  await operator.types('cancel', '--name', 'mail.send', '--yes');
  await operator.types('cancel', '--subject', 'order:1', '--yes');

  expect([await stateOf('a'), await stateOf('charge')]).toEqual(['failed', 'cancelled']);
});

test('a retry says that another job has the dedupe key', async () => {
  await failJob(on, aSubmission({ id: 'old', dedupe: { key: 'k' }, maxAttempts: 1 }));
  await on.jobs.submit(aSubmission({ dedupe: { key: 'k' } }));

  expect(await operator.types('retry', 'old', '--attempts=new')).toMatchObject({
    code: 1,
    out: expect.stringContaining('dedupe key'),
  });
});

test('an action command takes the same filter as list', async () => {
  const filter = ['--state', 'failed', '--name', 'mail.send', '--since', '1d'];
  expect((await operator.types('list', ...filter)).out).toContain('3 jobs');

  const { code, out } = await operator.types('retry', '--attempts', 'new', ...filter, '--yes');

  expect(code).toBe(0);
  expect(out).toContain('shop: 3 failed jobs named mail.send, finished since 31 Dec 2029');
  expect(out).toContain('would be retried with new attempts.\nID');
  expect(out).toMatch(/3 jobs queued\.\n$/);
  expect(await on.jobs.admin.counts()).toMatchObject({ byState: { queued: 4, failed: 0 } });
});

test('a limit is respected', async () => {
  await operator.types('purge', '--state', 'failed', '--limit', '2', '--yes', '--database', 'shop');

  expect(await on.jobs.admin.counts()).toMatchObject({ byState: { failed: 1 } });
});

test('jobs without a bulk call are changed one by one', async () => {
  const later = new Date('2030-02-01T00:00:00Z');
  await on.jobs.submit([aSubmission({ id: 'x', notBefore: later }), aSubmission({ id: 'y', notBefore: later })]);

  expect((await operator.types('run-now', '--name', 'mail.send', '--yes')).out).toContain('2 jobs due now.');
  expect((await operator.types('mark-succeeded', '--state', 'failed', '--yes')).out).toContain(
    '3 jobs marked as succeeded.',
  );
  expect(await on.jobs.get('x')).toMatchObject({ nextRunAt: new Date('2030-01-01T00:00:00Z') });
});

test.each([
  ['run-now', 'report', () => on.jobs.repair('report', { queue: 'other' })],
  ['mark-succeeded', 'a', () => on.jobs.resurrect('a', { queue: 'other' }).then(() => failAgain('a'))],
])('%s skips a job that has left the filter since it was listed', async (command, id, leave) => {
  let isConfirmed = false;
  const list: typeof on.jobs.admin.list = async (...given) => {
    const page = await on.jobs.admin.list(...given);
    if (isConfirmed) await leave();
    return page;
  };
  const jobs = {
    events: on.jobs.events,
    admin: { ...on.jobs.admin, list },
    scope: (scope: string) => on.jobs.scope(scope),
  } as typeof on.jobs;
  const { driver, orm, store, clock } = on;
  // The examples are the last thing that is shown before the change.
  const onWrite = (text: string) => void (isConfirmed ||= text.includes('STATE'));
  const state = command === 'run-now' ? 'queued' : 'failed';

  await new Operator({ driver, orm, store, clock, jobs }, { onWrite }).types(command, '--state', state, '--queue', 'default', '--yes'); // prettier-ignore

  expect(await on.jobs.get(id)).toMatchObject({ state, queue: 'other', changedBy: null });
});

async function failAgain(id: string): Promise<void> {
  await on.store.settle([ended((await on.store.tryStart({ scope: '', id }, 'executor-1'))!, 'failed')]);
}

test('with --json, stdout is one document', async () => {
  const { out, err } = await operator.types('cancel', '--name', 'report.build', '--yes', '--json');
  expect(JSON.parse(out)).toEqual({ matched: 1, affected: 1 });
  expect(err).toContain('shop: 1 unfinished job named report.build would be cancelled.');

  const single = await operator.types('retry', 'a', 'nix', '--attempts=new', '--yes', '--json');
  expect(JSON.parse(single.out)).toEqual({
    jobs: [
      { id: 'a', scope: '', answer: 'queued' },
      { id: 'nix', scope: null, answer: 'not_found' },
    ],
  });
});

test('Ctrl+C stops after the current batch and reports the progress', async () => {
  const ctrlC = new AbortController();
  const onWrite = (text: string) => void (text.includes('would be retried') && ctrlC.abort());
  const operator = new Operator(on, { interrupted: ctrlC.signal, onWrite });
  const { code, out } = await operator.types('retry', '--attempts', 'new', '--state', 'failed', '--yes');

  expect(code).toBe(1);
  expect(out).toMatch(/3 jobs queued\. Stopped by Ctrl\+C/);
});

test('Ctrl+C during the count changes nothing', async () => {
  const operator = new Operator(on, { interrupted: AbortSignal.abort() });

  expect(await operator.types('retry', '--attempts', 'new', '--state', 'failed', '--yes')).toMatchObject({ code: 2 });
  expect(await stateOf('a')).toBe('failed');
});

test.each([
  [['cancel'], 'Specify job IDs or the filters of `list`'],
  [['cancel', 'a', '--state', 'queued'], 'Specify job IDs or filters, not both.'],
  [
    ['cancel', '--state', 'succeeded'],
    'Invalid --state "succeeded" for `cancel`. Use one of: awaiting, queued, running, failed,',
  ],
  [['purge', '--state', 'succeeded', '--yes', '--database', 'shop'], 'add --scope NAME'],
  [['cancel', '--limit', '0'], 'Invalid --limit "0". Use an integer from 1 to 999999999.'],
  [['cancel', '--since', 'last week'], 'Invalid --since "last week". Use a duration'],
  [['retry', '--state', 'failed', '--yes'], 'add `--attempts new` to grant new attempts, or `--attempts remaining`'],
  [['retry', 'a'], 'add `--attempts new`'],
  [['cancel', '--since', '1h', '--before', '1h', '--yes'], 'The period is empty'],
  [['messages', '--since', '1h', '--before', '2h'], 'The period is empty'],
  [['retry', 'a', '--attempts', '3'], 'Use one of: new, remaining.'],
  [['retry', 'a', '--attempts', 'remaining', '--redo', 'charge'], 'only with new attempts'],
  [['cancel', '--subject', 'reset:‹hidden›', '--yes'], 'has a masked value'],
  [['resurrect', 'a'], 'was removed. Use `retry --attempts new`'],
  [['reschedule', 'report', '--at', 'tomorrow', '9am', '--yes'], 'in quotes: --at "tomorrow 9am"'],
  [['reschedule', '--at', 'tomorrow', '9:30', 'pm', 'report', '--yes'], 'in quotes: --at "tomorrow 9:30 pm"'],
  [['reschedule', 'report', '--at', 'tomorrow', '9', 'am', '--yes'], 'in quotes: --at "tomorrow 9 am"'],
  [['reschedule', '--at', '9:30', 'pm', 'report', '--yes'], 'in quotes: --at "9:30 pm"'],
  [['reschedule', 'report', '--at', 'tomorrow', 'at', '9am', '--yes'], 'in quotes'],
])('%j is rejected', async (args, message) => {
  const { code, err } = await operator.types(...args);

  expect(code).toBe(2);
  expect(err).toContain(message);
  expect(await on.jobs.admin.counts()).toMatchObject({ byState: { failed: 3, queued: 1 } });
});

test('an id that exists in several scopes requires the scope', async () => {
  await on.jobs.submit(aSubmission({ id: 'report', scope: 'acme' }));

  expect(await operator.types('cancel', 'report')).toMatchObject({ code: 2 });
  expect(await operator.types('cancel', 'report', '--scope', 'acme')).toMatchObject({ code: 0 });
  expect(await stateOf('report')).toBe('queued');
});
