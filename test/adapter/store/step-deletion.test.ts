import { describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import type { PrunesOrphanedSteps, Redo } from '../../../src/core/contracts/step-store.ts';
import { defineWorkflow, jobEntities, Jobs } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { addAwaitedBatches } from '../../features/steps/batch-queue.ts';
import { aSubmission, useJobs, type SubmissionGiven } from '../../support/builders.ts';
import { closeOrm, dbNameOf, forEachDriver, openOrm, postgresUrl } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { addSteps, aStep, deadline, stepRows, stepsOf } from './given-steps.ts';
import { aRunningJob, ended, keyOf, stored, succeeded } from './given.ts';
import { StatementLog } from './statement-log.ts';

const finishedBefore = { succeeded: Number.MAX_SAFE_INTEGER, failed: null, cancelled: null, interrupted: null };
const policy = { finishedBefore, executorsBefore: 0, limit: 10 };
const withSteps = defineWorkflow<object>()({ name: 'order.fulfil', steps: ['charge'] });
const ofKept = { steps: ['kept/charge', 'kept/labels'], members: ['member of kept'] };

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, { ...log.options, file: true });
  const execute = (sql: string) => on.orm.em.fork().execute(sql);

  async function aJobWithSteps(id: string, given: SubmissionGiven = {}) {
    const attempt = await aRunningJob(on, { id, ...given });
    await addSteps(on, attempt, [`member of ${id}`]);
    return attempt;
  }

  /** As an older release does it. */
  async function deleteWithoutSteps(id: string): Promise<void> {
    await execute(`delete from durable_job_attempt where job_id = '${id}'`);
    await execute(`delete from durable_job where id = '${id}'`);
  }

  async function pruneOrphans({ store }: { readonly store: object }, limit: number): Promise<number> {
    let pages = 0;
    for (let after: string | null = ''; after !== null; pages++) {
      after = await (store as PrunesOrphanedSteps).pruneOrphanedSteps(after, limit);
    }
    return pages;
  }

  test.each<[string, () => Promise<unknown>]>([
    ['pruning', () => on.store.prune(policy)],
    ['purging', () => on.store.purge([{ scope: '', id: 'gone' }], ['succeeded'])],
    ['an audited purge', () => on.store.purge([{ scope: '', id: 'gone' }], ['succeeded'], { actor: 'ann' })],
  ])("%s deletes a job's steps and batch rows, and those of no other", async (_, deleteJob) => {
    await on.store.settle([succeeded(await aJobWithSteps('gone'))]);
    await aJobWithSteps('kept');
    await stepsOf(on).checkpoint(await aRunningJob(on, { id: 'gone', scope: 'other' }), aStep({ name: 'elsewhere' }));

    await deleteJob();

    expect(await stepRows(on)).toEqual({ ...ofKept, steps: ['gone/elsewhere', ...ofKept.steps] });
  });

  test('pruning a job without steps sends no statement that deletes from their table alone', async () => {
    await aJobWithSteps('kept');
    await on.store.settle([succeeded(await aRunningJob(on))]);

    const statements = await log.of(async () => expect(await on.store.prune(policy)).toMatchObject({ jobs: 1 }));

    expect(statements.filter(text => /^\s*delete from \W?durable_job_step/.test(text))).toEqual([]);
  });

  test('an idle executor reads one page of steps, however many are stored', async () => {
    await addAwaitedBatches(on.orm, 2500, deadline);
    await execute(`update durable_job_step set state = 'done'`);
    const executor = on.jobs.executor({ handlers: [on.jobs.handler(withSteps, () => {})] });

    const statements = await log.of(() => executor.runUntilIdle());

    expect(statements.filter(text => text.includes('is_deleted'))).toHaveLength(1);
  });

  test('pruning continues after its last full batch, and then returns to the jobs that it has spared', async () => {
    const owner = await aRunningJob(on);
    await addSteps(on, owner, ['spared']);
    for (const id of ['spared', 'a', 'b']) {
      await on.store.settle([succeeded(await aRunningJob(on, { id }))]);
      on.clock.advance(1000);
    }
    const leftByPruning = async () => {
      await on.store.prune({ ...policy, limit: 1 });
      return (await on.jobs.admin.list({ states: ['succeeded'] })).jobs.map(({ id }) => id).sort();
    };

    expect(await leftByPruning()).toEqual(['b', 'spared']);
    await on.store.settle([ended(owner, 'failed')]);
    expect(await leftByPruning()).toEqual(['spared']);
    expect(await leftByPruning()).toEqual([]);
  });

  describe('the steps of a job that was deleted without them', () => {
    test('are neither inherited by a new job with its id, nor pruned with those of that job', async () => {
      await stepsOf(on).checkpoint(await aRunningJob(on, { id: 'kept' }), aStep({ name: 'old' }));
      await deleteWithoutSteps('kept');
      const attempt = await aJobWithSteps('kept');

      expect(await stepsOf(on).history(attempt)).toMatchObject([{ name: 'charge' }, { name: 'labels' }]);
      await pruneOrphans(on, 100);
      expect(await stepRows(on)).toEqual(ofKept);
    });

    test('are pruned with their batch rows, in pages that may end inside a job', async () => {
      for (const id of ['a', 'b', 'c', 'kept', 'y', 'z']) await aJobWithSteps(id);
      for (const id of ['a', 'b', 'c', 'y', 'z']) await deleteWithoutSteps(id);

      expect(await pruneOrphans(on, 3)).toBe(4);
      expect(await stepRows(on)).toEqual(ofKept);
    });

    test('are pruned by an executor that has a definition with steps', async () => {
      await aJobWithSteps('gone');
      await deleteWithoutSteps('gone');
      const executor = on.jobs.executor({ handlers: [on.jobs.handler(withSteps, () => {})] });

      await executor.start();
      await until(async () => (await stepRows(on)).steps.length === 0);
      await executor.stop();

      expect(await stepRows(on)).toEqual({ steps: [], members: [] });
    });
  });

  test('a resurrection is rolled back if its steps cannot be forgotten', async () => {
    const attempt = await aJobWithSteps('kept');
    await on.store.settle([ended(attempt, 'failed')]);
    const how: Redo & { priority?: number } = { redo: ['charge'] };

    await execute('alter table durable_job_step rename to moved');
    const error: unknown = await on.store.resurrect(keyOf(attempt), how).catch((error: unknown) => error);
    await execute('alter table moved rename to durable_job_step');

    expect(error).toMatchObject({ name: 'SchemaMissingError' });
    expect((await stored(on, attempt)).job).toMatchObject({ state: 'failed' });
  });

  if (driver !== 'postgresql') {
    return;
  }

  async function withRole(setUp: (role: string) => string, use: (jobs: Jobs) => Promise<void>): Promise<void> {
    const role = `limited_${randomUUID().slice(0, 8)}`;
    await execute(`create role ${role} login password 'secret'; grant all on all tables in schema public to ${role}`);
    await execute(setUp(role));
    const url = new URL(postgresUrl());
    [url.username, url.password] = [role, 'secret'];
    const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(on.orm), clientUrl: url.href } as never);

    try {
      await use(new Jobs({ orm, clock: on.clock, logger: new Log(), notifications: false }));
    } finally {
      await closeOrm(orm);
      await execute(`alter table durable_job disable row level security; drop owned by ${role}; drop role ${role}`);
    }
  }

  test('a role without privileges on the table of steps still runs, prunes and purges jobs without steps', () => {
    return withRole(
      role => `revoke all on durable_job_step from ${role}`,
      async jobs => {
        const [pruned, purged] = [await aRunningJob(on), await aRunningJob(on)];
        await jobs.submit(aSubmission({ id: 'child', after: [keyOf(pruned)] }));
        await jobs.store.settle([succeeded(pruned), succeeded(purged)]);

        expect(await jobs.store.purge([keyOf(purged)], ['succeeded'], { actor: 'ann' })).toBe(1);
        expect(await jobs.store.prune(policy)).toMatchObject({ jobs: 1 });
        expect(await jobs.store.resolve({ limit: 10 })).toEqual({ queued: 0, cancelled: 0 });
        expect(await jobs.get('child')).toMatchObject({ state: 'queued' });
        await expect(jobs.executor({ handlers: [jobs.handler(withSteps, () => {})] }).start()).rejects.toThrow(
          /Grant it select, insert, update on "?durable_job_step/,
        );
      },
    );
  });

  test('the steps of a job that row-level security hides are not pruned', () => {
    return withRole(
      () => 'alter table durable_job enable row level security',
      async jobs => {
        await aJobWithSteps('kept');

        await pruneOrphans(jobs, 100);

        expect(await stepRows(on)).toEqual(ofKept);
      },
    );
  });
});
