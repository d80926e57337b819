import { beforeEach, expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');

beforeEach(() => on.jobs.submit([aSubmission({ id: 'a' }), aSubmission({ id: 'b' })]));

async function left(): Promise<number> {
  return (await on.jobs.admin.counts()).byState.queued;
}

const remote = { database: { host: 'db.internal', isLocal: false } };
/** The address is local, but executors run elsewhere: a tunnel. */
const tunnel = { host: 'laptop' };

test.each([
  ['your own database', {}, ['y'], 0],
  ['your own database', {}, ['n'], 2],
  ['your own database', {}, [''], 2],
  ['a remote database', remote, ['y'], 2],
  ['a remote database', remote, ['shop'], 0],
  ['a tunnel', tunnel, ['y'], 2],
  ['a tunnel', tunnel, ['shop'], 0],
])('many jobs on %s %j: answering %j exits with %i', async (_, place, answers, code) => {
  const said = await new Operator(on, { ...place, answers }).types('cancel', '--name', 'mail.send');

  expect(said.code).toBe(code);
  expect(await left()).toBe(code === 0 ? 0 : 2);
});

test.each([
  ['your own database', {}, [], 2],
  ['your own database', {}, ['--yes'], 0],
  ['a remote database', remote, ['--yes'], 2],
  ['a remote database', remote, ['--yes', '--database', 'shop'], 0],
  ['a remote database', remote, ['--yes', '--database', 'staging'], 2],
])('a script on %s %j with %j exits with %i', async (_, place, options, code) => {
  const said = await new Operator(on, place).types('cancel', '--name', 'mail.send', ...options);

  expect(said.code).toBe(code);
  expect(await left()).toBe(code === 0 ? 0 : 2);
});

test('a single job requires confirmation only on a shared database', async () => {
  expect(await new Operator(on, remote).types('cancel', 'a')).toMatchObject({ code: 2 });
  expect(await new Operator(on, remote).types('cancel', 'a', '--yes')).toMatchObject({ code: 2 });
  expect(await new Operator(on, { ...remote, answers: ['y'] }).types('cancel', 'a')).toMatchObject({ code: 0 });
  expect(await new Operator(on, remote).types('cancel', 'b', '--yes', '--database', 'shop')).toMatchObject({ code: 0 });
  expect(await new Operator(on).types('run-now', 'b')).toMatchObject({ code: 1 });
  expect(await new Operator(on).types('cancel', 'b')).toMatchObject({ code: 0 });
});

test('a deletion always requires the database name', async () => {
  await on.jobs.admin.cancelAll({}, { limit: 'all' });
  const purge = ['purge', '--state', 'cancelled'];
  const operator = (answers: readonly string[]) => new Operator(on, { answers });

  expect(await operator(['y']).types(...purge)).toMatchObject({ code: 2 });
  expect(await operator(['y']).types(...purge, '--yes')).toMatchObject({ code: 2 });
  expect(await operator(['shop']).types(...purge)).toMatchObject({ code: 0 });
  expect(await on.jobs.admin.counts()).toMatchObject({ total: 0 });
});

test('the first line names the database', async () => {
  const operator = new Operator(on, remote);
  for (const command of [['status'], ['list'], ['show', 'a'], ['cancel', 'a'], ['cancel', '--name', 'mail.send']]) {
    expect((await operator.types(...command)).out).toMatch(/^shop on db\.internal/);
  }
});

test('only jobs that existed at the prompt are changed', async () => {
  on.clock.advance(60_000);
  await on.jobs.submit(aSubmission({ id: 'newer' }));
  on.clock.advance(-60_000);

  await new Operator(on, { answers: ['y'] }).types('cancel', '--name', 'mail.send');

  expect((await on.jobs.get('newer'))?.state).toBe('queued');
  expect(await left()).toBe(1);
});
