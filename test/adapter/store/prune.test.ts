import { afterEach, expect, test } from '@jest/globals';
import type { JobKey } from '../../../src/core/basics/job-key.ts';
import { mysqlCollation } from '../../../src/entities/mysql-schema.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { aSubmission, openJobs, useJobs } from '../../support/builders.ts';
import { closeOrm, forEachDriver, isMysql } from '../../support/orm.ts';
import { aDueJob, aJobIn, ended, keyOf, setColumns, start, succeeded } from './given.ts';

const keepsNothing = { succeeded: 9e15, failed: 9e15, cancelled: 9e15, interrupted: 9e15 } as const;
const everything = { finishedBefore: keepsNothing, executorsBefore: 0, limit: 1000 };

forEachDriver(driver => {
  const collation = isMysql(driver) ? mysqlCollation : '';
  const on = useJobs(driver);
  const undo: string[] = [];
  afterEach(async () => {
    for (const statement of undo.splice(0)) await on.orm.em.fork().execute(statement);
  });

  test('deleting a job removes its rows from every table, and no rows of other jobs', async () => {
    const [parent, other] = [await aDueJob(on), await aDueJob(on)];
    const child = aSubmission({ after: [parent, other] });
    const bystander = aSubmission({ after: [other] });
    await on.store.submit([child, bystander]);
    await on.store.settle([succeeded(await start(on, parent))]);
    const first = await start(on, other);
    await on.store.settle([ended(first, 'failed')]);
    expect(await counts()).toEqual({ jobs: 4, attempts: 2, dependencies: 3 });

    expect(await on.store.purge([parent], ['succeeded'])).toBe(1);
    // The child of a succeeded job has one parent fewer to check.
    expect(await counts()).toEqual({ jobs: 3, attempts: 1, dependencies: 2 });
    expect(await on.store.purge([keyOf(child)], ['cancelled'])).toBe(1);
    expect(await counts()).toEqual({ jobs: 2, attempts: 1, dependencies: 1 });

    expect(await on.store.prune(everything)).toMatchObject({ jobs: 2 });
    expect(await counts()).toEqual({ jobs: 0, attempts: 0, dependencies: 0 });
  });

  test("jobs referenced by an application's foreign key are kept and reported, and do not block others", async () => {
    const em = on.orm.em.fork();
    const jobs: JobKey[] = [];
    while (jobs.length < 9) jobs.push(await aJobIn(on, jobs.length < 8 ? 'succeeded' : 'cancelled'));
    for (const [index, job] of jobs.entries()) await setColumns(on.orm, job, { finished_at: Math.floor(index / 2) });
    await em.execute(`
      create table invoice (
        scope_hash varchar(64) ${collation}, job_id varchar(128) ${collation},
        foreign key (scope_hash, job_id) references durable_job (scope_hash, id))`);
    undo.push('drop table invoice');
    const isReferred = [true, true, true, true, false, true, false, false, false];
    for (const { scope, id } of jobs.filter((_, index) => isReferred[index])) {
      await em.execute('insert into invoice values (?, ?)', [scopeHash(scope), id]);
    }

    for (let call = 0; call < 3; call++) {
      await expect(on.store.prune({ ...everything, limit: 3 })).rejects.toThrow(/foreign key/i);
    }
    expect(await areThere(jobs)).toEqual(isReferred);

    await em.execute('delete from invoice');
    expect(await on.store.prune(everything)).toMatchObject({ jobs: 5 });
  });

  test("a definition's expired jobs are deleted in batches and around a foreign key, and no other job is", async () => {
    const em = on.orm.em.fork();
    const jobs: JobKey[] = [];
    for (const name of ['poll', 'charge', 'poll', 'poll', 'poll', 'poll']) {
      jobs.push(await aJobIn(on, 'succeeded'));
      await setColumns(on.orm, jobs.at(-1)!, { name, finished_at: Math.ceil(jobs.length / 2) });
    }
    await em.execute(`
      create table invoice (
        scope_hash varchar(64) ${collation}, job_id varchar(128) ${collation},
        foreign key (scope_hash, job_id) references durable_job (scope_hash, id))`);
    undo.push('drop table invoice');
    await em.execute('insert into invoice values (?, ?)', [scopeHash(jobs[0]!.scope), jobs[0]!.id]);
    const exceptions = [{ state: 'succeeded', names: ['charge'], before: null }] as const;
    const policy = { ...everything, exceptions, limit: 3 };

    await expect(on.store.prune(policy)).rejects.toThrow(/foreign key/i);
    expect((await areThere(jobs)).slice(0, 2)).toEqual([true, true]);
    await em.execute('delete from invoice');
    while ((await on.store.prune({ ...policy, limit: 1 })).jobs > 0);

    expect(await areThere(jobs)).toEqual([false, true, false, false, false, false]);
  });

  test('a result that a child may read is also spared when jobs are deleted around a foreign key', async () => {
    const em = on.orm.em.fork();
    const [referred, parent, other] = [
      await aJobIn(on, 'succeeded'),
      await aJobIn(on, 'succeeded'),
      await aJobIn(on, 'succeeded'),
    ];
    await setColumns(on.orm, parent, { result: '1' });
    await on.store.submit([aSubmission({ after: [parent, other] })]);
    await em.execute(`
      create table invoice (
        scope_hash varchar(64) ${collation}, job_id varchar(128) ${collation},
        foreign key (scope_hash, job_id) references durable_job (scope_hash, id))`);
    undo.push('drop table invoice');
    await em.execute('insert into invoice values (?, ?)', [scopeHash(referred.scope), referred.id]);

    await expect(on.store.prune(everything)).rejects.toThrow(/foreign key/i);

    expect(await areThere([referred, parent, other])).toEqual([true, true, false]);
  });

  test('a finished dependency graph is deleted together', async () => {
    const parent = await aDueJob(on);
    const child = aSubmission({ after: [parent] });
    await on.store.submit([child]);
    await on.store.settle([succeeded(await start(on, parent))]);
    await on.store.settle([succeeded(await start(on, keyOf(child)))]);

    expect(await on.store.prune(everything)).toMatchObject({ jobs: 2 });

    expect(await counts()).toEqual({ jobs: 0, attempts: 0, dependencies: 0 });
  });

  // A trigger on MySQL can't change its own table.
  if (!isMysql(driver)) {
    test('a child committed while its parent is being deleted is resolved immediately', async () => {
      const parent = await aJobIn(on, 'interrupted');
      const child = aSubmission({ after: [parent] });
      await on.store.submit([child]);
      await setColumns(on.orm, child, { state: 'running', attempt_token: 't', executor_id: 'e' });
      await appearsWithTheDeletion(child);

      expect(await on.store.purge([parent], ['interrupted'])).toBe(1);

      expect(await on.store.get(keyOf(child))).toMatchObject({
        state: 'cancelled',
        failureReason: 'cancelled_by_parent',
      });
    });
  }

  if (driver === 'postgresql') {
    test('a locked job is skipped without waiting', async () => {
      const [held, free] = [await aJobIn(on, 'failed'), await aJobIn(on, 'failed')];
      const other = await openJobs(on);
      const transaction = other.orm.em.fork();
      await transaction.begin();
      const lock = 'select 1 from durable_job where scope_hash = ? and id = ? for update';
      await transaction.execute(lock, [scopeHash(held.scope), held.id]);

      expect(await on.store.prune(everything)).toMatchObject({ jobs: 1 });
      expect(await on.store.purge([held], ['failed'])).toBe(0);

      await transaction.rollback();
      await closeOrm(other.orm);
      expect(await areThere([held, free])).toEqual([true, false]);
      expect(await on.store.prune(everything)).toMatchObject({ jobs: 1 });
    });

    test('a job retried while the deletion waits to read it is checked in its new state', async () => {
      const key = await aJobIn(on, 'failed');
      const other = await openJobs(on);
      const transaction = other.orm.em.fork();
      await transaction.begin();
      await transaction.execute(`update durable_job set state = 'queued', finished_at = null`);

      const pruning = on.store.prune(everything);
      await transaction.commit();

      expect((await pruning).jobs).toBe(0);
      await closeOrm(other.orm);
      expect(await areThere([key])).toEqual([true]);
    });
  }

  async function counts() {
    const count = async (table: string) => {
      const [row] = await on.orm.em.fork().execute(`select count(*) as count from ${table}`);
      return Number(row!.count);
    };

    return {
      jobs: await count('durable_job'),
      attempts: await count('durable_job_attempt'),
      dependencies: await count('durable_job_dependency'),
    };
  }

  /** Makes a row invisible to the deletion but visible afterwards, like a transaction that commits in between. */
  async function appearsWithTheDeletion({ id }: JobKey): Promise<void> {
    const em = on.orm.em.fork();
    const appear = `update durable_job set state = 'awaiting', attempt_token = null, executor_id = null where id = '${id}'`;

    if (driver === 'sqlite') {
      await em.execute(`create trigger appear after delete on durable_job begin ${appear}; end`);
      undo.push('drop trigger appear');
    } else {
      await em.execute(
        `create function appear() returns trigger language plpgsql as $$ begin ${appear}; return null; end $$`,
      );
      await em.execute('create trigger appear after delete on durable_job for each row execute function appear()');
      undo.push('drop trigger appear on durable_job', 'drop function appear');
    }
  }

  function areThere(keys: readonly JobKey[]): Promise<boolean[]> {
    return Promise.all(keys.map(async key => (await on.store.get(key)) !== null));
  }
});
