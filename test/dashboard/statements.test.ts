import { expect, test } from '@jest/globals';
import { createDashboard } from '../../src/dashboard/index.ts';
import { noCounts } from '../../src/core/monitoring/attempt-counts.ts';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { aSubmission, someSubmissions, useJobs } from '../support/builders.ts';
import { forEachDriver, isMysql } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], colors: false, logger: text => void statements.push(text) });

  /** Rows with a text are masked by their jobs' payloads, which one statement reads. */
  const payloads = 1;
  /** With an empty cache. Every open tab reloads its page repeatedly, so these reads must be cheap. */
  const most: ReadonlyArray<readonly [string, Readonly<Record<string, string>>, number]> = [
    ['the overview', { page: 'overview' }, 30],
    ['queues', { page: 'queues' }, 7],
    ['limit keys', { page: 'limits' }, 4],
    ['one limit key', { page: 'limits', key: 'shop:1' }, 4],
    ['executors', { page: 'executors' }, 3],
    ['all jobs', { page: 'jobs' }, 6 + payloads],
    ['queued jobs', { page: 'jobs', view: 'waiting' }, driver === 'sqlite' ? 7 : 6],
    ['scheduled jobs', { page: 'jobs', view: 'scheduled' }, 7],
    ['retrying jobs', { page: 'jobs', view: 'retrying' }, 7],
    ['the jobs of a scope', { page: 'jobs', unscoped: 'yes' }, 3 + payloads],
    ['failed jobs', { page: 'jobs', view: 'failed' }, 6 + payloads],
    ['jobs with a filter', { page: 'jobs', view: 'failed', queue: 'default' }, 6 + payloads],
    ['a job that has failed', { page: 'job', scope: '', id: 'failed' }, 7],
    ['a job that waits for its turn', { page: 'job', scope: '', id: 'queued' }, 12],
    ['a scheduled job', { page: 'job', scope: '', id: 'later' }, 5],
    ['a text search, which also looks for a subject', { page: 'jobs', view: 'failed', text: 'route' }, 4 + payloads],
    ['groups of failed jobs', { page: 'failed' }, 1 + payloads],
    ['the question before a bulk action', { page: 'bulk', do: 'bulk-retry', view: 'failed' }, 3 + payloads],
    ['the form for a payload', { page: 'edit', scope: '', id: 'failed' }, 1],
    ['recurring jobs', { page: 'recurring' }, 1],
    ['messages', { page: 'messages' }, 7],
    ['failing messages', { page: 'messages', view: 'failing' }, 9],
    ['a search for messages, if there are none', { page: 'messages', text: 'order:42' }, 7],
    ['the audit trail', { page: 'audit' }, 2],
  ];

  test("statistics that executors store once a minute aren't reread every few seconds", async () => {
    const definitions = [{ queue: 'mail', name: 'mail.send', version: '1', ...noCounts(), started: 1 }];
    await on.store.writeStatistics({ since: on.clock.now(), executorId: 'executor-1', definitions });
    const readsOf = async (ms: number) => {
      on.clock.advance(ms);
      statements.length = 0;
      expect((await new Visitor(on).get({ page: 'overview' })).text).toContain('Last 3 hours');
      return statements.filter(text => text.includes('durable_job_statistics')).length;
    };

    expect([await readsOf(1000), await readsOf(29_999), await readsOf(1)]).toEqual([1, 0, 1]);
  });

  test('a backlog of thousands is counted every two seconds, and a pause shows immediately', async () => {
    const queuesAfter = async (ms: number) => {
      on.clock.advance(ms);
      return textOf((await new Visitor(on).get({ page: 'queues' })).text);
    };
    await insertMany(on.orm, 'first', 1000, { queue: `'long'` });
    await queuesAfter(0);
    await insertMany(on.orm, 'next', 5, { queue: `'long'` });
    await on.jobs.queues.pause('long', { actor: 'ben' });

    expect(await queuesAfter(1999)).toMatch(/long 1,000 .* paused Changed by ben/);
    expect(await queuesAfter(1)).toContain('long 1,005');
  });

  test('beside thousands of jobs, the counts on the tabs are shared, and a list takes one read', async () => {
    await insertMany(on.orm, 'many', 1000);
    on.clock.advance(1_800_000);
    await new Visitor(on).get({ page: 'overview' });
    statements.length = 0;

    expect(textOf((await new Visitor(on).get({ page: 'jobs' })).text)).toContain('Queued 1,000');
    expect(statements.filter(text => text.includes('durable_job'))).toHaveLength(1);
  });

  async function openTenAtOnce(query: string): Promise<void> {
    const dashboard = createDashboard({ jobs: on.jobs, clock: on.clock });
    const open = async () =>
      (await dashboard.fetch(new Request(`https://shop.example.org/?${query}`), everything)).status;
    statements.length = 0;

    expect(await Promise.all(Array.from({ length: 10 }, open))).toEqual(Array(10).fill(200));
  }

  test('ten concurrent overviews cost as much as one', async () => {
    await openTenAtOnce('page=overview');

    expect(statements.filter(text => text.includes('durable_job_queue'))).toHaveLength(1);
  });

  if (driver === 'postgresql') {
    test("ten concurrent searches use two of the application's connections", async () => {
      await Promise.all(Array.from({ length: 5 }, () => on.orm.em.fork().execute('select 1')));
      await openTenAtOnce('page=jobs&text=order');

      let open = 0;
      const transactions = statements.map(
        text => (open += Number(/set_config/.test(text)) - Number(/\bcommit\b/.test(text))),
      );
      expect([1, 2]).toContain(Math.max(...transactions));
    });
  }

  test.each(most)('%s: a few reads, however many jobs there are', async (title, query, limit) => {
    // The metadata keeps a list from using the row that an earlier case has masked.
    await failJob(on, aSubmission({ id: 'failed', metadata: { title } }));
    await on.jobs.submit([
      aSubmission({ id: 'queued' }),
      aSubmission({ id: 'later', notBefore: new Date('2031-01-01') }),
    ]);
    await insertMany(on.orm, 'few', 100, { queue: `'queue-' || (i % 20)` });
    await insertMany(on.orm, 'many', 100);

    await expectReads(query, limit);
  });

  test.each([
    ['overview', 25],
    ['queues', 6],
  ])('%s: a single lane is counted in one statement', async (page, limit) => {
    await failJob(on, aSubmission({ id: 'failed' }));
    await on.jobs.submit(someSubmissions(101));

    await expectReads({ page }, limit);
  });

  async function expectReads(query: Readonly<Record<string, string>>, limit: number): Promise<void> {
    on.clock.advance(3_600_000);
    statements.length = 0;

    expect((await new Visitor(on).get(query)).status).toBe(200);

    const reads = statements.filter(
      text => /\b(select|with)\b/i.test(text) && !/statement_timeout|pg_notify/.test(text),
    );
    expect(statements.filter(text => /\b(insert into|update \S+ (\w+ )*set|delete from)\b/i.test(text))).toEqual([]);
    expect(reads.length).toBeGreaterThan(0);
    // On MySQL, a list by due time first reads the lanes, and the dependency graph is read level by level.
    expect(reads.length).toBeLessThanOrEqual(limit + (isMysql(driver) ? 3 : 0));
  }
});
