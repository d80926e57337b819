import { describe, expect, test } from '@jest/globals';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { Jobs } from '../../../src/jobs.ts';
import { ended, keyOf, succeeded } from '../../adapter/store/given.ts';
import { Log } from '../../executor/support/log.ts';
import { aClaim, anExecutor, aSubmission, someSubmissions } from '../../support/builders.ts';
import { dropOrm, isMysql, type TestOrm } from '../../support/orm.ts';
import type { Database } from './database.ts';
import { databases } from './databases/index.ts';
import { addAttempts, addBacklog, addHistory, addJobs, analyzeDeletedRows, insert } from './rows.ts';

const timeoutMs = 300_000;
const count = 200;

const fill = async (orm: TestOrm) => {
  await addHistory(orm, 4000);
  await addBacklog(orm, 4000);
};
const statistics: Record<string, ReadonlyArray<(orm: TestOrm, database: Database) => Promise<unknown>>> = {
  'never analyzed': [fill],
  'analyzed with only deleted rows': [analyzeDeletedRows, fill],
  'freshly analyzed': [fill, (orm, database) => database.analyze(orm)],
};

// SQLite reports no rows.
for (const { driver, database } of databases.filter(each => each.driver !== 'sqlite' && each.database.isMeasurable)) {
  /** What a statement may cost for each job of a graph. A scan of all jobs, or on MySQL of all dependencies, takes more. */
  const costPerJob = isMysql(driver) ? 20 : 100;
  // InnoDB's statistics don't count deleted rows.
  const states = isMysql(driver) ? ['never analyzed', 'freshly analyzed'] : Object.keys(statistics);

  describe.each(states)(`on ${driver}, %s`, state => {
    test(
      'the cost of each statement follows the size of the graph',
      async () => {
        const orm = await database.create();
        try {
          for (const prepare of statistics[state]!) await prepare(orm, database);
          const costly: string[] = [];
          await database.measure(orm, ({ statement, cost, rejectedPairs = 0, plan = '' }) => {
            const total = cost + rejectedPairs;
            if (total > costPerJob * count) costly.push(`${total} in ${statement.slice(0, 200)} [${plan}]`);
          });
          const jobs = new Jobs({ orm, logger: new Log(), notifications: false });
          await jobs.store.register(anExecutor({ id: 'executor-1', leaseUntil: Number.MAX_SAFE_INTEGER }));

          await fanOut(jobs);
          await fanIn(jobs);

          expect(costly).toEqual([]);
        } finally {
          await dropOrm(orm);
        }
      },
      timeoutMs,
    );
  });

  if (driver === 'postgresql') {
    test('on postgresql, neither submitting children nor pruning is JIT-compiled beside one large batch', async () => {
      const orm = await database.create();
      try {
        const member = { scope_hash: `'${scopeHash('')}'`, job_id: `'batch 1'`, parent_id: 'md5(i::text)' };
        await insert(orm, 'durable_job_dependency', 50_000, member);
        await addJobs(orm, 'old', 1000, { state: `'succeeded'`, finished_at: 1 });
        await database.analyze(orm);
        const compiled = await watchCompilations(orm, database);
        const jobs = new Jobs({ orm, logger: new Log(), notifications: false });
        const parent = aSubmission();
        const finishedBefore = { succeeded: 2, failed: null, cancelled: null, interrupted: null };

        await jobs.submit([parent, ...someSubmissions(999, { after: [parent] })]);
        const pruned = await jobs.store.prune({ finishedBefore, executorsBefore: 0, limit: 1000 });

        expect(pruned).toMatchObject({ jobs: 1000 });
        expect(compiled).toEqual([]);
      } finally {
        await dropOrm(orm);
      }
    });

    test('on postgresql, pruning is not JIT-compiled beside many batches and a parent of many children', async () => {
      const orm = await database.create();
      try {
        const child = { scope_hash: `'${scopeHash('')}'`, job_id: 'md5(i::text)', parent_id: `'parent'` };
        // ANALYZE reads up to 30,000 rows of a table, so these statistics don't depend on a random sample.
        await insert(orm, 'durable_job_dependency', 25_000, child);
        await insert(orm, 'durable_job_step', 5000, {
          ...{ scope_hash: child.scope_hash, job_id: `'old-' || i`, job_created_at: 1, name: `'members'` },
          ...{ kind: `'batch'`, batch_id: `'batch ' || i`, state: `'done'`, total: 0, created_at: 1, updated_at: 1 },
        });
        await addJobs(orm, 'old', 5000, { state: `'succeeded'`, finished_at: 1 });
        await addAttempts(orm, 'old', 5000, {});
        await database.analyze(orm);
        const compiled = await watchCompilations(orm, database);
        const { store } = new Jobs({ orm, logger: new Log(), notifications: false });
        const finishedBefore = { succeeded: 2, failed: null, cancelled: null, interrupted: null };

        const pruned = await store.prune({ finishedBefore, executorsBefore: 0, limit: 1000 });

        expect(pruned).toMatchObject({ jobs: 1000 });
        expect(compiled).toEqual([]);
      } finally {
        await dropOrm(orm);
      }
    });
  }
}

/** Children are cancelled with their parent, requeued with it, queued when it succeeds, and finally deleted. */
async function fanOut(jobs: Jobs): Promise<void> {
  const { store } = jobs;
  const parent = aSubmission({ queue: 'out' });
  const children = someSubmissions(count, { queue: 'out', after: [parent] });
  await jobs.submit(parent);
  const [first] = await claim(jobs, 'out');
  await jobs.submit(children);

  await store.settle([ended(first!, 'failed')]);
  expect(await store.cancelledChildren([keyOf(parent)])).toHaveLength(count);
  await store.returnFamily(keyOf(parent), { budget: 'rest' });
  await store.settle((await claim(jobs, 'out')).map(attempt => succeeded(attempt)));
  const attempts = await claim(jobs, 'out');
  expect(attempts).toHaveLength(count);

  await store.settle(attempts.map(attempt => succeeded(attempt)));
  const finishedBefore = { succeeded: Number.MAX_SAFE_INTEGER, failed: null, cancelled: null, interrupted: null };
  expect(await store.prune({ finishedBefore, executorsBefore: 0, limit: count })).toMatchObject({ jobs: count });
}

/** All parents of a job end in one statement. */
async function fanIn(jobs: Jobs): Promise<void> {
  const parents = someSubmissions(100, { queue: 'in' });
  await jobs.submit([...parents, aSubmission({ queue: 'in', after: parents })]);

  await jobs.store.settle((await claim(jobs, 'in')).map(attempt => succeeded(attempt)));

  expect(await claim(jobs, 'in')).toHaveLength(1);
}

async function claim({ store }: Jobs, queue: string) {
  return (await store.claim(aClaim({ queues: [queue], limit: count }))).attempts;
}

/** Returns a list that collects the statements that are JIT-compiled from now on. */
async function watchCompilations(orm: TestOrm, database: Database): Promise<string[]> {
  const compiled: string[] = [];
  await database.measure(orm, ({ statement, isCompiled }) => {
    if (isCompiled) compiled.push(statement.slice(0, 100));
  });

  return compiled;
}
