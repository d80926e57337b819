import { beforeEach, expect, test } from '@jest/globals';
import { failJob } from '../dashboard/support/failed-job.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const operator = new Operator(on);
const count = async () => (await on.jobs.admin.list()).jobs.length;

beforeEach(() => failJob(on, aSubmission({ scope: 'acme', id: 'a', uniqueKey: 'k' })));

test('it says that the effects repeat, and asks even on a private database', async () => {
  await on.jobs.scope('acme').markSucceeded('a');

  expect(await operator.types('run-again', 'a')).toMatchObject({ code: 2, err: expect.stringContaining('add --yes') });
  expect(await new Operator(on, { answers: ['n'] }).types('run-again', 'a')).toMatchObject({ code: 2 });
  expect(await count()).toBe(1);

  expect(await new Operator(on, { answers: ['y'] }).types('run-again', 'a')).toMatchObject({
    code: 0,
    out: expect.stringMatching(/would repeat its effects.*\n✓ a will run again as [\da-f-]{36}\n$/),
  });
});

test('with --copy-id, a script can repeat the command', async () => {
  for (const answer of ['queued', 'already_copied']) {
    const { code, out } = await operator.types('run-again', ' a\r', '--copy-id', 'b\r', '--force', '--yes', '--json');
    expect([code, JSON.parse(out)]).toEqual([0, { jobs: [{ id: 'a', scope: 'acme', answer, copyId: 'b' }] }]);
  }

  expect((await operator.types('show', 'b')).out).toMatch(/copy of\s+a\n/);
  expect(await on.jobs.scope('acme').get('b')).toMatchObject({ changedBy: 'ann@alpha (command line)' });
});

test.each([
  [['a'], 1, "didn't succeed: use `retry`"],
  [['a', '--force'], 1, 'has the same unique or dedupe key as holder (queued)'],
  [['holder'], 1, "hasn't finished"],
  [['a', '--scope', 'globex'], 1, 'not found'],
  [['a', '--copy-id', 'holder'], 2, `isn't a copy of "a"`],
  [['a', '--copy-id', ''], 2, 'copy'],
  [['a', 'holder'], 2, 'takes one job ID'],
  [[], 2, 'Missing argument'],
])('%j makes no copy', async (args, code, text) => {
  await on.jobs.submit(aSubmission({ scope: 'acme', id: 'holder', uniqueKey: 'k' }));

  const said = await operator.types('run-again', ...args, '--yes');

  expect([said.code, said.out + said.err]).toEqual([code, expect.stringContaining(text)]);
  expect(await count()).toBe(2);
});
