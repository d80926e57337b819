import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import { isParent } from '../../../src/adapter/sql/dependencies.ts';
import { tablesOf } from '../../../src/adapter/sql/tables.ts';
import { aSubmission, createJobs, someSubmissions, type TestJobs } from '../../support/builders.ts';
import { dropOrm, forEachDriver, isMysql } from '../../support/orm.ts';
import { aRunningJob, keyOf, succeeded } from '../store/given.ts';
import { StatementLog } from '../store/statement-log.ts';

const count = 400;

forEachDriver(driver => {
  // The plans of MySQL and MariaDB are tested in test/project/plans.
  if (isMysql(driver)) return;

  const log = new StatementLog();
  let on: TestJobs;
  beforeAll(async () => void (on = await createJobs(driver, log.options)));
  afterAll(() => dropOrm(on.orm));

  describe.each(['without statistics', 'with statistics'])('%s', statistics => {
    test('cancelling a parent reads each child a few times, not all waiting jobs once per child', async () => {
      const [parent, stranger] = [aSubmission(), aSubmission()];
      const children = someSubmissions(count, { after: [parent] });
      await on.store.submit([parent, stranger, ...children, ...someSubmissions(count, { after: [stranger] })]);
      await analyze(statistics === 'with statistics');

      const statements = await log.of(() => on.store.cancel(keyOf(parent), {}));

      const resolve = statements.find(statement => statement.includes('verdicts'))!;
      await on.orm.em.fork().execute(
        `update durable_job set state = 'awaiting', finished_at = null, failure_reason = null
         where failure_reason = 'cancelled_by_parent'`,
      );
      if (driver === 'sqlite') {
        expect(await searchesNotByKey(resolve)).toEqual([]);
      } else {
        expect(await rowsRead(resolve)).toBeLessThan(50 * count);
      }
    });
  });

  test.each(['without statistics', 'with statistics'])(
    'requeueing children reads each of them a few times, not all cancelled jobs: %s',
    async statistics => {
      const [parent, stranger] = [aSubmission(), aSubmission()];
      const children = someSubmissions(count, { after: [parent] });
      const stuck = someSubmissions(count, { after: [parent, stranger] });
      const below = [...children, ...stuck].map(child => aSubmission({ after: [child, parent] }));
      await on.store.submit([parent, stranger, ...children, ...stuck, ...below]);
      await on.store.cancelAll([parent, stranger].map(keyOf), {});
      await analyze(statistics === 'with statistics');

      let returned: unknown[] = [];
      const statements = await log.of(async () => {
        returned = (await on.store.returnFamily(keyOf(parent), { budget: 'rest' })).children.slice();
      });

      expect(returned).toHaveLength(2 * count);
      // The first level: finding the children, reading them with their parents' states, and writing them.
      const level = statements.slice(statements.findIndex(statement => statement.includes('with candidates')));
      const steps = ['with candidates', 'as is_match', 'o.mask'].map(part => level.find(text => text.includes(part))!);
      await on.orm.em.fork().execute(
        `update durable_job set state = 'cancelled', finished_at = 1, failure_reason = 'cancelled_by_parent'
         where state = 'awaiting'`,
      );
      for (const step of steps) {
        if (driver === 'sqlite') {
          expect(await searchesNotByKey(step)).toEqual([]);
        } else {
          expect(await rowsRead(step)).toBeLessThan(50 * 4 * count);
        }
      }
    },
  );

  test('the children of a finished job are looked up by index, even if one parent has nearly all children', async () => {
    await on.orm.em.fork().execute(
      `insert into durable_job_dependency (scope_hash, job_id, parent_id)
       with recursive n(i) as (select 1 union all select i + 1 from n where i < 20000)
       select '${'f'.repeat(64)}', 'child-' || i, 'parent' from n`,
    );
    await analyze(true);
    const [alone, first, second, lost] = [await aRunningJob(on), await aRunningJob(on), await aRunningJob(on), await aRunningJob(on)]; // prettier-ignore

    const statements = await log.of(async () => {
      await on.store.settle([succeeded(alone)]);
      await on.store.settle([succeeded(first), succeeded(second)]);
      await on.store.recover([lost], { requeue: 'never', reason: 'shutdown' });
    });

    const ends = statements.filter(statement => statement.includes('durable_job_dependency'));
    expect(ends).toHaveLength(3);
    for (const plan of await Promise.all(ends.map(explain))) {
      expect(plan).toMatch(/durable_job_dependency_resolve/);
      expect(plan).not.toMatch(/Seq Scan on durable_job_dependency|SCAN d\b|durable_job_dependency_(pkey|1)\b/);
    }
  });

  if (driver === 'postgresql') {
    test('the child lookup skips deleted rows that an old transaction keeps in the index', async () => {
      await on.store.submit([aSubmission({ id: 'x' })]);
      await on.orm.em.fork().execute(
        `insert into durable_job_dependency (scope_hash, job_id, parent_id)
         select scope_hash, 'child-' || i, 'x-' || i from durable_job, generate_series(1, 5000) i where id = 'x'`,
      );
      const old = on.orm.em.fork();
      await old.begin({ isolationLevel: IsolationLevel.REPEATABLE_READ });
      await old.execute('select 1');
      await on.orm.em.fork().execute(`delete from durable_job_dependency where parent_id like 'x-%'`);

      const { sql } = isParent(tablesOf(on.orm.em), { scopeHash: 'j.scope_hash', id: 'j.id' });
      const pages = await pagesRead(`select ${sql} from durable_job j where j.id = 'x'`);
      await old.rollback();

      expect(pages).toBeLessThan(50);
    });
  }

  async function analyze(isWanted: boolean): Promise<void> {
    if (isWanted) {
      await on.orm.em.fork().execute('analyze');
    }
  }

  async function explain(statement: string): Promise<string> {
    const how = driver === 'sqlite' ? 'explain query plan' : 'explain';
    const rows = await on.orm.em.fork().execute(`${how} ${statement}`, [], 'all');

    return rows.map(row => String(row['QUERY PLAN'] ?? row.detail)).join('\n');
  }

  /** The plan steps in which SQLite reads the library's tables other than by job or by parent. */
  async function searchesNotByKey(statement: string): Promise<string[]> {
    const byKey = /^SEARCH .*\(scope_hash=\? AND (id|job_id|parent_id)[=>]\?/;
    return (await explain(statement))
      .split('\n')
      .filter(step => /^(SCAN|SEARCH) (durable_job|[jdp]\b)/.test(step) && !byKey.test(step));
  }

  /** The rows processed by all steps of a plan, measured in a run that is rolled back. */
  async function rowsRead(statement: string): Promise<number> {
    const em = on.orm.em.fork();
    await em.begin();
    const [row] = await em.execute(`explain (analyze, format json) ${statement}`, [], 'all');
    await em.rollback();

    return rowsOf(Object.values(row!)[0]);
  }

  /** Counts the child lookup only, not the search for the job itself, whose index has leftovers from other tests. */
  async function pagesRead(query: string): Promise<number> {
    const [row] = await on.orm.em.fork().execute(`explain (analyze, buffers, format json) ${query}`, [], 'all');
    const [{ Plan: plan }] = row!['QUERY PLAN'];
    const [lookUp] = plan.Plans;

    return lookUp['Shared Hit Blocks'] + lookUp['Shared Read Blocks'];
  }
});

function rowsOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  const node = value as Record<string, unknown>;
  const below = Object.values(node).reduce<number>((sum, part) => sum + rowsOf(part), 0);
  const read = ['Actual Rows', 'Rows Removed by Filter', 'Rows Removed by Join Filter'].map(name => Number(node[name] ?? 0)); // prettier-ignore

  return below + Number(node['Actual Loops'] ?? 0) * read.reduce((sum, rows) => sum + rows);
}
