import { describe, expect, test } from '@jest/globals';
import { scopeHash } from '../../src/core/job/option-checks.ts';
import type { Jobs } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { someSubmissions, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { executeStandardSql } from '../support/standard-sql.ts';

async function listed({ deadLetters }: Pick<Jobs, 'deadLetters'>, group: string, limit: number): Promise<string[]> {
  const ids = [];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await deadLetters.list({ group }, { order: 'ended', limit, cursor });
    expect(page.searchedTo).toBeNull();
    ids.push(...page.jobs.map(({ id }) => id));
    cursor = page.next;
  }

  return ids;
}

test('the memory store counts a group behind thousands of other failures', async () => {
  const jobs = new MemoryJobs();
  await jobs.store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
  const submissions = someSubmissions(1910);
  await jobs.submit(submissions);
  for (const [index, submission] of submissions.entries()) {
    const attempt = (await jobs.store.tryStart(submission, 'e'))!;
    const error = `code ${index < 10 ? 43 : index < 1310 ? 51 : 96} for order ${index}`;
    await jobs.store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason: 'timeout', error }]);
  }

  const { groups } = await jobs.deadLetters.groups();

  expect(groups.map(({ count }) => count)).toEqual([1300, 600, 10]);
  expect(await listed(jobs, groups[2]!.id, 7)).toHaveLength(10);
});

forEachDriver(driver => {
  const on = useJobs(driver);
  /** @param error an expression of `created_at`, which numbers the jobs from the oldest */
  const failMany = async (count: number, error: string) => {
    await insertMany(on.orm, 'job', count, { state: 'failed' });
    await executeStandardSql(
      on.orm,
      `update durable_job set last_error = ${error}, scope_hash = '${scopeHash('')}', finished_at = finished_at * 1000`,
    );
  };

  describe.each([
    ['identical errors', `''`],
    ['errors with their own ids', `' for ' || id`],
  ])('%s', (_, suffix) => {
    test('are counted, listed and previewed alike, also behind thousands of others', async () => {
      await failMany(
        1910,
        `case when created_at < 10 or created_at = 1910 then 'rare' when created_at < 1310 then 'API answered 401' else 'API answered 503' end || ${suffix}`,
      );
      const { deadLetters } = on.jobs;

      const { groups, searchedTo } = await deadLetters.groups();

      expect([groups.map(({ count }) => count), searchedTo]).toEqual([[1300, 600, 10], null]);
      expect(groups[2]!.examples.map(({ id }) => id)).toEqual(['job-1910', 'job-9', 'job-8', 'job-7', 'job-6']);
      for (const { id: group, count } of groups) {
        const ids = await listed(on.jobs, group, count === 10 ? 7 : 200);
        expect([ids.length, new Set(ids).size]).toEqual([count, count]);
        expect((await deadLetters.groups({ group })).groups).toMatchObject([{ id: group, count }]);
      }
      const rare = { group: groups[2]!.id };
      expect(await deadLetters.purge(rare, { limit: 'all', preview: true })).toMatchObject({ affected: 10 });
      expect(await deadLetters.purge(rare, { limit: 'all' })).toMatchObject({ affected: 10 });
    });
  });

  test('the database returns five of 1,500 identical failures, and counts the others', async () => {
    await failMany(1500, `'refused'`);
    const request = { order: 'ended', after: null, limit: 2000, examine: null, listed: 5 } as const;

    const { jobs } = await on.jobs.store.searchBriefly({ states: ['failed'] }, request);

    expect(jobs.map(({ count }) => count)).toEqual([1, 1, 1, 1, 1496]);
  });

  test.each([{}, { names: ['mail.send'] }])('a count that stops at its bound says where, with %j', async filter => {
    await failMany(1500, `'refused'`);

    expect(await on.jobs.deadLetters.groups({ ...filter, newest: 1200 })).toMatchObject({
      groups: [{ count: 1200 }],
      searchedTo: new Date(301),
    });
    expect(await on.jobs.deadLetters.groups({ ...filter, newest: 1500 })).toMatchObject({ searchedTo: null });
  });

  test('errors that differ only in case, or after a long stack trace, are counted apart', async () => {
    const trace = `'x\n${'    at charge.ts\n'.repeat(100)}caused by: '`;
    await failMany(30, `${trace} || case when created_at <= 10 then 'no' else 'NO' end`);

    expect((await on.jobs.deadLetters.groups()).groups).toMatchObject([{ count: 20 }, { count: 10 }]);
  });
});
