import { expect, test } from '@jest/globals';
import type { DashboardAccess } from '../../src/dashboard/index.ts';
import { defineJob } from '../../src/index.ts';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { useJobs } from '../support/builders.ts';
import { failJob } from './support/failed-job.ts';
import { textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);
const login = defineJob<{ password: string }>()({ name: 'bank.login' });
const restricted: DashboardAccess = { actor: 'eve', may: 'act', scopes: 'all', mayReadPayloads: false };

const read = async (query: Record<string, string>, access?: DashboardAccess) => {
  return textOf((await visitor.get(query, access)).text);
};
const groupIds = async (page: string, access?: DashboardAccess) => {
  return [...new Set((await visitor.get({ page }, access)).text.match(/(?<=group=)[\w-]+/g))];
};

async function failWith(...errors: string[]): Promise<void> {
  for (const [index, error] of errors.entries()) {
    await failJob(on, login.create({ password: 'hunter2x' }, { id: `job-${index}` }), { error });
  }
}

test.each(['failed', 'overview'])(
  '%s: a pattern is masked by both payloads before it loses its numbers',
  async page => {
    await failWith('Error: login with hunter2x failed');
    await on.jobs.scope('').resurrect('job-0', { repaired: login.create({ password: 'horse7y' }) });
    const attempt = (await on.store.tryStart({ scope: '', id: 'job-0' }, 'executor-1'))!;
    const error = 'Error: neither hunter2x nor horse7y fits';
    await on.store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason: 'permanent_error', error }]);
    on.clock.advance(5000);

    expect(await read({ page })).toContain('Error: neither ‹hidden› nor ‹hidden› fits');
  },
);

test.each(['failed', 'overview'])('%s: the groups of a restricted user depend only on class and code', async page => {
  const seen = [];
  for (const [first, second, third] of ['aab', 'abb', 'abc']) {
    await on.orm.em.fork().execute('delete from durable_job');
    await on.orm.em.fork().execute('delete from durable_job_attempt');
    await failWith(`Error: ${first}`, `TypeError: ${second}`, `Error: ${third}`, `Error: ${second} ECONNRESET`);
    seen.push(await groupIds(page, restricted));
  }

  expect(seen[0]).toHaveLength(3);
  expect(seen).toEqual([seen[0], seen[0], seen[0]]);
  expect(await read({ page }, restricted)).toContain('Error (ECONNRESET)');
});

test('a restricted user retries a group by class, but can’t use the id of a pattern', async () => {
  await failWith('Error: no card', 'Error: no funds', 'TypeError: no card');
  const [[ofPattern], [ofKind]] = [await groupIds('failed'), await groupIds('failed', restricted)];
  const form = { action: 'bulk-retry', confirmed: 'yes', until: '2030-01-01T00:00:00.000Z' };
  const address = (group: string) => ({ page: 'bulk', do: 'bulk-retry', view: 'failed', group });

  expect((await visitor.get({ page: 'jobs', view: 'failed', group: ofPattern! }, restricted)).status).toBe(400);
  expect((await visitor.get(address(ofPattern!), restricted)).status).toBe(400);
  expect((await visitor.post(address(ofPattern!), form, restricted)).status).toBe(400);
  expect(await read(address(ofKind!), restricted)).toContain('Retry 2 jobs?');
  await visitor.post(address(ofKind!), form, restricted);

  expect((await on.jobs.deadLetters.list()).jobs).toMatchObject([{ id: 'job-2' }]);
});

test('a large group has one count on every page, and is cached apart for restricted users', async () => {
  await insertMany(on.orm, 'job', 1300, { state: 'failed' });
  const finishedAt = `${on.clock.now()} - created_at`;
  await on.orm.em.fork().execute(`update durable_job set last_error = 'Error: no ' || id, finished_at = ${finishedAt}`);
  const [group] = await groupIds('failed');

  expect(await read({ page: 'overview' })).toContain('1,300 mail.send jobs failed');
  expect(await read({ page: 'bulk', do: 'bulk-retry', view: 'failed', group: group! })).toContain('Retry 1,300 jobs?');
  expect(await groupIds('failed', restricted)).not.toContain(group);

  await on.orm.em.fork().execute('delete from durable_job');
  expect(await read({ page: 'failed' })).toContain('1,300');
  on.clock.advance(15_000);
  expect(await read({ page: 'failed' })).toContain('No failed jobs');
});

test('groups beyond the first hundred are on the next page', async () => {
  await insertMany(on.orm, 'job', 103, { state: 'failed', name: `'job-' || i` });

  expect(await read({ page: 'failed' })).toContain('Smaller groups (3)');
  expect((await read({ page: 'failed', skip: '100' })).match(/job-\d+@1/g)).toHaveLength(3);
});

test('the list of a group offers no filter that the group determines', async () => {
  await failWith('Error: no card');
  const [group] = await groupIds('failed');

  expect((await visitor.get({ page: 'jobs', view: 'failed' })).text).toMatch(/name="name"/);
  expect((await visitor.get({ page: 'jobs', view: 'failed', group: group! })).text).not.toMatch(/name="(name|reason)"/);
});
